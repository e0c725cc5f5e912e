# SPDX-License-Identifier: MIT
"""kvsctl redis handles indexes. Another kvs plays the Redis server."""
import contextlib
import socket
import threading

import pytest
from searching import SLOTS, cluster_of, keys, must

INDEXES = (
    "FT.CREATE i PREFIX 2 b a LANGUAGE german STOPWORDS 0 SCHEMA t AS text TEXT WEIGHT 2"
    " NOSTEM SORTABLE weight TAG SEPARATOR ; CASESENSITIVE INDEXMISSING at GEO",
    "FT.CREATE j ON JSON SCHEMA $.n AS n NUMERIC SORTABLE $.t AS t TAG $.v AS v"
    " VECTOR HNSW 8 TYPE FLOAT16 DIM 3 DISTANCE_METRIC IP M 4",
)
# The form in which valkey-search describes an index, with a type that kvs lacks at the end.
OF_VALKEY = (
    "index_name i index_definition ( key_type HASH prefixes ( a ) default_score 1 )"
    " attributes ( ( identifier t attribute t user_indexed_memory 0 type TAG SEPARATOR ,"
    " CASESENSITIVE 0 size 1 ) ( identifier v attribute v user_indexed_memory 0 type VECTOR"
    " index ( capacity 9 dimensions 3 distance_metric L2 size 1 data_type FLOAT32 algorithm"
    " ( name HNSW m 16 ef_construction 200 ef_runtime 10 ) ) ) %s ) num_docs 1"
)


@pytest.fixture
def there(source, build):
    with cluster_of(source, build, 1) as c:
        r = c.servers[0].redis()
        r.port = c.servers[0].ports["resp"]
        r.url = f"redis://127.0.0.1:{r.port}"
        for line in "HSET a t Haus", *INDEXES:
            must(r, line)
        yield r


def encoded(words):
    """Takes one reply from words in which parentheses enclose arrays."""
    if (word := next(words)) != "(":
        return None if word == ")" else f"${len(word)}\r\n{word}\r\n"
    elements = list(iter(lambda: encoded(words), None))
    return f"*{len(elements)}\r\n" + "".join(elements)


@contextlib.contextmanager
def describing(port, description):
    """Yields the URL of a server that differs only in its reply to FT.INFO i."""

    def carry(source, sink, is_request):
        with contextlib.suppress(OSError), source:
            while data := source.recv(1 << 20):
                if is_request and data.endswith(b"FT.INFO\r\n$1\r\ni\r\n"):
                    source.sendall(encoded(iter(f"( {description} )".split())).encode())
                else:
                    sink.sendall(data)
            sink.shutdown(socket.SHUT_RDWR)

    def serve():
        with contextlib.suppress(OSError):
            while True:
                ends = listener.accept()[0], socket.create_connection(
                    ("127.0.0.1", port)
                )
                for arguments in (*ends, True), (*ends[::-1], False):
                    threading.Thread(target=carry, args=arguments, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"redis://127.0.0.1:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


def test_indexes_are_copied_and_compared(source, build, there, tmp_path):
    with cluster_of(source, build, 1) as c:
        c.create("redis-0", **SLOTS)
        server = c.servers[0]
        r = server.redis()
        assert "search" not in server.ctl("redis", "check", there.url)[1]
        assert server.ctl("redis", "copy", there.url)[0] == 0
        assert r("FT.INFO", "j") == there("FT.INFO", "j") and keys(r, "haus") == "a"
        assert r("FT.INFO", "i")[7] == there("FT.INFO", "i")[7]
        assert server.ctl("redis", "verify", there.url)[0] == 0

        for line in "FT.DROPINDEX i", "FT.DROPINDEX j", "FT.CREATE j SCHEMA n NUMERIC":
            must(there, line)
        status, said = server.ctl("redis", "verify", there.url)
        assert status != 0 and "has another definition" in said
        back = "redis", "copy", "--to", there.url, "--merge"
        status, said = server.ctl(*back)
        assert status == 1 and "--lose indexes" in said
        status, said = server.ctl(*back, "--lose", "indexes")
        assert status == 0 and "'j' in database 0 is not copied" in said
        assert keys(there, "haus") == "a"
        status, said = server.ctl("redis", "copy", "--to", str(tmp_path / "dump.rdb"))
        assert status == 1 and "is not written to the file" in said


def test_it_reads_the_description_of_valkey(source, build, there):
    with cluster_of(source, build, 1) as c:
        c.create("redis-0", partitions=1)
        server = c.servers[0]
        shapes = OF_VALKEY % "( identifier s attribute s type GEOSHAPE )"
        with describing(there.port, shapes) as url:
            assert "does not support GEOSHAPE" in server.ctl("redis", "check", url)[1]
            status, said = server.ctl("redis", "copy", url, "--lose", "indexes")
            assert status == 0 and "GEOSHAPE" in said
            assert "is missing in the copy" in server.ctl("redis", "verify", url)[1]
        with describing(there.port, OF_VALKEY % "") as url:
            assert server.ctl("redis", "copy", url, "--merge")[0] == 0
            assert server.ctl("redis", "verify", url)[0] == 0
        assert keys(server.redis(), "@t:{HAUS}") == "a"


def test_it_names_the_plugin_that_kvs_lacks(source, build, there):
    with cluster_of(source, build, 1, plugins="plugins.command={json: {}}") as c:
        c.create("redis-0", partitions=1)
        status, said = c.servers[0].ctl("redis", "copy", there.url)
        assert status == 1 and c.servers[0].redis()("DBSIZE") == 0, said
        for verb, *more in ["check"], ["copy", "--lose", "indexes"], ["verify"]:
            status, said = c.servers[0].ctl("redis", verb, there.url, *more)
            assert "plugins.command.search" in said and (status == 0 or verb == "check")

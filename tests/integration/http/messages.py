# SPDX-License-Identifier: MIT
"""HTTP byte by byte: valid requests work, and invalid ones are refused.

    messages.py SOURCE_DIR BUILD_DIR [UNTESTED_VERSION]

UNTESTED_VERSION is the library built from untested_version.c."""
import gzip
import json
import os
import random
import sys

sys.path.insert(0, os.path.join(sys.argv[1], "tests", "lib"))
from harness import Single
from wire import check, expect, request

ITEM = "/v1/tables/t/items/k"
JSON = [("Content-Type", "application/json")]
HOST = b"Host: localhost\r\n"


def keep_alive(server):
    c = server.connect()
    for i in range(50):
        expect(c.ask("PUT", ITEM, f"v{i}"), 201 if i == 0 else 204, closing=False)
        check(expect(c.ask("GET", ITEM), 200).body == f"v{i}".encode(), "the value is not the last one")
    expect(c.ask("GET", ITEM, headers=[("Connection", "close")]), 200, closing=True)
    check(c.ends(), "the connection stays open after Connection: close")
    c = server.connect()
    c.send(b"GET /healthz HTTP/1.0\r\n\r\n")
    expect(c.answer(), 200)
    check(c.ends(), "an HTTP/1.0 connection stays open")
    c = server.connect()
    c.send(b"\r\nGET http://a:1" + ITEM.encode() + b" HTTP/1.1\r\n" + HOST + b"\r\n")
    expect(c.answer(), 200, headers=["ETag"])
    c.send(b"GET /healthz HTTP/1.1\r\n" + HOST + b"X: spaces around a value \t\r\nY:\r\n\r\n")
    expect(c.answer(), 200)


def pipelining(server):
    """Many requests at once, some of which wait for the disk: the responses are in order."""
    c = server.connect()
    every = b""
    for i in range(200):
        every += request("PUT", f"/v1/tables/t/items/p{i}", f"value {i}")
        every += request("GET", f"/v1/tables/t/items/p{i}")
        every += request("GET", "/v1/nothing")
    c.send(every)
    for i in range(200):
        expect(c.answer(), 201)
        check(expect(c.answer(), 200).body == f"value {i}".encode(), f"response {i} belongs to another request")
        expect(c.answer(), 404, "resource_not_found")


def one_byte_at_a_time(server):
    c = server.connect()
    text = request("PUT", "/v1/tables/t/items/slow", "the value", [("X-Long", "x" * 300)])
    for i in range(len(text)):
        c.send(text[i:i + 1])
    expect(c.answer(), 201)
    large = request("GET", ITEM, headers=[(f"X-{i}", "y" * 100) for i in range(100)])
    for i in range(0, len(large), 700):
        c.send(large[i:i + 700])
    expect(c.answer(), 200)


def chunked(body, size, extension=b""):
    out = b""
    for i in range(0, len(body), size):
        part = body[i:i + size]
        out += b"%x%s\r\n%s\r\n" % (len(part), extension, part)
    return out + b"0\r\n"


def bodies(server):
    c = server.connect()
    value = bytes(range(256)) * 2000
    head = f"PUT {ITEM} HTTP/1.1\r\n".encode() + HOST + b"Transfer-Encoding: chunked\r\n\r\n"
    for size in (7001, 65536, 1 << 20):
        c.send(head + chunked(value, size) + b"X-Trailer: t\r\n\r\n")
        expect(c.answer(), 204)
        check(expect(c.ask("GET", ITEM), 200).body == value, "a chunked value has changed")
    # libmicrohttpd 1.0.1 cannot read chunk extensions. Then the request must fail as a whole.
    other = server.connect()
    other.send(head + chunked(b"extended\n", 9, b";name=value") + b"\r\n")
    status = other.answer().status
    check(expect(c.ask("GET", ITEM), 200).body == {204: b"extended\n", 400: value}.get(status),
          f"a chunk extension gives {status} and a wrong value")
    large = b"x" * (1 << 20)
    expect(c.ask("PUT", ITEM, large), 204)
    check(expect(c.ask("GET", ITEM), 200).body == large, "a large value has changed")
    for length in (0, 5):
        body = b"hello"[:length]
        c.send(request("PUT", ITEM, headers=[("Content-Length", length),
                                             ("Expect", "100-continue")]))
        if length:
            check(c.answer().status == 100, "no 100 after Expect: 100-continue")
            c.send(body)
        answer = c.answer()
        if answer.status == 100:
            answer = c.answer()
        expect(answer, 204)
    check(expect(c.ask("GET", ITEM), 200).body == b"hello", "the body after 100 is lost")
    c.send(head[:-2] + b"Expect: 100-continue\r\n\r\n")
    check(c.answer().status == 100, "no 100 before chunks")
    c.send(chunked(b"in chunks", 4) + b"\r\n")
    expect(c.answer(), 204)
    check(expect(c.ask("GET", ITEM), 200).body == b"in chunks", "chunks after 100 are lost")


def too_large(server):
    """Bodies that are too large are refused after the headers, if possible. The connection is only kept if the rest
    of the body is small."""
    c = server.connect()
    c.send(request("PUT", ITEM, headers=[("Content-Length", 1 << 30), ("Expect", "100-continue")]))
    expect(c.answer(), 413, "too_large", closing=True)
    c = server.connect()
    c.send(request("PUT", ITEM, headers=[("Content-Length", 1 << 30)]))
    answer = expect(c.answer(), 413, "too_large", closing=True)
    check(answer.json()["limit"] == 16 << 20, "the limit is wrong", answer)
    check(answer.json()["outcome"] == "not_applied", "the outcome of a write", answer)
    c = server.connect()
    c.send(request("PUT", ITEM, b"x" * (18 << 20)))  # sends everything before it reads the response
    expect(c.answer(), 413, "too_large", closing=True)
    check(c.ends(), "the connection stays open")
    c = server.connect()
    small = b"x" * (300 << 10)
    expect(c.ask("POST", "/v1/tables", small, JSON), 413, "too_large", closing=False)
    expect(c.ask("GET", "/healthz"), 200)
    expect(c.ask("PUT", ITEM, b"x" * ((1 << 20) + 1)), 413, "too_large")
    head = f"PUT {ITEM} HTTP/1.1\r\n".encode() + HOST + b"Transfer-Encoding: chunked\r\n\r\n"
    c.send(head + chunked(b"x" * (17 << 20), 1 << 20) + b"\r\n")
    expect(c.answer(), 413, "too_large")
    expect(c.ask("GET", "/healthz"), 200)
    c.send(request("POST", "/v1/tables/t/batch", headers=[("Content-Length", (16 << 20) + 1),
                                                           *JSON]))
    expect(c.answer(), 413, "too_large")


def long_heads(server):
    """The limit of headers is exact, and much larger ones get the correct status as well."""
    limit = 16384
    base = len(request("GET", "/healthz", headers=[("X", "")]))
    for size, status, code in ((limit, 200, None), (limit + 1, 431, "header_too_large")):
        answer = server.ask("GET", "/healthz", headers=[("X", "x" * (size - base))])
        expect(answer, status, code)
    answer = server.ask("GET", "/v1/tables/t/items?prefix=" + "a" * limit)
    expect(answer, 414, "target_too_long")
    for text, status, code in (
            (request("GET", "/healthz", headers=[("X", "x" * 100000)]), 431, "header_too_large"),
            (request("GET", "/healthz", headers=[(f"X{i}", "") for i in range(9999)]), 431,
             "header_too_large"), (request("GET", "/" + "a" * 100000), 414, "target_too_long"),
            (request("GET", "/?" + "a&" * 5000), 404, "resource_not_found"),
            (request("GET", "/healthz", headers=[("Cookie", "a=b; " * 3000 + "c=d")]), 431,
             "header_too_large")):
        c = server.connect()
        try:
            c.send(text)
        except (BrokenPipeError, ConnectionResetError):
            pass  # the server does not have to read everything
        answer = c.answer()
        expect(answer, status, code, closing=status != 404)
    expect(server.ask("GET", "/healthz"), 200)


def put_of(lines, body=b"hello"):
    return f"PUT {ITEM} HTTP/1.1\r\n".encode() + lines + b"\r\n" + body


CHUNKS = b"5\r\nhello\r\n0\r\n\r\n"
HIDDEN = b"GET /v1/tables/t/items/hidden HTTP/1.1\r\n" + HOST + b"\r\n"
# Requests whose end is ambiguous, or that are not HTTP.
MALFORMED = {
    "a length and chunks": put_of(HOST + b"Content-Length: 5\r\nTransfer-Encoding: chunked\r\n",
                                  CHUNKS),
    "two lengths": put_of(HOST + b"Content-Length: 5\r\nContent-Length: 6\r\n"),
    "the same length twice": put_of(HOST + b"Content-Length: 5\r\nContent-Length: 5\r\n"),
    "a list of lengths": put_of(HOST + b"Content-Length: 5, 5\r\n"),
    "a length with a sign": put_of(HOST + b"Content-Length: +5\r\n"),
    "a negative length": put_of(HOST + b"Content-Length: -5\r\n"),
    "a length with a unit": put_of(HOST + b"Content-Length: 5x\r\n"),
    "a hexadecimal length": put_of(HOST + b"Content-Length: 0x5\r\n"),
    "an empty length": put_of(HOST + b"Content-Length:\r\n"),
    "a space before the colon": put_of(HOST + b"Content-Length : 5\r\n"),
    "an unknown encoding": put_of(HOST + b"Transfer-Encoding: identity\r\n"),
    "an encoding that looks like chunked": put_of(HOST + b"Transfer-Encoding: xchunked\r\n", CHUNKS),
    "two encodings": put_of(HOST + b"Transfer-Encoding: gzip, chunked\r\n", CHUNKS),
    "encodings in two lines": put_of(
        HOST + b"Transfer-Encoding: chunked\r\nTransfer-Encoding: identity\r\n", CHUNKS),
    "chunks in HTTP/1.0": b"PUT " + ITEM.encode() + b" HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n"
                          + CHUNKS,
    "bare LF everywhere": b"GET /healthz HTTP/1.1\nHost: localhost\n\n",
    "one bare LF": b"GET /healthz HTTP/1.1\r\nHost: localhost\nX: y\r\n\r\n",
    "a bare LF after the request line": b"GET /healthz HTTP/1.1\nHost: localhost\r\n\r\n",
    "a bare LF at the end": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\n",
    "a bare CR in a value": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nX: y\rZ: z\r\n\r\n",
    "a folded line": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nX: y\r\n z\r\n\r\n",
    "a folded name": put_of(HOST + b"Content-: 5\r\n Length\r\n"),
    "a folded last line": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\tb\r\n\r\n",
    "a folded length": put_of(HOST + b"Content-Length:\r\n 5\r\n"),
    "NUL in a value": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nX: y\0z\r\n\r\n",
    "NUL in a name": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nX\0: y\r\n\r\n",
    "NUL for the end of the head": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\0X: y\r\n\r\n" + HIDDEN,
    "NUL in the target": b"GET /healthz\0 HTTP/1.1\r\n" + HOST + b"\r\n",
    "a control character in a value": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nX: \x1b\r\n\r\n",
    "a name with a space": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nX Y: z\r\n\r\n",
    "an empty name": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n: z\r\n\r\n",
    "a line without colon": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nnonsense\r\n\r\n",
    "a space in the target": b"GET /healthz x HTTP/1.1\r\n" + HOST + b"\r\n",
    "two spaces": b"GET  /healthz HTTP/1.1\r\n" + HOST + b"\r\n",
    "a fragment": b"GET /healthz#x HTTP/1.1\r\n" + HOST + b"\r\n",
    "a method that is no word": b"G(T /healthz HTTP/1.1\r\n" + HOST + b"\r\n",
    "no host": b"GET /healthz HTTP/1.1\r\n\r\n",
    "two hosts": b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nHost: b\r\n\r\n",
    "no version": b"GET /healthz\r\n\r\n",
    "half a version": b"GET /healthz HTTP/1\r\n" + HOST + b"\r\n",
    "a lower-case version": b"GET /healthz http/1.1\r\n" + HOST + b"\r\n",
    "a chunk's size that is none": put_of(HOST + b"Transfer-Encoding: chunked\r\n", b"5x\r\nhello"),
    "a negative chunk": put_of(HOST + b"Transfer-Encoding: chunked\r\n", b"-5\r\nhello\r\n"),
    "a chunk longer than its size": put_of(HOST + b"Transfer-Encoding: chunked\r\n",
                                           b"4\r\nhello\r\n0\r\n\r\n"),
    "bytes of anything": bytes(range(1, 256)) + b"\r\n\r\n",
    "TLS to a plain port": b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03\r\n\r\n",
}


def malformed(server):
    """Invalid requests are refused, and the connection is closed without reading a further request."""
    expect(server.ask("DELETE", ITEM), 204)
    for name, text in MALFORMED.items():
        c = server.connect()
        try:
            c.send(text + HIDDEN)
            answer = c.answer()
        except (BrokenPipeError, ConnectionResetError):
            continue  # a closed connection is also a refusal
        if answer is not None:
            answer.asked = name
            expect(answer, 400, "malformed", closing=True)
            while c.more():
                pass
            check(b"hidden" not in c.rest and b"404" not in c.rest,
                  f"{name}: the following bytes were read as a request", answer)
        c.close()
    c = server.connect()
    c.send(put_of(HOST + b"Content-Length: 99999999999999999999999\r\n"))
    expect(c.answer(), 413, "too_large", closing=True)
    c = server.connect()
    c.send(put_of(HOST + b"Transfer-Encoding: chunked\r\n", b"fffffffffffffffff\r\nx"))
    expect(c.answer(), 413, "too_large", closing=True)
    c = server.connect()
    c.send(b"GET /healthz HTTP/2.0\r\n" + HOST + b"\r\n")
    expect(c.answer(), 505, "version_not_supported", closing=True)
    expect(server.ask("GET", ITEM), 404, "not_found")
    expect(server.ask("POST", "/v1/peer/items.get", "?"), 400, "peer_version")


def hosts(server):
    """Requests of web pages whose host name resolves to 127.0.0.1 are refused."""
    for host, status in (("localhost", 200), ("LocalHost:9200", 200), ("kvs.localhost", 200),
                         ("127.0.0.1:1", 200), ("[::1]:9200", 200), ("10.1.2.3", 200),
                         ("shop.example", 403), ("localhost.shop.example", 403),
                         ("kvs", 200), ("127.0.0.1.shop.example", 403)):
        c = server.connect()
        c.send(f"GET /v1/tables HTTP/1.1\r\nHost: {host}\r\n\r\n".encode())
        answer = c.answer()
        check(answer.status == status, f"Host: {host}: expected {status}", answer)
        c.close()


def stored_pages(server):
    """Stored values cannot run as web pages or scripts of this server."""
    expect(server.ask("PUT", ITEM, "<script>1</script>", [("Content-Type", "text/html")]), 201)
    answer = expect(server.ask("GET", ITEM), 200)
    check(answer.header("X-Content-Type-Options") == "nosniff", "nosniff", answer)
    check(answer.header("Content-Security-Policy") == "sandbox", "sandbox", answer)
    expect(server.ask("DELETE", ITEM), 204)


def every_byte(server):
    """Keys and partition keys can contain any byte, in any percent-encoded form."""
    c = server.connect()
    for b in range(256):
        for key in (f"%{b:02x}", f"a%{b:02X}b", f"%{b:02x}%00%{b:02x}"):
            target = f"/v1/tables/t/items/{key}?partition_key=%{b:02x}"
            expect(c.ask("PUT", target, f"{b}"), 201)
            answer = expect(c.ask("GET", target), 200)
            check(answer.body == f"{b}".encode(), f"key {key} has the value of another key", answer)
            other = target.replace(key, "".join(f"%{x:02x}" for x in unescaped(key)), 1)
            expect(c.ask("GET", other), 200)
    answer = expect(c.ask("GET", "/v1/tables/t/items?partition_key=%2f&prefix=%2F"), 200)
    check({i["key"] for i in answer.json()["items"]} == {"/", "/\0/"}, "keys with a slash", answer)
    for bad in ("%", "%2", "%zz", "a%2", "a%g0", "%%", "%-1", "%+1"):
        expect(c.ask("GET", f"/v1/tables/t/items/{bad}"), 400, "malformed")
        expect(c.ask("GET", f"/v1/tables/t/items?prefix={bad}"), 400, "malformed")
        expect(c.ask("GET", f"/v1/tables/t/items?{bad}=x"), 400, "malformed")
    check(expect(c.ask("GET", "/v1/tables/%74/items/%6B"), 200).body == b"107", "%6B is not k")
    expect(c.ask("PUT", "/v1/tables/t/items/" + "%41" * 1024, "v"), 201)
    expect(c.ask("PUT", "/v1/tables/t/items/" + "%41" * 1025, "v"), 400, "malformed")
    for target in ("/v1/tables/t/items/", "/v1/tables//items/k", "//v1/tables", "/v1/tables/t/",
                   "/v1/tables/t/items/a/b", "/V1/tables", "/", "/v1", "/v1/tables/t/../t"):
        expect(c.ask("GET", target), 404, "resource_not_found")


def unescaped(key):
    out, i = [], 0
    while i < len(key):
        if key[i] == "%":
            out.append(int(key[i + 1:i + 3], 16))
            i += 3
        else:
            out.append(ord(key[i]))
            i += 1
    return out


def parameters(server):
    c = server.connect()
    for query, word in (("reed=any", "'read'"), ("formaat=raw", "'format'"), ("x=1", "'x'"),
                        ("=1", "''"), ("read=committed&limit=1", "'limit'")):
        answer = expect(c.ask("GET", f"{ITEM}?{query}"), 400, "unknown_parameter")
        check(word in answer.json()["detail"], f"the error does not contain {word}", answer)
    for query in ("read=any&read=any", "read=any&read=committed", "format=raw&%66ormat=raw"):
        answer = expect(c.ask("GET", f"{ITEM}?{query}"), 400, "malformed")
        check("twice" in answer.json()["detail"], "the error does not say that it occurs twice", answer)
    for query in ("limit=0", "limit=1001", "limit=1e2", "limit=", "limit=-1", "limit=%201",
                  "values=yes", "values", "read=none", "prefix=" + "a" * 1025,
                  "limit=99999999999999999999"):
        expect(c.ask("GET", f"/v1/tables/t/items?{query}"), 400, "malformed")
    expect(c.ask("GET", "/v1/tables/t/items?limit=1&&values=false&"), 200)
    expect(c.ask("GET", "/v1/tables/t/items?"), 200)
    headers = [("Idempotency-Key", "a"), ("IDEMPOTENCY-KEY", "b")]
    answer = expect(c.ask("PUT", ITEM, "v", headers), 400, "malformed")
    check("twice" in answer.json()["detail"], "the error does not say that it occurs twice", answer)
    tag = expect(c.ask("GET", ITEM), 200).header("ETag")
    for tags, status in (('"9-1"', tag), 200), (('"9-1"', '"9-2"'), 412):
        lines = [("If-Match", tags[0]), ("if-match", tags[1])]  # both fields form a single list
        expect(c.ask("GET", ITEM, headers=lines), status)
        expect(c.ask("PUT", ITEM, "v", lines), 204 if status == 200 else 412)
    tag = expect(c.ask("GET", ITEM), 200).header("ETag")
    lines = [("If-None-Match", '"9-1"'), ("If-None-Match", "W/" + tag)]
    answer = expect(c.ask("GET", ITEM, headers=lines), 304)
    check(answer.header("Content-Length") == "1", "the Content-Length of a 304 is not that of the value", answer)
    part = [("Content-Range", "bytes 2-3/4")]
    expect(c.ask("PUT", ITEM, "xy", part), 400, "malformed")
    expect(c.ask("POST", "/v1/tables/t/batch", "[]", [*JSON, *part]), 400, "malformed")
    for target in (ITEM, "/v1/tables/t/items", "/v1/cluster", "/healthz", "/v1/tables/no"):
        check("no-cache" in (c.ask("GET", target).header("Cache-Control") or ""),
              f"caches may store {target}")
    expect(c.ask("GET", "/v1/metadata", headers=[("If-None-Match", 'W/"0", "99999"')]), 200)
    expect(c.ask("PUT", ITEM, "v", [("KVS-Index", "no=1")] * 70), 400, "malformed")


def verbs(server):
    """HEAD returns the same as GET without a body. The header Allow contains the methods of a resource, also in a
    405."""
    c = server.connect()
    document = expect(c.ask("GET", "/openapi.json"), 200).json()
    expect(c.ask("PUT", ITEM, "v"), 204)
    for path, methods in document["paths"].items():
        place = path.replace("{table}", "t").replace("{key}", "k").replace("{id}", "standalone-1")
        place = place.replace("{index}", "i")
        allowed = {verb.upper() for verb in methods} | {"OPTIONS"}
        allowed |= {"HEAD"} if "GET" in allowed else set()
        answer = expect(c.ask("OPTIONS", place), 204, headers=["Allow"])
        check(set(answer.header("Allow").split(", ")) == allowed, f"Allow of {place}", answer)
        if "GET" in allowed:
            for _ in range(20): # some responses change with time
                full, head = c.ask("GET", place), c.ask("HEAD", place)
                if head.header("Content-Length") == full.header("Content-Length"):
                    break
            check(head.status == full.status, f"HEAD {place} has a different status", head)
            for name in ("Content-Type", "ETag", "KVS-Partition"):
                check(head.header(name) == full.header(name), f"HEAD {place}: {name}", head)
            if path != "/metrics" and full.status < 400:
                check(head.header("Content-Length") == full.header("Content-Length"),
                      f"HEAD {place} has a different length", head)
        for verb in ("GET", "HEAD", "PUT", "POST", "DELETE", "PATCH", "TRACE", "get", "WHATEVER"):
            if verb not in allowed:
                answer = c.ask(verb, place, None if verb in ("GET", "HEAD") else "")
                expect(answer, 405, None if verb == "HEAD" else "method_not_allowed")
                check(set(answer.header("Allow").split(", ")) == allowed, "Allow of 405", answer)
    answer = expect(c.ask("OPTIONS", "*"), 204, headers=["Allow"])
    check("DELETE" in answer.header("Allow"), "Allow of *", answer)
    expect(c.ask("OPTIONS", "/v1/nothing"), 404, "resource_not_found")
    expect(c.ask("HEAD", "/v1/nothing"), 404)


def media_types(server):
    c = server.connect()
    spec = '{"name":"m"}'
    expect(c.ask("POST", "/v1/tables", spec, [("Content-Type", "text/plain")]), 415,
           "unsupported_media")
    expect(c.ask("POST", "/v1/tables", spec), 415, "unsupported_media")
    expect(c.ask("POST", "/v1/tables", None, JSON), 400, "malformed")
    expect(c.ask("POST", "/v1/tables", spec,
                 [("Content-Type", "Application/JSON ; charset=utf-8")]), 201)
    expect(c.ask("GET", "/healthz", "body"), 400, "malformed")
    expect(c.ask("DELETE", ITEM, "body"), 400, "malformed")
    for kind in ("text/plain; charset=utf-8", "a/b;x=\"y z\"", "image/png", "x" * 128):
        expect(c.ask("PUT", ITEM, "v", [("Content-Type", kind)]), 204)
        check(expect(c.ask("GET", ITEM), 200).header("Content-Type") == kind, "the type has changed")
    expect(c.ask("PUT", ITEM, "v", [("Content-Type", "x" * 129)]), 400, "malformed")
    expect(c.ask("PUT", ITEM, "v"), 204)
    check(expect(c.ask("GET", ITEM), 200).header("Content-Type") == "application/octet-stream",
          "the default type is wrong")


def compression(server):
    """Large lists are compressed if the client prefers it, and the header Vary says on what that depends."""
    operations = [{"op": "put", "key": f"z{i:04}", "value": "x" * 50} for i in range(500)]
    expect(server.ask("POST", "/v1/tables/t/batch", json.dumps(operations), JSON), 200)
    c = server.connect()
    page = "/v1/tables/t/items?prefix=z0&limit=1000"
    plain = expect(c.ask("GET", page), 200, headers=["Vary"])
    check(plain.header("Content-Encoding") is None, "compressed without a request for it", plain)
    for accept, zipped in (("gzip", True), ("GZip", True), ("deflate, gzip;q=0.5, br", True),
                           ("x-gzip", True), ("*", True), ("gzip;q=0.001", True),
                           ("gzip ; q=1", True), ("identity;q=0.5, gzip;q=0.5", True),
                           ("gzip;q=0", False), ("gzip;q=0.000", False), ("gzip; q=0.0", False),
                           ("*;q=0", False), ("gzip;q=0, *", False), ("identity", False),
                           ("gzip;q=0.2, identity;q=0.9", False), ("notgzip", False),
                           ("gzipped", False), ("", False), (",;,=", False)):
        answer = expect(c.ask("GET", page, headers=[("Accept-Encoding", accept)]), 200,
                        headers=["Vary"])
        check(answer.header("Vary") == "Accept, Accept-Encoding", "the header Vary is wrong",
              answer)
        check((answer.header("Content-Encoding") == "gzip") == zipped, f"{accept!r}", answer)
        check((gzip.decompress(answer.body) if zipped else answer.body) == plain.body,
              "compression changes the list", answer)
    asked = [("Accept-Encoding", "br"), ("Accept-Encoding", "gzip")]
    answer = expect(c.ask("GET", page, headers=asked), 200)
    check(answer.header("Content-Encoding") == "gzip", "the second field is not read", answer)
    head = c.ask("HEAD", page, headers=asked)
    check(head.header("Content-Length") == answer.header("Content-Length"), "HEAD differs", head)
    asked = [("Accept-Encoding", "gzip")]
    lines = c.ask("GET", page, headers=[*asked, ("Accept", "application/x-ndjson")])
    check(gzip.decompress(lines.body).count(b"\n") == 500, "NDJSON is not compressed", lines)
    small = expect(c.ask("GET", page.replace("1000", "10"), headers=asked), 200)
    check(small.header("Content-Encoding") is None, "a small list is compressed", small)
    value = json.dumps(["x" * 50] * 1000)
    expect(c.ask("PUT", "/v1/tables/t/items/json", value, JSON), 201)
    answer = expect(c.ask("GET", "/v1/tables/t/items/json", headers=asked), 200)
    check(answer.body == value.encode(), "a value, which has an ETag, is compressed", answer)


def mangled(server):
    """Valid requests with some bytes changed, removed or duplicated: each gets a response or is cut off, and other
    clients are not affected."""
    rng = random.Random(20261125)
    seeds = [request("PUT", ITEM, "hello", [("If-Match", '"1-1"'), ("KVS-Index", "a=b")]),
             request("GET", "/v1/tables/t/items?prefix=%00&limit=3", None, [("Accept", "*/*")]),
             put_of(HOST + b"Transfer-Encoding: chunked\r\n", CHUNKS),
             request("POST", "/v1/tables/t/batch", '[{"op":"get","key":"k"}]', JSON),
             request("GET", ITEM) + request("HEAD", ITEM) + request("OPTIONS", ITEM)]
    odd = b"\0\r\n \t:;,%/?&=#\x7f\xff0aZ\"{}"
    for _ in range(20):
        clients = []
        for _ in range(60):
            text = bytearray(rng.choice(seeds))
            for _ in range(rng.randint(1, 4)):
                at = rng.randrange(len(text))
                if rng.random() < 0.5:
                    text[at] = rng.choice(odd)
                elif rng.random() < 0.5:
                    text[at:at] = text[at:at + rng.randint(1, 9)] + bytes([rng.choice(odd)])
                else:
                    del text[at:at + rng.randint(1, 9)]
            clients.append(server.connect())
            try:
                clients[-1].send(bytes(text))
                clients[-1].half_close()
            except OSError:
                pass  # the connection was closed before the end of the request
        for c in clients:
            while c.more():
                pass
            check(not c.rest or c.rest.startswith(b"HTTP/1.1 "), f"{c.asked}: {c.rest[:99]!r}")
            c.close()
    expect(server.ask("GET", "/healthz"), 200)


def large_heads():
    """Connections with large buffers map their memory, so reading it after it was freed would crash."""
    server = Single(sys.argv[1:3], "plugins.transport.rest.header_size_max=64KiB")
    for target, cookie in (("/\0?" + "a&" * 9000, "a"), ("/", "a=b; " * 9000 + "c=d")):
        c = server.connect()
        c.send(request("GET", target, headers=[("Cookie", cookie)]))
        answer = c.answer()
        if answer is not None or "\0" not in target:  # libmicrohttpd 1.0 closes the connection at a NUL
            expect(answer, 431, "header_too_large", closing=True)
        expect(server.ask("GET", "/healthz"), 200)
    server.stop()


def untested_library(preload):
    """With a version of libmicrohttpd that it does not know, the transport works through the public API."""
    server = Single(sys.argv[1:3], env={"LD_PRELOAD": preload})
    expect(server.ask("POST", "/v1/tables", '{"name":"t","partitions":4}', JSON), 201)
    for step in (keep_alive, pipelining, one_byte_at_a_time, bodies, too_large):
        step(server)
    waiting = [server.connect(), server.connect()]
    for c, key in zip(waiting, ("soon", "never")):
        c.send(request("GET", f"/v1/tables/t/items/{key}?wait=60s"))
    expect(server.ask("PUT", "/v1/tables/t/items/soon", "here"), 201)
    check(expect(waiting[0].answer(), 200).body == b"here", "the long poll has another value")
    expect(waiting[0].ask("GET", "/healthz"), 200)
    for name, text, status in (("long headers", request("GET", "/", headers=[("X", "x" * 30000)]), 431),
                               ("a folded name", MALFORMED["a folded name"], 400)):
        c = server.connect()
        c.send(text)
        while c.more():
            pass
        check(not c.rest or c.rest.startswith(b"HTTP/1.1 %d " % status), f"{name}: {c.rest[:99]!r}")
        check(status != 431 or b"header_too_large" not in c.rest, "the library's page was replaced")
    server.stop()


def main():
    if len(sys.argv) > 3:
        untested_library(sys.argv[3])
    large_heads()
    server = Single(sys.argv[1:3])
    expect(server.ask("POST", "/v1/tables", '{"name":"t","partitions":4}', JSON), 201)
    for step in (keep_alive, pipelining, one_byte_at_a_time, bodies, too_large, long_heads,
                 malformed, hosts, stored_pages, every_byte, parameters, verbs, media_types, compression, mangled):
        step(server)
    server.stop()
    print("messages: as expected")


main()

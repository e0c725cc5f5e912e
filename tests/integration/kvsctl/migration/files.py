# SPDX-License-Identifier: MIT
"""RDB files, in both directions.

    files.py SOURCE_DIR BUILD_DIR"""
import fcntl
import glob
import gzip
import os
import random
import resource
import subprocess
import termios
import time

import samples
from world import WORK, Kvs, Redis, check, connect, everything, same, shortly

FILE = WORK + "/given.rdb"


def given(data):
    with open(FILE, "wb") as f:
        f.write(data)
    return FILE


def saved(server):
    server.c("SAVE")
    with open(server.dump, "rb") as f:
        return f.read()


def damaged_files_write_nothing():
    whole, chance = saved(redis), random.Random(1)
    for at in [5, 9, len(whole) - 9, len(whole) - 1] + chance.sample(range(len(whole)), 12):
        kvs.ctl("copy", given(whole[:at]), status=1, says="Nothing was written")
        kvs.ctl("copy", given(whole[:at] + bytes([whole[at] ^ 16]) + whole[at + 1:]), status=1, says="Nothing was written")
    kvs.ctl("copy", given(whole + b"*1\r\n$4\r\nPING\r\n"), status=1, says="append-only")
    plain = Redis("--rdbchecksum", "no", "--rdbcompression", "no")
    plain.c.pipeline([("ZADD", "z", "1.25", "a"), ("XADD", "s", "51-52", "a", 1)])
    for good, bad in ((b"1.25", b"1.x5"), (b"\xff\x01\x33\x34", b"\xff\x01\x33\x00")):  # a score, and the last ID
        kvs.ctl("copy", given(saved(plain).replace(good, bad)), status=1, says=["is malformed", "Nothing was written"])
    kvs.ctl("copy", given(b"key,value\n"), status=1, says="not an RDB file")
    kvs.ctl("copy", "no such file:6379", status=3, says="write redis://")
    kvs.ctl("copy", WORK, status=1, says="is a folder")
    check(not kvs.tables(), "a table was created")


def dumps_of_all_versions():
    paths = sorted(glob.glob(samples.DUMPS + "/*.rdb.gz"))
    check(len(paths) >= 4, "the dumps are missing")
    for path in paths:
        with gzip.open(path) as f:
            given(f.read())
        check(kvs.ctl("copy", FILE, "--replace")["copied"] == len(expected), kvs.said)
        has_deadlines = not any(old in path for old in ("redis-6", "redis-7.0"))
        for key in "fields:small", "fields:large":
            check(kvs.c("HPEXPIRETIME", key, "FIELDS", 2, 0, 2) == [samples.FAR if has_deadlines else -1, -1], f"the deadlines of {key} in {path}")
        same(everything(kvs), expected, os.path.basename(path))
    check(kvs.c("FCALL", "one", 0) == 1, "the library is there")


def deadlines_of_fields_leave_only_by_choice():
    """Ends with the keys that Redis 7.0 can keep."""
    out, keys = WORK + "/fields.rdb", ("fields:small", "fields:large")
    kvs.ctl("copy", "--to", out, status=1, says=["--lose field-deadlines", "--format"])
    for name, signature in ("redis-7.4", b"REDIS0012"), ("valkey-9.1", b"VALKEY080"):
        kvs.ctl("copy", "--to", out, "--replace", "--format", name)
        with open(out, "rb") as f:
            check(f.read(9) == signature and kvs.ctl("copy", out, "--replace")["copied"] == len(expected), kvs.said)
        check(all(kvs.c("HPEXPIRETIME", key, "FIELDS", 2, 0, 2) == [samples.FAR, -1] for key in keys), "the deadlines in a file for " + name)
    if "REDIS" not in os.environ:
        old = Redis()
        kvs.ctl("copy", "--to", old.url, "--match", "fields:*", status=1, says="--lose field-deadlines")
        check(kvs.ctl("copy", "--to", old.url, "--match", "fields:*", "--replace", "--lose", "field-deadlines")["copied"] == 2, kvs.said)
    kvs.c.pipeline([("HPERSIST", key, "FIELDS", 1, 0) for key in keys])


def exports_load():
    out = WORK + "/out.rdb"
    check(kvs.ctl("copy", "--to", out)["copied"] == len(expected), kvs.said)
    kvs.ctl("copy", "--to", out, status=1, says="already exists")
    loaded = Redis("--sanitize-dump-payload", "yes", dump=out)
    same(everything(loaded), expected, "the export")
    check(loaded.c("FCALL", "one", 0) == 1, "the library is there")
    os.chmod(out, 0o644)
    os.symlink(out, WORK + "/link.rdb")
    kvs.ctl("copy", "--to", WORK + "/link.rdb", "--replace")
    check(os.path.islink(WORK + "/link.rdb"), "the link was replaced")
    kvs.ctl("copy", "--to", "127.0.0.1:%d" % redis.port, status=2, says="redis://", cwd=WORK)
    check(os.stat(out).st_mode & 0o777 == 0o644, "a replaced file keeps its mode")
    kvs.ctl("copy", out, status=1, says="add --replace")
    kvs.ctl("copy", out, "--replace")
    same(everything(kvs), expected, "the export, read again")
    kvs.ctl("copy", "--to", WORK + "/none/out.rdb", status=1, says="cannot write")
    kvs.ctl("copy", "--to", WORK + "/limited.rdb", status=1, says="cannot write", preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (9, 9)))
    check(not glob.glob(WORK + "/limited*"), "a file is left")


def choices():
    whole = saved(redis)
    kvs.ctl("copy", "-", "--db", "0=3,11=4", "--match", "s[t-a]?ing:*0", input=whole + b"0123456789" * 4)
    same(everything(kvs, (3, 4)), {({0: 3, 11: 4}[db], k): v for (db, k), v in expected.items() if k[:7] == b"string:" and k[-1:] == b"0"}, "--db")
    kvs.ctl("copy", given(whole[:-8] + bytes(8)), "--db", "11=4", "--replace", says="has no checksum")
    kvs.ctl("copy", FILE, "--db", "0=1,2=1", status=2, says="at most once")


def rare_forms():
    """Files from before checksums; hash fields that have expired, in the forms of both vendors; lengths for newer servers."""
    def ms(n):
        return n.to_bytes(8, "little", signed=True)
    living = ("hash", -1, {b"b": b"2"})
    for data, value in ((b"REDIS0002\x03\x01k\x02\x01a\x031.5\x01b\xfe\xff", ("zset", -1, {b"a": 1.5, b"b": float("inf")})),
                        (b"VALKEY080\x16\x01k\x02\x01a\x011" + ms(5) + b"\x01b\x012" + ms(-1) + b"\xff" + ms(0), living),
                        (b"REDIS0012\x18\x01k" + ms(5) + b"\x02\x01\x01a\x011\x00\x01b\x012\xff" + ms(0), living)):
        kvs.ctl("copy", given(data), "--db", "0=4", "--replace")
        same(everything(kvs, [4]), {(4, b"k"): value}, data[:9])
    kvs.c("XADD", "odd", 1, "a", samples.TEXTS[10])
    kvs.ctl("copy", "--to", FILE, "--replace", "--match", "odd", status=1, says="key 'odd'")
    for words, length in ((("--old-streams",), b"\x00\xff\xff"), (("--new-streams",), b"\x7f\xff")):
        kvs.ctl("copy", "--to", FILE, "--replace", "--match", "odd", *words)
        with open(FILE, "rb") as f:
            check(samples.TEXTS[10] + length in f.read(), kvs.said)


def stalled_pipe():
    with subprocess.Popen(kvs.words("copy", "-"), stdin=subprocess.PIPE, bufsize=0) as copy:
        copy.stdin.write(b"REDIS0009")
        shortly("it has read the beginning", lambda: fcntl.ioctl(copy.stdin, termios.FIONREAD, bytes(4)) == bytes(4))
        copy.terminate()
        shortly("it ends", lambda: copy.poll() is not None)


def long_strings():
    other, out = Redis(), WORK + "/long.rdb"
    other.c("SET", "bits", (random.Random(1).randbytes(1001) * 25200)[:24 << 20], "PXAT", samples.FAR)
    other.c("SAVE")
    for source in (other.dump, other.url):
        kvs.ctl("copy", source, "--db", "0=9", "--replace")
        check(everything(kvs, [9])[9, b"bits"] == everything(other)[0, b"bits"], f"a long string from {source}")
    kvs.ctl("verify", other.url, "--db", "0=9")
    kvs.ctl("copy", "--to", out, "--db", "9=0")
    check(everything(Redis(dump=out)) == everything(other), "a long string in the export")
    other.c.pipeline([("DEL", "bits"), ("SETRANGE", "bits", 65 << 20, "end"), ("SAVE",)])
    kvs.ctl("copy", other.dump, "--db", "0=9", "--replace")
    check(connect(kvs.port).pipeline([("SELECT", 9), ("GETRANGE", "bits", 65 << 20, -1)])[1] == b"end", "a string above 64 MiB")


def what_cannot_be_kept():
    other = Redis("--databases", 32)
    other.c("SADD", "huge", b"x" * (16 << 20) + b"x")
    other.c("SET", "largest", b"x" * (16 << 20))
    other.c("RPUSH", "with a huge member", *range(5000), b"x" * (17 << 20), "last")
    other.c("SET", "brief", 1, "PX", 1000)
    other.c("SELECT", 20)
    other.c("SET", "far", 1)
    given(saved(other))
    time.sleep(1)  # until the deadline in the file has passed
    for source in (FILE, other.url):
        kvs.ctl("copy", source, "--replace", status=1, says="--lose large")
        result = kvs.ctl("copy", source, "--replace", "--lose", "large,databases",
                         says=["'huge'", "'with a huge member'", "'far' in database 20"])
        check((result["copied"], result["refused"]) == (1, 3) and kvs.c("KEYS", "*") == [b"largest"], kvs.said)


kvs, redis = Kvs(), Redis()
samples.fill(redis, samples.small, samples.large)
damaged_files_write_nothing()
for key, count in (("fields:small", 4), ("fields:large", 2000)):
    redis.c("HSET", key, *range(count))
expected = everything(redis)
dumps_of_all_versions()
deadlines_of_fields_leave_only_by_choice()
exports_load()
choices()
rare_forms()
stalled_pipe()
long_strings()
what_cannot_be_kept()
kvs.stop()
print("files arrive exactly")

# SPDX-License-Identifier: MIT
"""What programs rely on in a Redis database."""
from __future__ import annotations

import signal
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

import ports
import resp
from cells import Ended, Lost, Place, Redeem, witness
from protocols import WAIT_S, Redis
from steps_moving import connect, running
from verdict import Failure, check, soon
from witnesses_tables import DELETED
from world import World


def key_of(at: Place, name: object = "") -> str:
    return f"{{{at.tag}}}{name}"


def link_of(w: World, at: Place, *commands: resp.Command) -> Redis:
    """A connection to the anchor, after these commands."""

    def attempt() -> Redis:
        link = at.stack.enter_context(closing(w.links.new_redis(at.scene.anchor)))
        link.sock.settimeout(4 * WAIT_S)
        for command in commands:
            link.ask([command])
        return link

    return w.patiently(attempt)


@contextmanager
def listening() -> Iterator[None]:
    try:
        yield
    except TimeoutError:
        raise Failure("it waits in vain") from None
    except OSError:
        raise Ended("disconnect") from None


def reply_of(link: Redis) -> Any:
    with listening():
        reply = link.read()
    if isinstance(reply, resp.Error):
        raise Ended(reply.split()[0])
    return reply


@witness("a blocked pop")
def blocked_pop(w: World, at: Place) -> Redeem:
    link = link_of(w, at)
    link.send("BLPOP", key_of(at), 0)

    def redeem() -> None:
        w.redis(0, ("RPUSH", key_of(at), "job"))
        try:
            check(reply_of(link)[1] == b"job", "it gets another job")
        except Ended:
            check(w.redis(0, ("LLEN", key_of(at))) == [1], "the job is lost")
            raise
        check(w.redis(0, ("LLEN", key_of(at))) == [0], "the job is there twice")

    return redeem


@witness("a consumer group")
def consumer_group(w: World, at: Place) -> Redeem:
    key = key_of(at)
    read = ("XREADGROUP", "GROUP", "g", "c", "COUNT", 200, "STREAMS", key, ">")
    adds = [("XADD", key, n, "n", n) for n in range(1, 301)]
    create = ("XGROUP", "CREATE", key, "g", 0)
    w.redis(0, ("MULTI",), ("DEL", key), *adds, create, read, ("EXEC",))

    def redeem() -> None:
        pending, fresh = w.redis(0, ("XPENDING", key, "g"), read)
        found = pending[0], len(fresh[0][1])
        check(found == (200, 100), f"the pending and the new entries are {found}")

    return redeem


@witness("a subscriber")
def subscriber(w: World, at: Place) -> Redeem:
    link = link_of(w, at, ("SUBSCRIBE", at.tag))

    def redeem() -> None:
        w.redis(0, ("PUBLISH", at.tag, "news"))
        check(reply_of(link)[2] == b"news", "another message arrives")

    return redeem


@witness("a listener for expiry")
def listener(w: World, at: Place) -> Redeem:
    """Its keys lie in many slots."""
    setting = ("CONFIG", "SET", "notify-keyspace-events", "Ex")
    link = link_of(w, at, setting, ("SUBSCRIBE", "__keyevent@0__:expired"))
    keys = {f"{at.tag}-session{n}".encode() for n in range(40)}

    def redeem() -> None:
        w.redis(0, *(("SET", key, 1, "PX", 10) for key in keys))
        missing = set(keys)
        while missing:
            key = reply_of(link)[2]
            check(key in missing or key not in keys, f"it hears of {key} twice")
            missing.discard(key)

    return redeem


@witness("a client cache")
def client_cache(w: World, at: Place) -> Redeem:
    w.redis(0, ("SET", key_of(at), 1))
    tracking = ("CLIENT", "TRACKING", "ON")
    link = link_of(w, at, ("HELLO", 3), tracking, ("GET", key_of(at)))

    def redeem() -> None:
        w.redis(0, ("SET", key_of(at), 2))
        told = reply_of(link)
        is_right = told[0] == b"invalidate" and told[1] in (None, [key_of(at).encode()])
        check(is_right, f"it is told {told}")

    return redeem


@witness("a client in cluster mode", is_new=True)
def cluster_client(w: World, at: Place) -> Redeem:
    """It has the map of one server, and goes on with another that this names."""
    asked = at.scene.rng.choice(w.well())
    (ranges,) = w.patiently(lambda: w.links.redis(asked, 0, [("CLUSTER", "SLOTS")]))
    named = {node[1] for slots in ranges for node in slots[2:]}

    def redeem() -> None:
        others = [s for s in w.well() if s is not asked and s.port["resp"] in named]
        check(others, f"{asked.name} names only the ports {named}")
        commands = [("CLUSTER", "SLOTS"), ("SET", key_of(at), 1)]
        w.patiently(lambda: w.links.redis(others[0], 0, commands))

    return redeem


@witness("the deadline of a hash field", is_new=True)
def field_deadline(w: World, at: Place) -> Redeem:
    key, fields = key_of(at), [n for n in range(300) for _ in range(2)]
    expiry = ("HPEXPIRETIME", key, "FIELDS", 1, 1)
    *_, before = w.redis(
        0,
        ("HSET", key, *fields),
        ("HEXPIRE", key, 7200, "FIELDS", 1, 1),
        ("HEXPIRE", key, 3, "FIELDS", 1, 2),
        expiry,
    )

    def has_expired() -> None:
        soon(w.redis(0, ("HLEN", key)) == [299], "a field outlives its deadline")

    def redeem() -> None:
        check(w.redis(0, expiry) == [before], f"it has moved from {before}")
        w.patiently(has_expired)

    return redeem


@witness("WATCH")
def watch(w: World, at: Place) -> Redeem:
    keys = key_of(at, "changed"), key_of(at, "unchanged")
    w.redis(0, *(("SET", key, 1) for key in keys))
    changed, unchanged = (link_of(w, at, ("WATCH", key)) for key in keys)

    def commit(link: Redis, key: str) -> Any:
        with listening():
            link.pipeline([("MULTI",), ("INCR", key)])
            link.send("EXEC")
        return reply_of(link)

    def redeem() -> None:
        w.redis(0, ("SET", keys[0], 5))
        check(commit(changed, keys[0]) is None, "EXEC overlooks a change")
        if commit(unchanged, keys[1]) is None:
            raise Ended("nil")

    return redeem


@witness("SCAN halfway")
def scan(w: World, at: Place) -> Redeem:
    keys = {f"{at.tag}-key{n}".encode() for n in range(300)}
    w.redis(0, *(("SET", key, 1) for key in keys))
    cursor, seen = b"0", set[bytes]()

    def step() -> None:
        nonlocal cursor
        command = ("SCAN", cursor, "MATCH", f"{at.tag}-*", "COUNT", 100)
        cursor, found = w.patiently(
            lambda: w.links.redis(at.scene.anchor, 0, [command])
        )[0]
        seen.update(found)

    while not seen:
        step()

    def redeem() -> None:
        while cursor != b"0":
            step()
        check(seen == keys, f"it finds {len(seen)} of {len(keys)} keys")

    return redeem


@witness("a loaded script and function")
def script(w: World, at: Place) -> Redeem:
    name, body = at.tag.replace("-", "_"), f"return '{at.tag}'"
    library = (
        f"#!lua name={name}\nredis.register_function('{name}', function() {body} end)"
    )
    load = ("FUNCTION", "LOAD", "REPLACE", library)
    digest, _ = w.redis(0, ("SCRIPT", "LOAD", body), load)

    def redeem() -> None:
        for key in [key_of(at), *(f"{at.tag}-{n}" for n in range(8))]:
            calls = ("FCALL", name, 1, key), ("EVALSHA", digest, 1, key)
            found = w.redis(0, *calls)
            check(found == [at.tag.encode()] * 2, f"they return {found}")

    return redeem


@witness("a large collection over HTTP")
def collection(w: World, at: Place) -> Redeem:
    """It was renamed, so its members may lie in another slot."""
    key, fields = key_of(at), [n for n in range(2000) for _ in range(2)]
    w.redis(0, ("HSET", key_of(at, "new"), *fields), ("RENAME", key_of(at, "new"), key))

    def redeem() -> None:
        request = "POST /v1/tables/redis-0/procedures/redis/read?partition_key="
        body = w.http(f"{request}%7B{at.tag}%7D", f"HLEN {key}\nHGET {key} 1999").body
        check(b"2000" in body and b"1999" in body, f"it reads {body!r}")

    return redeem


@witness("a running kvsctl redis copy", is_single=True)
def running_copy(w: World, at: Place) -> Redeem:
    port, log = ports.reserve(), w.site.work / "copy.log"
    server = ("redis-server", "--bind", "127.0.0.1", "--port", port, "--save", "")
    endpoints = "KVS_ENDPOINTS=" + ",".join(server.url for server in w.well())
    words = ("env", endpoints, w.options.version.build / "bin/kvsctl", "redis", "copy")
    options = ("--db", 0, "--match", f"{at.tag}-*", "--follow", "--replace")
    at.stack.enter_context(running(w, "redis.log", *server))
    source = at.stack.enter_context(closing(w.patiently(lambda: connect(port))))
    keys = [f"{at.tag}-{n}" for n in range(50)]

    def follows(value: bytes) -> None:
        if copy.poll() is not None:
            raise Lost(f"the copy has ended: {log.read_text()[-400:]}", DELETED)
        found = w.redis(0, *(("GET", key) for key in keys))
        soon(found == [value] * len(keys), "the copy does not follow")

    source.ask([("SET", key, "before") for key in keys])
    address = f"redis://127.0.0.1:{port}"
    copy = at.stack.enter_context(running(w, log.name, *words, address, *options))
    w.patiently(lambda: follows(b"before"))

    def redeem() -> None:
        source.ask([("SET", key, "after") for key in keys])
        w.patiently(lambda: follows(b"after"))
        copy.send_signal(signal.SIGUSR1)
        w.patiently(lambda: soon(copy.poll() is not None, "the switch does not end"))
        if copy.returncode != 0:
            raise Lost(f"the switch fails: {log.read_text()[-400:]}", DELETED)

    return redeem

# SPDX-License-Identifier: MIT
"""Blocks of entries: their format, what they save, and what they cost. compare.py checks the replies of commands."""
import base64
import os
import random
import urllib.parse

from world import PATIENT, Server, check, shortly

TABLE = "/v1/tables/redis-0"
server = Server(PATIENT)
server.create("redis-0", packing="blocks")
r = server.client()


def words(numbers):
    return [b"%d" % n for n in numbers]


def items():
    return {key: value for item in server.send("GET", TABLE + "/items?limit=1000")["items"]
            for key, value in [[base64.b64decode(item[n + "_base64"]) if n not in item else item[n].encode() for n in ("key", "value")]]}


def block(prefix, pattern, entries):
    ends = [sum(map(len, entries[:i + 1])).to_bytes(2, "little") for i in range(len(entries))]
    return bytes([len(entries), len(prefix)]) + prefix + bytes([len(pattern)]) + pattern + b"".join(ends + entries)


def the_format_is_that_of_the_manual():
    """These bytes are a released format."""
    r.pipeline([["XADD", "x", f"5-{i}", "field", f"value {i:04}"] for i in range(1, 66)] + [["XTRIM", "x", "MAXLEN", 62]])
    got = items()
    name, last = got[b"x"][8:16], b"\2\x85\2\xc0"
    entries = [b"\1\x81\0\0"] + [bytes([1, 128 + i, 0, 11]) + b"value %04d" % i for i in range(2, 65)]
    check(got == {b"x": b"\1\2\x3e\5\x41\0\0\x41" + name + b"\0\0\1\x3d" + b"\0\3\4" + last + b"\1\0", b"\xffc" + name: b"x",
                  b"\xffm" + name + b"O" + last: block(b"\2\x85\2", b"\5field\x0avalue 0001", entries),
                  b"\xffm" + name + b"o\2\x85\2\xc1": b"\5field\x0avalue 0065"}, f"the items are {got}")


def a_damaged_block_is_an_error():
    r("RPUSH", "l", *range(128))
    key, value = next(item for item in items().items() if item[0][10:11] == b"O")
    for bad in (b"", value[:-1], b"\x41" + value[1:], value[:2] + b"x" + value[3:]):
        server.ask("PUT", f"{TABLE}/items/{urllib.parse.quote(key, safe='')}", bad, [("Content-Type", "application/x.kvs-part")])
        for command in (["LRANGE", "l", 0, -1], ["LPOP", "l"], ["LSET", "l", 3, "x"]):
            r.refuses("damaged", *command)


def members_share_items():
    for push in ("LPUSH", "RPUSH"):
        r.pipeline([[push, "single", "member:%08d" % i] for i in range(640)])
        r.pipeline([[push, "many", *range(100)]] * 16)
    r.pipeline([["XADD", "log", "*", "event", "click", "user", i] for i in range(640)])
    server.holds(3 * 2 + 20 + 50 + 10)
    check(15 < r("MEMORY", "USAGE", "single") / 1280 < 25, "the memory of a list")
    r.gives(b"quicklist", "OBJECT", "ENCODING", "single")


def large_members_stay_loose():
    r.pipeline([["RPUSH", "l", os.urandom(300)] for _ in range(200)])
    server.holds(2 + 200)


def changes_write_little():
    """Random members, because the journal is compressed. The head is written with each change, and a block is about 1,400 bytes."""
    for commands in ([["RPUSH", "l", os.urandom(15)] for _ in range(2000)], [["LPOP", "l"], ["RPOP", "l"]] * 300,
                     [["RPUSH", "l", "x"], ["RPOP", "l"]] * 300,
                     [["XADD", "x", "MAXLEN", 500, i, "f", os.urandom(15)] for i in range(1, 2001)],
                     [["XDEL", "x", i] for i in range(1501, 2001)]):
        before = server.metric("kvs_wal_write_bytes_total")
        r.pipeline(commands)
        each = (server.metric("kvs_wal_write_bytes_total") - before) / len(commands)
        check(each < 400, f"{commands[0][0]} writes {each} bytes")


def inserts_in_one_place_move_few_elements():
    new = [os.urandom(100) for _ in range(500)]
    for side, pivot in (("AFTER", 100), ("BEFORE", 100), ("AFTER", 198), ("BEFORE", 1)):
        r.pipeline([["DEL", "l"], ["RPUSH", "l", *range(200)]])
        before = server.metric("kvs_wal_write_bytes_total")
        r.pipeline([["LINSERT", "l", side, pivot, element] for element in new])
        size = server.metric("kvs_wal_write_bytes_total") - before
        check(size < len(new) * 3000, f"LINSERT {side} {pivot} writes {size} bytes")
        at, between = (pivot + 1, new[::-1]) if side == "AFTER" else (pivot, new)
        r.gives(words(range(at)) + between + words(range(at, 200)), "LRANGE", "l", 0, -1)


def changes_by(database, *commands):
    """Each caller has a database of its own, in which the cleaner has nothing to do so far."""
    path = f"/v1/tables/redis-{database}/changes"
    cursor = server.send("GET", path)["next"]
    r.pipeline(commands)
    return server.send("GET", f"{path}?after={cursor}")["changes"]


def trims_copy_only_small_members():
    large = [b"%d" % i * 4000 for i in range(10)]
    r.pipeline([["SELECT", 4], ["RPUSH", "l", *range(50), *large], *(["XADD", "x", "*", "f", value] for value in large * 6)])
    changes = changes_by(4, ["LTRIM", "l", -10, -1], ["XTRIM", "x", "MAXLEN", 10])
    check(changes and all(len(str(change)) < 4000 for change in changes), "large members are copied")
    r.gives(large, "LRANGE", "l", 0, -1)
    r.gives(10, "XLEN", "x")
    for database, command, low, high in ((5, "ZREMRANGEBYRANK", 5, 1094), (6, "ZREMRANGEBYSCORE", 0, 1090), (7, "ZREMRANGEBYSCORE", 9, 1099)):
        r.pipeline([["SELECT", database], ["ZADD", "z", *(word for i in range(1100) for word in (i, i))], ["EXPIRE", "z", 1000]])
        check(changes_by(database, [command, "z", low, high])[0].get("key") == "z", f"{command} deletes each member itself")
        r.gives(words([*range(low), *range(high + 1, 1100)]), "ZRANGE", "z", 0, -1)
        check(r("TTL", "z") > 0, "it keeps its deadline")
    r("SELECT", 0)


def a_new_list_goes_straight_into_blocks():
    r.pipeline([["SELECT", 8], ["SET", "first", 1]])
    for push in ("RPUSH", "LPUSH"):
        for before, size, parts in (0, 100, 2), (0, 79, 1 + 15), (0, 80, 2), (0, 128, 2), (0, 300, 5), (20, 100, 2), (20, 64, 1):
            key, elements = f"{push}-{before}-{size}", [b"member:%08d" % i for i in range(size)]
            if before:
                r(push, key, *elements[:before])
            kinds = [change["kind"] for change in changes_by(8, [push, key, *elements[before:]])]
            check(kinds == ["put"] * (2 + parts), f"{key} writes {kinds}")
            r.gives(elements if push == "RPUSH" else elements[::-1], "LRANGE", key, 0, -1)
    r("SELECT", 0)


def a_padded_block_behaves_like_any_other():
    """The elements that fill it are empty, and have the positions of later ones."""
    chance = random.Random(1)

    def some(most):
        return [b"%d" % chance.randrange(9) * chance.choice((0, 1, 9, 9)) for _ in range(chance.randint(1, most))]

    def push(elements):
        if chance.random() < 0.5:
            model[:0] = elements[::-1]
            return ["LPUSH", key, *elements], len(model)
        model.extend(elements)
        return ["RPUSH", key, *elements], len(model)

    def change():
        at, count, kind = chance.randrange(len(model)), chance.randint(1, 40), chance.randrange(7)
        if kind == 0:
            return ["LPOP", key, count], [model.pop(0) for _ in model[:count]]
        if kind == 1:
            return ["RPOP", key, count], [model.pop() for _ in model[:count]]
        if kind == 2:
            model[at] = b"set"
            return ["LSET", key, at, "set"], "OK"
        if kind == 3:
            pivot, side = model[at], chance.randrange(2)
            model.insert(model.index(pivot) + side, b"new")
            return ["LINSERT", key, ("BEFORE", "AFTER")[side], pivot, "new"], len(model)
        if kind == 4:
            gone = [i for i in reversed(range(len(model))) if not model[i]][:count]
            model[:] = [element for i, element in enumerate(model) if i not in gone]
            return ["LREM", key, -count, ""], len(gone)
        return push(some(70))

    for key in range(150):
        model = []
        steps = [push([b"first"] * 79 + some(120))]
        while model and len(steps) < 18:
            steps += [change(), (["LRANGE", key, 0, -1], model[:])]
            steps += [(["LINDEX", key, at], model[at]) for at in (-1, len(model) // 2) if model]
        for command, expected in steps:
            r.gives(expected, *command)
    server.check_keys()


def every_index_is_found():
    """With cuts at both ends, and loose entries before, between and behind the blocks."""
    expected = words(range(1000))
    r("RPUSH", "l", *expected)
    r.pipeline([["LPOP", "l", 70], ["RPOP", "l", 50], ["LREM", "l", 1, 300], ["LINSERT", "l", "AFTER", 600, "new"],
                ["LPUSH", "l", "a", "b"], ["RPUSH", "l", "c"]])
    expected = [b"b", b"a", *expected[70:300], *expected[301:601], b"new", *expected[601:950], b"c"]
    check(r.pipeline([["LINDEX", "l", i] for i in range(len(expected))]) == expected, "the elements by their indexes")
    r.gives(expected, "LRANGE", "l", 0, -1)


def removing_many_keeps_the_blocks():
    r("RPUSH", "l", *(i % 10 for i in range(6400)))
    r.gives(640, "LREM", "l", 0, 7)
    r.pipeline([["XADD", "x", i, "f", i] for i in range(1, 641)])
    r.gives(320, "XDEL", "x", *range(640, 0, -2), 2, 1000)
    server.holds(2 + 90 + 2 + 10)
    r.gives(words(i % 10 for i in range(6400) if i % 10 != 7), "LRANGE", "l", 0, -1)
    r.gives([[b"%d-0" % i, [b"f", b"%d" % i]] for i in range(1, 640, 2)], "XRANGE", "x", "-", "+")


def stored_results_can_be_changed():
    r("SADD", "s", *range(640))
    r.gives(640, "ZUNIONSTORE", "z", 1, "s")
    server.holds(2 + 640 + 2 + 20)
    r.pipeline([["ZINCRBY", "z", 1, 5], ["ZREM", "z", 300], ["ZADD", "z", 0, "new"]])
    expected = [b"new", *sorted(words(set(range(640)) - {5, 300})), b"5"]
    check(r.pipeline([["ZRANK", "z", member] for member in expected]) == list(range(640)), "the ranks")
    r.gives(expected, "ZRANGE", "z", 0, -1)
    found, cursor = [], None
    while cursor != b"0":
        cursor, page = r("ZSCAN", "z", cursor or 0, "COUNT", 7)
        found += page[::2]
    check(sorted(found) == sorted(expected), "ZSCAN finds each member once")
    check(len(set(r("ZRANDMEMBER", "z", 20)) & set(expected)) == 20, "random members")


def copies_are_independent_and_survive_a_kill():
    global r
    r.pipeline([["RPUSH", "a", *range(500)], ["LTRIM", "a", 10, -70], ["COPY", "a", "b"], ["RENAME", "b", "c"], ["LPOP", "a", 100]])
    server.kill()
    server.start(PATIENT)
    r = server.client()
    r.gives(words(range(110, 431)), "LRANGE", "a", 0, -1)
    r.gives(words(range(10, 431)), "LRANGE", "c", 0, -1)


def limits_of_tables_hold():
    for number, limits in enumerate(({"max_value_bytes": 1200}, {"max_bytes": 100_000}, {"max_bytes": 100_000, "when_full": "evict"}), 1):
        server.send("POST", "/v1/tables", {"name": f"redis-{number}", "partitions": 1, **limits}, 201)
    members = [b"member:%08d" % i for i in range(6000)]
    r("SELECT", 1)
    r.gives(300, "RPUSH", "l", *members[:300])
    r("SELECT", 2)
    replies = r.pipeline([["RPUSH", "l", member] for member in members])
    taken = [member for member, reply in zip(members, replies) if isinstance(reply, int)]
    check(4000 < len(taken) < 6000, f"a full table has {len(taken)} members")
    r.gives(1, "LREM", "l", 1, taken.pop(2000))
    check(r.pipeline([["LPOP", "l"]] * len(taken)) == taken, "it is worked off")
    r("SELECT", 3)
    for i in range(300):
        r.gives(640, "RPUSH", i, *members[:640])
        check(r("DBSIZE") > min(i, 5), "more lists are evicted than needed")
    shortly("lists are evicted", lambda: r("DBSIZE") < 10)
    lists = [r("LRANGE", key, 0, -1) for key in r("KEYS", "*")]
    check(all(one in ([], members[:640]) for one in lists), f"lists are not whole: {[len(one) for one in lists]}")
    check(len(lists) > 3, f"only {len(lists)} lists are left")


for case in (the_format_is_that_of_the_manual, a_damaged_block_is_an_error, members_share_items, large_members_stay_loose,
             changes_write_little, inserts_in_one_place_move_few_elements, trims_copy_only_small_members,
             a_new_list_goes_straight_into_blocks, a_padded_block_behaves_like_any_other, every_index_is_found,
             removing_many_keeps_the_blocks, stored_results_can_be_changed,
             copies_are_independent_and_survive_a_kill, limits_of_tables_hold):
    case()
    r("FLUSHALL")
    server.holds(0)
server.stop()

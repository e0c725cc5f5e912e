# SPDX-License-Identifier: MIT
"""An operator sees Redis commands wherever requests are shown: rates, errors, hot keys and slow requests."""
from world import PATIENT, Server, check, shortly

server = Server(PATIENT)
server.send("POST", "/v1/tables", {"name": "redis-0", "partitions": 1, "max_bytes": 10_000, "durability": "interval"}, 201)
r = server.client()
r.pipeline([["SET", "a", 1], ["GET", "b"], ["GET", "b"], ["EVAL", "return 1", 1, "c"], ["EVAL", "return 1", 0, "no key"]] * 2000)
r.pipeline([["LPUSH", "a", "the client's own mistake"]] + [["SET", "large", "x" * 20_000]] * 7)
for command in (["MULTI"], ["INCR", "a"], ["GET", "a"], ["EXEC"]):
    r(*command)
for series, count in (('kvs_command_seconds_count{kind="read"}', 4001), ('kvs_command_seconds_count{kind="write"}', 6002),
                      ("kvs_commands_failed_total", 7), ("kvs_table_operation_errors_total", 7), ("kvs_table_operations_total", 10_010)):
    shortly(f"{series} is {count}", lambda: server.metric(series) == count)

timed = {f'kvs_table_seconds_count{{table="redis-0",kind="{kind}"}}': more for kind, more in (("read", 3), ("write", 2))}
timed = {series: server.metric(series) + more for series, more in timed.items()}
r.pipeline([["GET", "b"]] * 3 + [["SET", "a", 1]] * 2)
for series, count in timed.items():
    shortly(f"{series} is {count}", lambda: server.metric(series) == count)

r("EVAL", "local start = os.clock() while os.clock() < start + 0.01 do end", 1, "slow")
seen = server.send("GET", "/v1/requests")
check({hot.get("key") for hot in seen["hot"]} - {"large", "slow"} == {"a", "b", "c", None}, f"hot keys: {seen['hot']}")
check(any(slow["method"].startswith("redis.") and "key" in slow for slow in seen["slow"]), f"slow requests: {seen['slow']}")
shortly("the server reports its rate", lambda: r("GET", "a") and server.send("GET", "/v1/nodes")["nodes"][0].get("reads_per_second"))

replies = r.pipeline([["RPUSH", "jobs", job] for job in ("a", "b", "x" * 20_000, "c")])
check(replies[:2] + replies[3:] == [1, 2, 3] and server.metric("kvs_commands_failed_total") == 8, f"in a series, only one is refused: {replies}")
r.refuses("table 'redis-0' is full", "SET", "large", "x" * 20_000)

# The metrics of requests count a pipeline once, also if several of its commands fail.
server.send("POST", "/v1/tables", {"name": "redis-1", "partitions": 1, "max_items": 1}, 201)
server.send("PUT", "/v1/tables/redis-1/items/a", "1", 201)
other = server.client()
other("SELECT", 1)


def counts(*names: str) -> list[float]:
    return [server.metric(f'kvs_table_{name}_total{{table="redis-1"}}') for name in names]


def counts_once() -> bool:
    """A pipeline whose turn ends early, because the machine is busy, takes more requests."""
    operations, failures, requests, errors = counts("operations", "operation_errors", "requests", "errors")
    other.pipeline([["GET", "a"], ["SET", "b", 1], ["SET", "c", 1]])
    shortly("each command is counted", lambda: counts("operations", "operation_errors") == [operations + 3, failures + 2])
    return counts("requests", "errors") == [requests + 1, errors + 1]


shortly("the PUT is counted", lambda: counts("operations", "requests") == [1, 1])
shortly("a pipeline is one request with one error", counts_once)

r.gives([b"appendfsync", b"everysec"], "CONFIG", "GET", "appendfsync")
r.refuses("durability", "CONFIG", "SET", "appendfsync", "always")
server.stop()

# SPDX-License-Identifier: MIT
"""Connections move to the event loop of their database, and neither they nor other clients can tell."""
import subprocess
import sys
import tempfile
import threading

from world import Push, Server, check, shortly, wire

LOOPS = 4
STREAK = 16


def fields(line):
    return dict(field.split("=", 1) for field in line.split())


def loop_of(r):
    return fields(r("CLIENT", "INFO").decode())["io-thread"]


def work(r, count=2 * STREAK):
    for _ in range(count):
        r("GET", "key")


def homes(connect):
    """The loops of databases 0 and 1."""
    crowd, found = [connect() for _ in range(3 * LOOPS)], []
    for database in (0, 1):
        for r in crowd:
            r.gives("OK", "SELECT", database)
            r.gives("OK", "SET", "key", database)

        def are_together():
            for r in crowd:
                work(r)
            return len({loop_of(r) for r in crowd}) == 1

        shortly("all connections of a database are on one loop", are_together)
        found.append(loop_of(crowd[0]))
    check(found[0] != found[1], f"tables that follow each other have different loops: {found}")
    for r in crowd:
        r.close()
    return found


def goes(r, database, home):
    r.gives("OK", "SELECT", database)
    shortly("the connection has moved", lambda: work(r) or loop_of(r) == home[database])


def a_connection_keeps_its_state(connect, home):
    r, other = connect(), connect()
    r("HELLO", 3)
    r.gives("OK", "CLIENT", "SETNAME", "traveller")
    number = r("CLIENT", "ID")
    for is_changed in (False, True):
        goes(r, 1, home)
        r.gives("OK", "SELECT", 0)
        r.gives("OK", "WATCH", "watched")
        goes(r, 0, home)
        if is_changed:
            other("INCR", "watched")
        check(r.pipeline([("MULTI",), ("GET", "key"), ("EXEC",)])[2] == (None if is_changed else [b"0"]), "WATCH has moved along")
    r.gives(number, "CLIENT", "ID")
    r.gives(b"traveller", "CLIENT", "GETNAME")
    r.send("BLPOP", "jobs", 0)
    shortly("it is blocked", lambda: other.info("blocked_clients") == "1")
    other("RPUSH", "jobs", "job")
    check(r.read() == [b"jobs", b"job"], "it is woken on its new loop")
    other.gives(1, "CLIENT", "KILL", "ID", number)
    check(r.is_closed(), "it is found on its new loop")


def listeners_stay(connect, home):
    writer = connect()
    subscriber, tracker, target = listeners = [connect() for _ in range(3)]
    for r in listeners:
        r("HELLO", 3)
        goes(r, 1, home)
    subscriber("SUBSCRIBE", "news")
    tracker.gives("OK", "CLIENT", "TRACKING", "ON")
    writer.gives("OK", "CLIENT", "TRACKING", "ON", "REDIRECT", target("CLIENT", "ID"))
    for r in listeners:
        r.gives("OK", "SELECT", 0)
        work(r)
        check(loop_of(r) == home[1], "a connection that gets messages stays")
    writer("GET", "key")
    writer("PUBLISH", "news", "text")
    writer("SET", "key", 0)
    check(subscriber.read() == Push([b"message", b"news", b"text"]), "the subscriber gets its message")
    for r in (tracker, target):
        check(r.read() == Push([b"invalidate", [b"key"]]), "the invalidation arrives")
    subscriber("UNSUBSCRIBE")
    for r in (tracker, writer):
        r.gives("OK", "CLIENT", "TRACKING", "OFF")
    for r in listeners:
        goes(r, 0, home)
        r.close()
    writer.close()


class Commuters:
    """Clients that change their database, and so their loop, as often as they can."""

    def __init__(self, connect, count):
        self.clients = [connect() for _ in range(count)]
        self.ids = [r("CLIENT", "ID") for r in self.clients]
        self.trips, self.wrong, self.is_over = 0, [], False
        self.threads = [threading.Thread(target=self.commute, args=pair, daemon=True) for pair in zip(self.clients, self.ids)]
        for thread in self.threads:
            thread.start()

    def commute(self, r, number):
        trip = 0
        while not self.is_over:
            try:
                r("SELECT", trip % 2)
                replies = [r("GET", f"{number}:{trip}:{i}") for i in range(STREAK + 1)] + [r("GET", "key")]
            except OSError:
                return
            if replies != [None] * (STREAK + 1) + [b"%d" % (trip % 2)]:
                self.wrong.append(replies)
            trip += 1
            self.trips += 1

    def end(self):
        self.is_over = True
        for thread in self.threads:
            thread.join()


def each_connection_is_listed_once(connect, _):
    r, commuters = connect(), Commuters(connect, 6)
    while commuters.trips < 120:
        listed = [int(fields(line)["id"]) for line in r("CLIENT", "LIST", "ID", *commuters.ids).decode().splitlines()]
        check(sorted(listed) == sorted(commuters.ids), f"{listed} are {commuters.ids}")
        check(all(thread.is_alive() for thread in commuters.threads), "no connection is lost")
        work(r, 3)  # nobody moves during a listing
    commuters.end()
    check(not commuters.wrong, f"replies: {commuters.wrong[:1]}")


def a_monitor_sees_commands_in_order(connect, _):
    monitor = connect()
    monitor.gives("OK", "MONITOR")
    commuters, last = Commuters(connect, 2), {}
    for _ in range(20 * STREAK):
        key = monitor.read().rsplit('"', 2)[1]
        if ":" in key:
            number, *place = map(int, key.split(":"))
            check(place > last.get(number, []), f"{key} follows {last}")
            last[number] = place
    commuters.end()
    monitor.close()


def with_tls(folder):
    subprocess.run(["bash", "-c", '. "$0/tests/lib/pki.sh" && pki_authority "$1" ca && pki_certificate "$1" server ca',
                    sys.argv[1], folder], check=True)
    server = Server(f"node.threads={LOOPS}", f"plugins.transport.resp.tls={{certificate: {folder}/server.pem, key: {folder}/server.key}}")
    context = wire.tls_context(folder + "/ca.pem")
    homes(lambda: server.client(context))
    server.stop()


def main():
    server = Server(f"node.threads={LOOPS}")
    home = homes(server.client)
    for test in (a_connection_keeps_its_state, listeners_stay, each_connection_is_listed_once, a_monitor_sees_commands_in_order):
        test(server.client, home)
    commuters = Commuters(server.client, 6)
    shortly("they are under way", lambda: commuters.trips > 12)
    server.stop()
    commuters.end()
    with tempfile.TemporaryDirectory() as folder:
        with_tls(folder)


main()

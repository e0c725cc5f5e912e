# SPDX-License-Identifier: MIT
"""Sidekiq and BullMQ move to kvs and back under load, with jobs waiting, delayed and in progress. It is not part of the gate.

    NODE_PATH=FOLDER_WITH_BULLMQ queues.py SOURCE_DIR BUILD_DIR"""
import atexit
import os
import pathlib
import signal
import subprocess

from world import WORK, Kvs, Redis, check, connect, shortly

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "queues")


def lines(name):
    path = pathlib.Path(WORK, name)
    return path.read_text(encoding="ascii").split() if path.exists() else []


def start(server, *words):
    process = subprocess.Popen(words, cwd=WORK, env={**os.environ, "REDIS_URL": f"redis://127.0.0.1:{server.port}"},
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    atexit.register(process.kill)
    return process


def workers(server):
    return start(server, "sidekiq", "-r", HERE + "/sidekiq.rb", "-c", "5", "-t", "1"), start(server, "node", HERE + "/bullmq.cjs")


def move(source, turn, *words):
    pathlib.Path(WORK, "stop").unlink(missing_ok=True)
    sidekiq, bullmq = workers(source)
    producers = start(source, "ruby", HERE + "/sidekiq.rb", turn), start(source, "node", HERE + "/bullmq.cjs", turn)
    shortly("jobs are added", lambda: {f"sidekiq-{turn}-200", f"bullmq-{turn}-200"} <= set(lines("added")))
    copy = subprocess.Popen(kvs.words("copy", *words, "--follow", "--replace"), stdin=subprocess.DEVNULL, stderr=subprocess.PIPE)
    check(b"following" in copy.stderr.readline(), "it follows")
    shortly("long jobs are in progress", lambda: {f"{q}-{turn}-5" for q in ("sidekiq", "bullmq")} <= set(lines("begun")))
    count = len(lines("added"))
    shortly("more jobs are added", lambda: len(lines("added")) > count + 1000)
    pathlib.Path(WORK, "stop").touch()
    check([p.wait() for p in producers] == [0, 0], "the producers end")
    sidekiq.terminate()  # it puts its jobs back
    bullmq.kill()  # its jobs stay active
    sidekiq.wait()
    copy.send_signal(signal.SIGUSR1)
    said = copy.communicate()[1]
    check(copy.returncode == 0, said)
    kvs.ctl("verify", redis.url)
    c = connect(source.port)
    state = {"Sidekiq waiting": c("LLEN", "queue:default"), "delayed": c("ZCARD", "schedule"), "BullMQ waiting": c("LLEN", "bull:notes:wait"),
             "delayed ": c("ZCARD", "bull:notes:delayed"), "active": c("LLEN", "bull:notes:active")}
    check(all(state.values()), f"each state must have jobs: {state}")
    print(f"moved {turn}: {state}")


kvs, redis = Kvs(), Redis()
move(redis, "in", redis.url)
move(kvs, "out", "--to", redis.url)
pathlib.Path(WORK, "hurry").touch()
workers(redis)
shortly("every job is done", lambda: set(lines("done")) >= set(lines("added")))
check(set(lines("done")) == set(lines("added")), "a job was made up")
repeated = len(lines("done")) - len(lines("added"))
check(repeated <= 10, "only jobs of a killed worker may be done twice")
print(f"{len(lines('added'))} jobs were added and done, {repeated} of them twice")
kvs.stop()

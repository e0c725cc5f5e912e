#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Makes the suite's calls with the Python client; with --asyncio, with the one for
asyncio."""

import asyncio
import ctypes
import inspect
import json
import os
import signal
import sys
import threading
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import kvs
import kvs.asyncio

IS_ASYNC = "--asyncio" in sys.argv
SOON = 0.2  # seconds until a call is interrupted, or its client is closed
READ = {"put_json": json.loads, "put_bytes": bytes.fromhex}


class Interrupted(BaseException):
    """Like KeyboardInterrupt."""


class Raised(Exception):
    """What the function of a transaction raises."""


def shown(result: Any) -> Any:
    """Converts a result to the form that the suite compares."""
    if isinstance(result, kvs.Error):
        return {
            "error": type(result).__name__,
            "code": result.code,
            "outcome": result.outcome,
            "version": result.version,
            "reason": result.reason,
            "index": result.index,
            "operation": result.operation,
            "keyed": bool(result.idempotency_key),
            "key": result.idempotency_key,
            "detail": str(result),
        }
    if isinstance(result, kvs.Item):
        if result.data is None:  # after a patch without select
            return result.version
        value = result.value
        if isinstance(value, bytes):
            return {"bytes": value.hex()}
        if "json" in result.content_type:
            text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
            return {"json": text}
        return value
    return [shown(r) for r in result] if isinstance(result, list) else result


async def finished(result: Any) -> Any:
    return await result if inspect.isawaitable(result) else result


def blocking(coroutine: Any) -> Any:
    """Returns the result of a coroutine that never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as end:
        return end.value


def in_child(work: Callable[[], Awaitable[Any]]) -> Any:
    """Returns what `work` returns in a child process. Forks like uWSGI: from C, without
    the hooks of os.fork."""
    reading, writing = os.pipe()
    child = ctypes.PyDLL(None).fork()
    if child == 0:
        try:
            with ThreadPoolExecutor(1) as pool:  # this thread has a running loop
                result = pool.submit(asyncio.run, work()).result()
            os.write(writing, json.dumps(shown(result)).encode())
        finally:
            os._exit(0)
    os.close(writing)
    os.waitpid(child, 0)
    with open(reading) as pipe:
        return json.load(pipe)


class Calls:
    """Has a method for each call that is more than a method of Table."""

    def __init__(self, question: dict[str, Any]) -> None:
        names = "token", "token_file", "ca_file", "max_answer"
        options = {name: question[name] for name in names if name in question}
        for name in ("timeout", "try_timeout"):
            if name in question:
                options[name] = question[name] / 1000
        module = kvs.asyncio if IS_ASYNC else kvs
        self.client = module.connect(question["endpoints"], **options)
        self.table = self.client.table("t")
        self.question = question

    def table_for(self, options: dict[str, Any]) -> Any:
        name = options.pop("table", "t")
        table = self.client.table(name, read=options.pop("read", None))
        return table.within(options.pop("within")) if "within" in options else table

    async def attempt(self, words: list[Any]) -> Any:
        """Returns the result of a call, or its error."""
        name, *args = words
        options = dict(args.pop()) if args and isinstance(args[-1], dict) else {}
        try:
            if name in READ:
                return await finished(self.table.put(args[0], READ[name](args[1])))
            if hasattr(self, name):
                return await getattr(self, name)(*args, **options)
            table = self.table_for(options)
            result = await finished(getattr(table, name)(*args, **options))
            if name not in ("list", "query"):
                return result
            return (
                [i.key async for i in result] if IS_ASYNC else [i.key for i in result]
            )
        except kvs.Error as e:
            return e
        except (TypeError, UnicodeError) as e:  # how Python refuses an argument
            return kvs.InvalidRequest(str(e))

    async def all(self, calls: list[Any]) -> list[Any]:
        return [await self.attempt(words) for words in calls]

    async def request(self, *args: Any) -> Any:
        return await finished(self.client.request(*args))

    async def patch(self, key: str, patch: str, **options: Any) -> Any:
        table = self.table_for(options)
        return await finished(table.patch(key, json.loads(patch), **options))

    async def increment(self, key: str, path: str, by: int, **options: Any) -> Any:
        table = self.table_for(options)
        return await finished(table.patch(key, kvs.increment(path, by), **options))

    async def pages(self, most: int, cursor: Any = None, **options: Any) -> Any:
        table = self.table_for(options)
        keys, values = [], []
        for _ in range(most):
            page = await finished(table.page(cursor=cursor, **options))
            keys.append([item.key for item in page.items])
            values += shown(page.items)
            if (cursor := page.next) is None:
                break
        return {"keys": keys, "values": values, "next": cursor}

    async def add_index(self, name: str, definition: str, **options: Any) -> bool:
        await finished(self.table.add_index(name, definition, **options))
        return True

    async def drop_index(self, name: str) -> bool:
        await finished(self.table.drop_index(name))
        return True

    async def where(self, template: str, value: Any) -> str:
        return kvs.where(template, value)

    async def slow_list(self, pause_ms: int) -> list[Any]:
        items = self.table.list()
        first = await anext(items) if IS_ASYNC else next(items)
        await asyncio.sleep(pause_ms / 1000)
        rest = [i async for i in items] if IS_ASYNC else list(items)
        return [item.key for item in (first, *rest)]

    async def create_table(self, name: str) -> bool:
        table = await finished(self.client.create_table(name, if_absent=True))
        return table["name"] == name

    async def update(self, key: str, suffix: str, **options: Any) -> Any:
        return await finished(
            self.table_for(options).update(
                key, lambda item: item.value + suffix, **options
            )
        )

    async def batch(
        self,
        *operations: Any,
        atomic: bool = False,
        whole: bool = False,
        **options: Any,
    ) -> Any:
        batch = self.table_for(options).batch(atomic=atomic)
        for kind, *operands in operations:
            more = operands.pop() if isinstance(operands[-1], dict) else {}
            if kind == "patch":
                operands[1] = json.loads(operands[1])
            getattr(batch, kind)(*operands, **more)
        try:
            return await finished(batch.run(**options))
        except kvs.BatchFailed as e:
            return e if whole else e.results

    async def atomic(self, *operations: Any, **options: Any) -> Any:
        return await self.batch(*operations, atomic=True, **options)

    def parse(self, words: list[Any]) -> tuple[str, list[Any], dict[str, Any]]:
        """Returns the name, operands and options of an operation of a transaction."""
        kind, *operands = words
        options = dict(operands.pop()) if isinstance(operands[-1], dict) else {}
        if kind == "patch":
            operands[1] = json.loads(operands[1])
        return kind, [self.table_for(options), *operands], options

    async def commit(self, *operations: Any, **options: Any) -> Any:
        transaction = self.client.operations()
        for kind, operands, more in map(self.parse, operations):
            getattr(transaction, kind)(*operands, **more)
        return await finished(transaction.commit(**options))

    async def read(self, *gets: Any) -> Any:
        return await finished(self.client.read([self.parse(get)[1] for get in gets]))

    async def ask(self, tx: Any, kind: str, first: str, second: Any = None) -> Any:
        if kind == "count":
            return await finished(tx.count(self.table, prefix=first))
        if kind == "sum":
            stats = await finished(tx.stats(self.table, prefix=first, of=second))
            return str(stats.sum)
        query = tx.query(self.table, first, eq=second, descending=True, limit=2)
        return " ".join(item.key for item in await finished(query))

    async def transaction(self, *steps: Any) -> Any:
        runs = 0

        async def work(tx: Any) -> list[Any]:
            nonlocal runs
            runs += 1
            got = []
            for words in steps:
                if words[0] == "raise":
                    raise Raised
                if words[0] == "meanwhile":
                    other = Calls(self.question)
                    await other.all(words[1:] if runs == 1 else [])
                    await finished(other.client.close())
                    continue
                if words[0] == "bypass":
                    got += await self.all(words[1:])
                    continue
                if words[0] in ("count", "sum", "last"):
                    got.append(await self.ask(tx, *words))
                    continue
                kind, operands, options = self.parse(words)
                if kind == "get":
                    got.append(await finished(tx.get(*operands, **options)))
                elif kind == "append":
                    table, key, suffix = operands
                    item = await finished(tx.get(table, key))
                    tx.put(table, key, (item.value if item else "") + suffix)
                else:
                    getattr(tx, kind)(*operands, **options)
            return got

        try:
            function = work if IS_ASYNC else lambda tx: blocking(work(tx))
            got = await finished(self.client.transaction(function))
        except Raised:
            return {"runs": runs, "raised": True}
        return {"runs": runs, "got": shown(got)}

    async def watch(self, count: int, do: Any = (), **options: Any) -> list[str]:
        watch = await finished(self.table.watch(**options))
        await self.all(do)
        changes = [
            await anext(watch) if IS_ASYNC else next(watch) for _ in range(count)
        ]
        return [f"{change.kind} {change.key}" for change in changes]

    async def lock(
        self,
        key: str,
        do: Any = (),
        until_lost: bool = False,
        fence: bool = False,
        fork: bool = False,
        **options: Any,
    ) -> list[Any]:
        async def release() -> Any:
            try:
                return await lock.__aexit__(None, None, None)
            except kvs.LockLost as e:
                return e

        async def work() -> list[Any]:
            while until_lost and lock.left:
                await asyncio.sleep(0.01)
            if fork:
                return [in_child(release)]
            return [lock.fence] if fence else await self.all(do)

        lock = self.table_for(options).lock(key, **options)
        if IS_ASYNC:
            async with lock:
                return await work()
        with lock:
            return await work()

    async def together(self, *calls: Any) -> list[Any]:
        attempts = [self.attempt(words) for words in calls]
        if IS_ASYNC:
            return await asyncio.gather(*attempts)
        with ThreadPoolExecutor(len(calls)) as pool:
            return list(pool.map(asyncio.run, attempts))

    async def many(self, count: int, words: list[Any]) -> int:
        results = await self.together(*[words] * count)
        return sum(not isinstance(result, kvs.Error) for result in results)

    async def fork(self, words: list[Any]) -> Any:
        return in_child(lambda: self.attempt(words))

    async def interrupted(self, words: list[Any]) -> Any:
        def interrupt(*_: Any) -> None:
            raise Interrupted

        try:
            if IS_ASYNC:
                return await asyncio.wait_for(self.attempt(words), SOON)
            signal.signal(signal.SIGALRM, interrupt)
            signal.setitimer(signal.ITIMER_REAL, SOON)
            return await self.attempt(words)
        except (Interrupted, TimeoutError):
            return {"code": "interrupted"}

    async def closed(self, words: list[Any]) -> Any:
        if not IS_ASYNC:
            threading.Timer(SOON, self.client.close).start()
            return await self.attempt(words)
        attempt = asyncio.create_task(self.attempt(words))
        await asyncio.sleep(SOON)
        await self.client.close()
        return await attempt


async def main() -> None:
    calls = None
    for line in sys.stdin:
        question = json.loads(line)
        if "endpoints" in question:
            if calls is not None:
                await finished(calls.client.close())
            calls = Calls(question)
        print(json.dumps(shown(await calls.all(question["calls"]))), flush=True)


asyncio.run(main())

#!/usr/bin/env python3
# SPDX-License-Identifier: MIT
"""Makes the suite's calls with the Python client; with --asyncio, with the one for asyncio."""

import asyncio
import inspect
import json
import sys
from concurrent.futures import ThreadPoolExecutor

import kvs
import kvs.asyncio


def shown(result):
    """Converts a result to the form that the suite compares."""
    if isinstance(result, kvs.BatchFailed):
        return [shown(r) for r in result.results]
    if isinstance(result, kvs.Error):
        return {
            "error": type(result).__name__,
            "code": result.code,
            "outcome": result.outcome,
            "version": result.version,
            "keyed": bool(result.idempotency_key),
            "detail": str(result),
        }
    if isinstance(result, kvs.Item):
        value = result.value
        if isinstance(value, bytes):
            return {"bytes": value.hex()}
        if "json" in result.content_type:
            return {
                "json": json.dumps(value, ensure_ascii=False, separators=(",", ":"))
            }
        return value
    return [shown(r) for r in result] if isinstance(result, list) else result


READ = {"put_json": json.loads, "put_bytes": bytes.fromhex}


async def watch(client, table, count, do=(), **options):
    """Returns the next `count` changes, after making the calls in `do`."""
    changes = table.watch(**options)
    is_async = inspect.isawaitable(changes)
    changes = await changes if is_async else changes
    for words in do:
        await call(client, *words)
    return [
        f"{c.kind} {c.key}"
        for c in [
            await changes.__anext__() if is_async else next(changes)
            for _ in range(count)
        ]
    ]


async def lock(client, table, key, do=(), until_lost=False, **options):
    """Returns the results of the calls in `do`, made while holding the lock."""

    async def work(held):
        while until_lost and held.left:
            await asyncio.sleep(0.01)
        return await answer(client, {"calls": do})

    if isinstance(client, kvs.Client):
        with table.lock(key, **options) as held:
            return await work(held)
    async with table.lock(key, **options) as held:
        return await work(held)


async def call(client, name, *args):
    """Makes a call; awaits the result if necessary."""
    options = args[-1] if args and isinstance(args[-1], dict) else {}
    args = args[: len(args) - bool(options)]
    if name == "together":
        if isinstance(client, kvs.Client):
            with ThreadPoolExecutor() as pool:
                return list(
                    pool.map(lambda words: asyncio.run(attempt(client, words)), args)
                )
        return await asyncio.gather(*(attempt(client, words) for words in args))
    if name in ("watch", "lock"):
        work = watch if name == "watch" else lock
        return await work(client, client.table("t"), *args, **options)
    if name == "request":
        result = client.request(*args)
    else:
        table = client.table(options.pop("table", "t"))
        if name in READ:
            args, name = (args[0], READ[name](args[1])), "put"
        if name in ("batch", "atomic"):
            batch = table.batch(atomic=name == "atomic")
            for kind, *operands in args:
                more = operands.pop() if isinstance(operands[-1], dict) else {}
                getattr(batch, kind)(*operands, **more)
            result = batch.run(**options)
        else:
            result = getattr(table, name)(*args, **options)
    if inspect.isawaitable(result):
        return await result
    if name in ("list", "query"):
        return (
            [i.key async for i in result]
            if hasattr(result, "__aiter__")
            else [i.key for i in result]
        )
    return result


def connect(module, question):
    options = {
        name: question[name] for name in ("token", "max_answer") if name in question
    }
    if "try_timeout" in question:
        options["try_timeout"] = question["try_timeout"] / 1000
    return module.connect(
        question["endpoints"], timeout=question["timeout"] / 1000, **options
    )


async def attempt(client, words):
    """Returns the result of a call, or its error."""
    try:
        return await call(client, *words)
    except kvs.Error as e:
        return e


async def answer(client, question):
    return [shown(await attempt(client, words)) for words in question["calls"]]


async def main():
    module = kvs.asyncio if "--asyncio" in sys.argv else kvs
    client = None
    for line in sys.stdin:
        question = json.loads(line)
        if "endpoints" in question:
            client = connect(module, question)
        print(json.dumps(await answer(client, question)), flush=True)


asyncio.run(main())

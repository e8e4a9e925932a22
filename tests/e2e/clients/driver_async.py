"""Drive the Python AsyncClient for case_clients.py, which describes the protocol."""
from __future__ import annotations

import asyncio
import signal
import sys
from contextlib import AbstractAsyncContextManager

import holdfast
from driver import CONFIG, JOB, OPTIONS, report, report_error, report_held, report_info, report_json, report_state


async def open_stdin() -> asyncio.StreamReader:
    reader = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(reader), sys.stdin)
    return reader


async def report_loss(lost: asyncio.Event) -> None:
    await lost.wait()
    report("lost")


async def close_at_eof(watch: holdfast.AsyncWatch) -> None:
    await (await open_stdin()).read()
    await watch.aclose()


async def serve(lock: holdfast.AsyncLock | holdfast.AsyncLockSet) -> None:
    """Work until the end of the input, as the other drivers do, also if a loss cancels the block."""
    work = asyncio.create_task(execute_commands(lock))
    try:
        await asyncio.shield(work)
    except asyncio.CancelledError:
        if lock.lost.is_set():
            await work
        raise


async def execute_commands(lock: holdfast.AsyncLock | holdfast.AsyncLockSet) -> None:
    report_held(lock)
    reporter = asyncio.create_task(report_loss(lock.lost))
    async for line in await open_stdin():
        command, _, argument = line.decode().rstrip("\n").partition(" ")
        try:
            if command == "detach":
                await lock.detach(ttl=float(argument) if argument else None)
                report("detached")
            else:
                await lock.set_note(argument)
                report("noted")
        except (holdfast.Error, ValueError) as error:
            report_error(error)
    reporter.cancel()
    if JOB.get("fail"):
        raise holdfast.LockBusy("the work failed")


async def hold(acquisition: AbstractAsyncContextManager[holdfast.AsyncLock | holdfast.AsyncLockSet]) -> None:
    async with acquisition as lock:
        await serve(lock)
    report("released")


async def contend(client: holdfast.AsyncClient, wait: float) -> None:
    try:
        await (await client.lock(JOB["name"], wait=wait, **OPTIONS)).release()
        report("released")
    except holdfast.Error as error:
        report_error(error)


async def run_job() -> None:
    client, operation = holdfast.AsyncClient(**CONFIG), JOB.get("op")
    if operation in ("get", "details"):
        report_info(await client.get(JOB["name"]))
    elif operation == "keys":
        report_json("keys", [holdfast.key(text) for text in JOB["names"]])
    elif operation == "lock":
        lock = await client.lock(JOB["name"], **OPTIONS)
        await serve(lock)
        await lock.release(failed=JOB.get("failed", False))
        report("released")
    elif operation == "watch":
        async with client.watch(JOB["name"], prefix=JOB.get("prefix", False)) as watch:
            closer = asyncio.create_task(close_at_eof(watch))
            async for state in watch:
                report_state(state)
            await closer
        report("closed")
    elif "guard" in JOB:
        guard = await client.lock(JOB["guard"], ttl=JOB["ttl"])
        contenders = [asyncio.create_task(contend(client, wait)) for wait in JOB["waits"]]
        await hold(guard)
        for contender in contenders:
            contender.cancel()
    elif operation == "contend":
        await asyncio.gather(*(contend(client, wait) for wait in JOB["waits"]))
        await (await open_stdin()).read()
    elif operation == "cycles":
        for _ in range(JOB["count"]):
            await (await client.lock(JOB["name"], **OPTIONS)).release()
            await client.get(JOB["name"])
        report("released")
    elif operation == "run_once":
        ran = await client.run_once(JOB["name"], serve, **OPTIONS)
        report("released" if ran else "skipped")
    elif operation == "adopt":
        await hold(client.adopt(JOB["name"], JOB.get("owner"), JOB.get("fence"), ttl=JOB["ttl"]))
    elif operation == "lock_any":
        await hold(client.lock_any(JOB["names"], count=JOB.get("count"), **OPTIONS))
    elif operation == "lock_all":
        await hold(client.lock_all(JOB["names"], **OPTIONS))
    else:
        await hold(client.lock(JOB["name"], **OPTIONS))


async def main() -> None:
    job = asyncio.create_task(run_job())
    asyncio.get_running_loop().add_signal_handler(signal.SIGINT, job.cancel)
    try:
        await job
    except asyncio.CancelledError:
        report("error aborted")
    except (holdfast.Error, ValueError) as error:
        report_error(error)


if __name__ == "__main__":
    asyncio.run(main())

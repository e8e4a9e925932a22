"""Drive the Python AsyncClient for case_clients.py, which describes the protocol."""
from __future__ import annotations

import asyncio
import signal
import sys

import holdfast
from driver import CONFIG, JOB, OPTIONS, report, report_error, report_json, report_state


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


async def hold(lock: holdfast.AsyncLock | holdfast.AsyncLockSet, *tokens: int) -> None:
    report(f"held {','.join(map(str, tokens))} {lock.owner}")
    reporter = asyncio.create_task(report_loss(lock.lost))
    async for line in await open_stdin():
        try:
            await lock.set_note(line.decode().rstrip("\n").partition(" ")[2])
            report("noted")
        except holdfast.Error as error:
            report_error(error)
    reporter.cancel()


async def contend(client: holdfast.AsyncClient, wait: float) -> None:
    try:
        await (await client.lock(JOB["name"], wait=wait, **OPTIONS)).release()
        report("released")
    except holdfast.Error as error:
        report_error(error)


async def run_job() -> None:
    client, operation = holdfast.AsyncClient(**CONFIG), JOB.get("op")
    if operation == "get":
        report_json("info", await client.get(JOB["name"]))
    elif operation == "watch":
        async with client.watch(JOB["name"], prefix=JOB.get("prefix", False)) as watch:
            closer = asyncio.create_task(close_at_eof(watch))
            async for state in watch:
                report_state(state)
            await closer
        report("closed")
    elif operation == "contend":
        await asyncio.gather(*(contend(client, wait) for wait in JOB["waits"]))
        await (await open_stdin()).read()
    elif operation == "lock_all":
        async with client.lock_all(JOB["names"], **OPTIONS) as locks:
            await hold(locks, *locks.tokens.values())
        report("released")
    else:
        async with client.lock(JOB["name"], **OPTIONS) as lock:
            await hold(lock, lock.token)
        report("released")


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

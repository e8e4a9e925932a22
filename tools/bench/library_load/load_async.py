"""The asyncio loads of tools/bench/libraries.py.  libraries_bench/measure.py describes the input and output."""
import asyncio
import math
import os
import sys
import time

import holdfast

NAME = f"bench/{os.getpid()}"
SLOTS = 10


async def library(client: holdfast.AsyncClient, amount: float) -> int:
    cycles, end = 0, time.monotonic() + amount
    while cycles == 0 or time.monotonic() < end:
        await (await client.lock(NAME)).release()
        cycles += 1
    return cycles


async def waiters(client: holdfast.AsyncClient, amount: float) -> int:
    async def task() -> None:
        lock = await client.lock(NAME, limit=SLOTS, wait=math.inf)
        await asyncio.sleep(0.001)
        await lock.release()

    other = await client.lock(f"{NAME}-other", ttl=3)
    await asyncio.gather(*(task() for _ in range(int(amount))))
    await other.release()  # Raises LockLost if the tasks have starved its renewals.
    return int(amount)


async def main() -> None:
    run = {"library": library, "waiters": waiters}[sys.argv[1]]
    client = holdfast.AsyncClient(sys.argv[2], ca_file=os.environ["CA_FILE"])
    while line := await asyncio.to_thread(sys.stdin.readline):
        start, cpu = time.monotonic(), time.process_time()
        cycles = await run(client, float(line))
        print(cycles, time.monotonic() - start, time.process_time() - cpu, flush=True)


if __name__ == "__main__":
    asyncio.run(main())

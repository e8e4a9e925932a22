"""The asyncio loads of tools/bench/libraries.py.  libraries_bench/worker.py describes the input and output."""
import asyncio
import math
import os
import sys
import time

import holdfast
from contention import CONTENDERS, FIRST_HOLDS_S, Holds

NAME = f"bench/{os.getpid()}"
SLOTS = 10


async def cycles(client: holdfast.AsyncClient, amount: float) -> list[float]:
    count, start = 0, time.monotonic()
    while count == 0 or time.monotonic() - start < amount:
        await (await client.lock(NAME)).release()
        count += 1
    return [count, time.monotonic() - start]


async def handoffs(client: holdfast.AsyncClient, amount: float) -> list[float]:
    holds = Holds()

    async def contend(contender: int) -> None:
        while len(holds) < amount:
            lock = await client.lock(NAME, wait=math.inf)
            start = time.monotonic()
            if len(holds) < CONTENDERS:
                await asyncio.sleep(FIRST_HOLDS_S)
            holds.add(contender, start)
            await lock.release()

    await asyncio.gather(*map(contend, range(CONTENDERS)))
    return holds.numbers()


async def waiters(client: holdfast.AsyncClient, amount: float) -> list[float]:
    async def task() -> None:
        lock = await client.lock(NAME, limit=SLOTS, wait=math.inf)
        await asyncio.sleep(0.001)
        await lock.release()

    start = time.monotonic()
    other = await client.lock(f"{NAME}-other", ttl=3)
    await asyncio.gather(*(task() for _ in range(int(amount))))
    await other.release()  # Raises LockLost if the tasks have starved its renewals.
    return [amount, time.monotonic() - start]


async def main() -> None:
    workloads = {"cycles": cycles, "handoffs": handoffs, "waiters": waiters}
    client = holdfast.AsyncClient(sys.argv[2], ca_file=os.environ["CA_FILE"])
    while line := await asyncio.to_thread(sys.stdin.readline):
        workload, amount = line.split()
        print(*await workloads[workload](client, float(amount)), flush=True)


if __name__ == "__main__":
    asyncio.run(main())

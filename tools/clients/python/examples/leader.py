"""Leader election: python3 leader.py ADDRESS, with the gateways in HOLDFAST_URL."""
import asyncio
import contextlib
import math
import signal
import sys

import holdfast

NAME = "service/leader"


async def follow(client: holdfast.AsyncClient) -> None:
    previous = None
    async for state in client.watch(NAME):
        lock = state.locks.get(NAME)
        leader = "unknown" if not state.current else lock.note if lock and lock.note else "none"
        if leader != previous:
            print("leader", leader, flush=True)
        previous = leader


async def campaign(client: holdfast.AsyncClient, address: str) -> None:
    while True:
        try:
            async with client.lock(NAME, ttl=10, wait=math.inf) as lock:
                await lock.set_note(address)
                print("leading", lock.token, flush=True)
                await lock.lost.wait()  # Serve requests here, and pass lock.token to the storage.
                print("lost", flush=True)
        except (holdfast.LockLost, holdfast.Unavailable):
            continue


async def main() -> None:
    client = holdfast.AsyncClient()
    tasks = asyncio.gather(follow(client), campaign(client, sys.argv[1]))
    for number in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(number, tasks.cancel)  # Cancellation releases the lock.
    with contextlib.suppress(asyncio.CancelledError):
        await tasks


asyncio.run(main())

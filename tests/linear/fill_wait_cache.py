#!/usr/bin/python3
"""Lock new names through a wait directory until the mount's cache of such names is full.

    fill_wait_cache.py MOUNT DIRECTORY

At the soak test's rate, this cache would grow for half an hour and look like a leak.  A full cache replaces its oldest
name and keeps its size, so filling it first hides no leak."""
import os
import sys
from concurrent.futures import ThreadPoolExecutor

from team_calls import MountCalls, outcome_of

N_NAMES = 4096  # NODES_CACHED in fs/wait/nodes.c.
N_THREADS = 64  # Concurrent requests share their syncs, so the disk's latency matters little.


def main() -> None:
    calls = MountCalls(sys.argv[1], sys.argv[2], program="")
    with ThreadPoolExecutor(N_THREADS) as pool:
        # A call that times out also leaves its name in the cache, so the outcomes do not matter.
        list(pool.map(lambda number: outcome_of(calls.wait_directory, f"fill-{os.getpid()}-{number}"), range(N_NAMES)))


if __name__ == "__main__":
    main()

#!/usr/bin/python3
"""Lock new names until a mount's bounded caches are full: wait names, released leases and lost leases.

    fill_caches.py MOUNT DIRECTORY

At the soak test's rate, these caches would grow for hours and look like a leak.  A full cache replaces its oldest
entry and keeps its size, so filling it first hides no leak."""
import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

from team_calls import OK, Call, MountCalls, outcome_of

N_ENTRIES = 4096  # NODES_CACHED in fs/calls/wait/nodes.c, and LEASES_ENDED_MAX in fs/state/lease/lease_table.h.
N_THREADS = 64  # Concurrent requests share their syncs, so the disk's latency matters little.


def run_batch(call: Call) -> int:
    """Make concurrent calls in a child, because a loss kills a holder.  Return the number that succeeded."""
    reader, writer = os.pipe()

    def call_and_report(number: int) -> None:
        # The child reports each success at once, since it can be killed before its other calls return.
        if outcome_of(call, f"fill-{os.getpid()}-{number}") == OK:
            os.write(writer, b".")

    pid = os.fork()
    if pid == 0:
        os.setsid()
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        with ThreadPoolExecutor(N_THREADS) as pool:
            list(pool.map(call_and_report, range(N_THREADS)))
        os._exit(0)
    os.close(writer)
    os.waitpid(pid, 0)
    with open(reader, "rb") as successes:
        return len(successes.read())


def main() -> None:
    calls = MountCalls(sys.argv[1], sys.argv[2], program="")
    for call in (calls.wait_directory, calls.renewed_lease, calls.abandoned_lease):
        n_entries = 0
        while n_entries < N_ENTRIES:
            n_entries += run_batch(call)


if __name__ == "__main__":
    main()

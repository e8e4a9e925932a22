#!/usr/bin/python3
"""Compare the mount performance of several builds, alternating between them on one node.

    tools/bench/versions.py BUILDDIR BUILDDIR... [--seconds N] [--dir DIR] [--options LIST] [--own-nodes]

Prints a Markdown table: the median time of a lock cycle, the difference from the first build (median over
consecutive pairs), and the daemon's CPU time per cycle.  The node runs the last build, unless --own-nodes gives
each mount a node of its own build.  DIR holds the node's data: the disk to measure (default: the current
directory), or /dev/shm.  Needs root (mounts).
"""
import argparse
import fcntl
import os
import shutil
import statistics
import sys
import tempfile
import time
import types
from collections.abc import Callable
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "..", "tests", "e2e", "lib"))
import cluster as lib  # type: ignore[import]  # noqa: E402

Mount = Any  # Defined in cluster.py.

CYCLES = 10  # Cycles per turn on one mount.
WARM_UP = 20  # Unmeasured turns.


def flock(mount: Mount) -> Callable[[], None]:
    """flock() of an open file, and its unlock."""
    file = open(mount.path("flock"), "w")  # Closed with the cycle.

    def cycle() -> None:
        fcntl.flock(file, fcntl.LOCK_EX)
        fcntl.flock(file, fcntl.LOCK_UN)
    return cycle


def excl(mount: Mount) -> Callable[[], None]:
    """`open(O_EXCL)`, `close()`, `unlink()`"""
    path = mount.path("excl")

    def cycle() -> None:
        os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o644))
        os.unlink(path)
    return cycle


def cpu_ns(mount: Mount) -> int:
    """Return the CPU time of the daemon, which is the supervisor's child in builds that have one."""
    pid = mount.daemon() or mount.process.pid
    total = 0
    for task in os.listdir(f"/proc/{pid}/task"):
        with open(f"/proc/{pid}/task/{task}/schedstat") as f:
            total += int(f.read().split()[0])
    return total


class Side:
    def __init__(self, mount: Mount, make: Callable[[Mount], Callable[[], None]]) -> None:
        self.mount = mount
        self.cycle = make(mount)
        self.took: list[float] = []  # Nanoseconds of a cycle, one for each turn.
        self.cpu = 0

    def turn(self) -> None:
        cycle = self.cycle
        began = time.perf_counter_ns()
        for _ in range(CYCLES):
            cycle()
        self.took.append((time.perf_counter_ns() - began) / CYCLES)


def measure(mounts: list[Mount], make: Callable[[Mount], Callable[[], None]], seconds: float) -> list[Side]:
    sides = [Side(m, make) for m in mounts]
    for _ in range(WARM_UP):
        for side in sides:
            side.turn()
    for side in sides:
        side.took.clear()
        side.cpu = -cpu_ns(side.mount)
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for side in sides:
            side.turn()
        sides.reverse()  # ABBA order cancels out drift.
    for side in sides:
        side.cpu += cpu_ns(side.mount)
    return sorted(sides, key=lambda side: mounts.index(side.mount))


def report(what: str, builds: list[str], sides: list[Side]) -> None:
    for build, side in zip(builds, sides):
        more = statistics.median(x - y for x, y in zip(side.took, sides[0].took))
        median = statistics.median(side.took)
        percent = 100 * more / statistics.median(sides[0].took)
        print(f"| {what} | `{build}` | {len(side.took) * CYCLES} | {median / 1000:.1f} | {more / 1000:+.1f} |"
              f" {percent:+.1f} | {side.cpu / len(side.took) / CYCLES / 1000:.1f} |", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("builds", nargs="+", metavar="BUILDDIR")
    parser.add_argument("--seconds", type=float, default=20, help="for each row")
    parser.add_argument("--dir", default=".")
    parser.add_argument("--options", help="of the mounts")
    parser.add_argument("--own-nodes", action="store_true", help="compare the nodes of the builds, too")
    options = parser.parse_args()
    directory = tempfile.mkdtemp(prefix="holdfast-versions-", dir=os.path.abspath(options.dir))
    tests = [lib.Test(build, tempfile.mkdtemp(dir=directory), []) for build in options.builds]
    status = 0
    try:
        nodes = [list(t.cluster(1).start().nodes.values()) for t in (tests if options.own_nodes else tests[-1:])]
        mounts = [lib.Mount(types.SimpleNamespace(test=t), str(i), nodes[i % len(nodes)], options.options)
                  for i, t in enumerate(tests)]
        print("| cycle | build | n | us | more | % | the daemon's CPU, us |\n|---|---|--:|--:|--:|--:|--:|")
        for what, make in (("`flock`, unlock", flock), ("`O_EXCL`, `unlink`", excl)):
            report(what, options.builds, measure(mounts, make, options.seconds))
    finally:
        for t in tests:
            for sentence in t.finish():
                print(f"# {sentence}")
                status = 1
        if not lib.mounts_below(directory):
            shutil.rmtree(directory, ignore_errors=True)
    return status


if __name__ == "__main__":
    sys.exit(main())

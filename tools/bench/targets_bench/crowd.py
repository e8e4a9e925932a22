"""Measure the CPU time of a mount's daemon for each call, on an idle and on a crowded host, for targets.py."""
import argparse
import contextlib
import fcntl
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import harness

ROWS = {"cpu-acquire": "open and `flock`", "cpu-renew": "renewal of a lease", "cpu-write": "write to an unlocked file",
        "cpu-release": "unlock and close", "cpu-loss": "loss of a lock",
        "cpu-lease": "`O_EXCL` and `unlink` in the holders' directory"}
CALLS = 30  # In each sample.
HOLDERS = 1000
CROWD = """
import fcntl, os, resource, sys, threading
resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
threading.stack_size(65536)
fcntl.flock(os.open("lost", os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
for i in range(10000):
    os.open(f"open-{i}", os.O_CREAT | os.O_RDWR)
    threading.Thread(target=threading.Event().wait, daemon=True).start()
print(flush=True)
sys.stdin.read()
"""


class Host:
    def __init__(self, cluster: Any, name: str, options: argparse.Namespace) -> None:
        self.cluster = cluster
        self.name = name
        self.mount = cluster.mount(name, options=f"ttl=10m,timeout=60s,{options.options}".rstrip(","))
        self.samples: dict[str, list[float]] = {row: [] for row in ROWS}
        os.makedirs(self.mount.path("jobs"), exist_ok=True)

    def open(self, name: object, flags: int = 0) -> int:
        return os.open(self.mount.path(f"{self.name}-{name}"), os.O_CREAT | os.O_RDWR | flags)

    def measure(self, row: str, call: Callable[[int], object]) -> None:
        counter = Path(f"/proc/{self.mount.daemon()}/schedstat")
        before = int(counter.read_text("ascii").split()[0])
        for i in range(CALLS):
            call(i)
        time.sleep(0.02)  # The daemon handles a close or a loss after the call has returned.
        self.samples[row].append((int(counter.read_text("ascii").split()[0]) - before) / CALLS / 1000)

    def sample(self) -> None:
        held: list[int] = []

        def acquire(i: int) -> None:
            held.append(self.open(i))
            fcntl.flock(held[-1], fcntl.LOCK_EX)

        def release(_: int) -> None:
            fcntl.flock(held[-1], fcntl.LOCK_UN)
            os.close(held.pop())

        def cycle(_: int) -> None:
            os.close(os.open(self.mount.path("jobs/lease"), os.O_CREAT | os.O_EXCL))
            os.unlink(self.mount.path("jobs/lease"))

        self.measure("cpu-lease", cycle)
        lease, file = self.open("lease", os.O_EXCL), self.open("file")
        self.measure("cpu-renew", lambda _: os.write(lease, b"renew\n"))
        self.measure("cpu-write", lambda _: os.pwrite(file, b"x", 0))
        self.measure("cpu-acquire", acquire)
        self.measure("cpu-release", release)
        for i in range(CALLS):
            acquire(i)
        tokens = [str(self.mount.token(f"{self.name}-{i}")) for i in range(CALLS)]
        self.measure("cpu-loss", lambda i: self.cluster.cli("break", f"{self.name}-{i}", "--token", tokens[i]))
        for fd in (*held, lease, file):
            os.close(fd)
        os.unlink(self.mount.path(f"{self.name}-lease"))


@contextlib.contextmanager
def crowd(host: Host) -> Iterator[None]:
    commands = [["flock", "-F", f"jobs/held-{i}", "sh", "-c", "echo; exec sleep 3600"] for i in range(HOLDERS)]
    with contextlib.ExitStack() as stack:
        idle, unused = os.pipe()
        stack.callback(os.close, idle)
        stack.callback(os.close, unused)
        for argv in (*commands, [sys.executable, "-c", CROWD]):
            process = stack.enter_context(
                subprocess.Popen(argv, cwd=host.mount.dir, stdin=idle, stdout=subprocess.PIPE))
            stack.callback(process.kill)
            if process.stdout is None or not process.stdout.readline():
                raise ValueError(f"cannot crowd the host: {argv[0]} has failed")
            process.stdout.close()
        host.cluster.cli("break", "lost", "--token", str(host.mount.token("lost")))
        yield


def sample_in_turn(hosts: list[Host], rounds: int) -> None:
    for i in range(rounds):
        for host in hosts[::-1] if i % 2 else hosts:  # ABBA order cancels out drift.
            host.sample()


def cell(row: str, *hosts: Host) -> str:
    idle, crowded = (statistics.median(host.samples[row]) for host in hosts)
    return f"{idle:.0f} / {crowded:.0f} ({crowded / idle:.2f})"


def compare(options: argparse.Namespace) -> list[str]:
    """Print the table, and return any errors."""
    problems: list[str] = []
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(harness.workspace(build, options.dir, problems)).cluster(3).start()
                    for build in (options.baseline, options.build)]
        idle, crowded = ([Host(cluster, name, options) for cluster in clusters] for name in ("idle", "crowded"))
        sample_in_turn(idle, options.rounds)
        for host in crowded:
            stack.enter_context(crowd(host))
        sample_in_turn(crowded, options.rounds)
    print("\n| daemon CPU per call, us: idle / crowded host (ratio) | baseline | build |\n|---|--:|--:|")
    for row, title in ROWS.items():
        if row in options.rows:
            print(f"| {title} | {' | '.join(cell(row, *hosts) for hosts in zip(idle, crowded))} |", flush=True)
    return problems

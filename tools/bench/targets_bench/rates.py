"""Measure the throughput of several builds in alternation, for targets.py."""
import argparse
import contextlib
import json
import os
import statistics
import subprocess
from typing import Any, NamedTuple, Optional

import harness
import slow_network


class Row(NamedTuple):
    title: str
    service: str  # Service name in peers-load.
    mode: str
    clients: int
    directories: int = 0  # 0: the root of the mount.
    default: bool = True


ROWS = {
    "excl-1": Row("`O_EXCL`, 1 client", "excl", "cycle", 1),
    "excl-64": Row("`O_EXCL`, 64 clients, one directory", "excl", "cycle", 64),
    "reopen-1": Row("open, `flock`, close, 1 client", "reopen", "cycle", 1),
    "reopen-64": Row("open, `flock`, close, 64 clients", "reopen", "cycle", 64),
    "flock-1": Row("`flock` on an open file, 1 client", "flock", "cycle", 1, default=False),
    "flock-64": Row("`flock` on an open file, 64 clients", "flock", "cycle", 64),
    "report-64": Row("open, read, close of a held lock, 64 clients", "flock", "read", 64),
    "excl-subdir": Row("`O_EXCL`, 64 clients, one subdirectory", "excl", "cycle", 64, directories=1, default=False),
    "excl-dirs": Row("`O_EXCL`, 64 clients, 64 directories", "excl", "cycle", 64, directories=64),
    "native-1": Row("native cycles, 1 client", "native", "cycle", 1, default=False),
    "native-64": Row("native cycles, 64 clients", "native", "cycle", 64),
    "read-1": Row("native reads, 1 client", "native", "read", 1, default=False),
    "read-64": Row("native reads, 64 clients", "native", "read", 64),
    "mix-32": Row("`holdfast-bench --clients 32 mix`", "native", "mix", 32),
}

Samples = list[Optional[float]]  # Operations per second in each round; None if the measurement failed.


class Installation:
    """Three nodes and one mount of a build."""

    def __init__(self, t: Any, options: argparse.Namespace) -> None:
        self.build = t.build
        self.options = options
        self.cluster = t.cluster(3).start()
        self.mount = self.cluster.mount("m", options=f"ttl=60s,timeout=20s,{options.options}".rstrip(","))

    def mix_rate(self, row: Row) -> float:
        nodes = ",".join(node.client_address for node in harness.leader_first(self.cluster))
        argv = [os.path.join(self.build, "tools", "holdfast-bench"), "--cluster", nodes, "--clients", str(row.clients),
                "--seconds", str(self.options.seconds), "--no-baseline", "--json", "mix"]
        lines = subprocess.check_output(argv, timeout=self.options.seconds + 60).splitlines()
        return float(json.loads(lines[-1])["per_second"])

    def rate(self, row: Row) -> float:
        if row.mode == "mix":
            return self.mix_rate(row)
        if row.service == "native":  # The client library is part of the build under test.
            build, targets = self.build, [node.client_address for node in harness.leader_first(self.cluster)]
        else:
            build, targets = self.options.build, [self.mount.path(f"d{i}") for i in range(row.directories)]
            for directory in targets:
                os.makedirs(directory, exist_ok=True)
        argv = [harness.load_program(build), "--clients", str(row.clients), "--seconds", str(self.options.seconds),
                row.service, row.mode, *(targets or [self.mount.dir])]
        return float(harness.run_load(argv, row.mode, self.options.seconds)[harness.RATES[row.mode]])


def sample(installations: list[Installation], row: Row, rounds: int, problems: list[str]) -> list[Samples]:
    samples: list[Samples] = [[] for _ in installations]
    order = list(zip(installations, samples))
    for _ in range(rounds):
        for installation, rates in order:
            try:
                rates.append(installation.rate(row))
            except harness.FAILURES as e:
                rates.append(None)
                problems.append(f"{installation.build}: {row.title}: {e}")
        order.reverse()  # ABBA order cancels out drift.
    return samples


def summary(values: Samples, digits: int) -> str:
    """Format the median and the range."""
    known = [value for value in values if value is not None]
    if len(known) < len(values):
        return "failed"
    return f"{statistics.median(known):.{digits}f} ({min(known):.{digits}f} to {max(known):.{digits}f})"


def compare(network: str, directory: str, options: argparse.Namespace) -> list[str]:
    """Print the table for the caller's network, with the nodes' data in `directory`.  Return any errors."""
    problems: list[str] = []
    print(f"\n{network}: {slow_network.probe(directory)}\n\n"
          "| per second: median (range) | baseline | build | ratio |\n|---|--:|--:|--:|", flush=True)
    with contextlib.ExitStack() as stack:
        installations = [Installation(stack.enter_context(harness.workspace(build, directory, problems)), options)
                         for build in (options.baseline, options.build)]
        for row in (ROWS[name] for name in options.rows if name in ROWS):
            old, new = sample(installations, row, options.rounds, problems)
            ratios = [b / a if a and b else None for a, b in zip(old, new)]
            print(f"| {row.title} | {summary(old, 0)} | {summary(new, 0)} | {summary(ratios, 2)} |", flush=True)
    return problems

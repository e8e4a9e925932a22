"""Start, measure and stop one lock service, for tools/bench/peers."""
import argparse
import json
import os
import signal
import subprocess
import time
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple, Optional

import harness
import peers_services as services
import silent_failure
import slow_network
from peers_bench.limits import CLIENTS, FLEET_MOUNTS
from peers_bench.table import CYCLES_ONLY, FAILOVER, Figures, short_seconds, expected_figures

import cluster as lib  # type: ignore[import]  # harness sets the import path.

WAITING, GAP_CLIENTS = 16, 9
NOBODY = 65534
SETTLE_S = 0.5  # Delay before measuring an idle service.
GAP_TIMEOUT_MS = 300  # After this timeout a client tries the next server.
GAP_LIMIT_S = 40  # The failover measurement fails if grants do not resume in this time.


class Side(NamedTuple):
    """A row of the table."""
    key: str
    load: str  # Service name in peers-load.
    start: Callable[[Any, str, services.Endings], services.Running]
    version: Callable[[], Optional[str]]  # Returns None if not installed.
    in_memory: bool = False  # Keep node data in memory.
    warmup_s: int = 1
    load_options: tuple[str, ...] = ()


def of_build() -> str:
    return ""


SIDES = [
    Side("holdfast-wait", "wait", services.holdfast, of_build, load_options=("--threads-of", str(NOBODY))),
    Side("holdfast-reopen", "reopen", services.holdfast, of_build),
    Side("holdfast-excl", "excl", services.holdfast, of_build),
    Side("holdfast-excl-hosts", "excl", partial(services.holdfast, mounts=CLIENTS), of_build),
    Side("holdfast-excl-dirs", "excl", partial(services.holdfast, directories=CLIENTS), of_build),
    Side("holdfast-fleet-reopen", "reopen", partial(services.holdfast, mounts=FLEET_MOUNTS), of_build),
    Side("holdfast-fleet-excl", "excl", partial(services.holdfast, mounts=FLEET_MOUNTS), of_build),
    Side("holdfast-fleet-excl-dirs", "excl", partial(services.holdfast, mounts=FLEET_MOUNTS, directories=CLIENTS),
         of_build),
    Side("holdfast-flock", "flock", services.holdfast, of_build),
    Side("holdfast-http", "http", services.holdfast, of_build),
    Side("holdfast-native", "native", services.holdfast, of_build),
    Side("etcd", "etcd", services.etcd, services.etcd_version),
    # The longer warm-up lets the JVM's JIT compiler finish.
    Side("zookeeper", "zookeeper", services.zookeeper, services.zookeeper_version, warmup_s=5),
    Side("redlock", "redlock", services.redlock, services.redis_version),
    Side("holdfast-memory", "reopen", services.holdfast, of_build, in_memory=True),
    Side("glusterfs", "reopen", services.glusterfs, services.glusterfs_version),
]


class Load:
    """Runs peers-load against a running service."""

    def __init__(self, options: argparse.Namespace, side: Side, running: services.Running) -> None:
        self.program = harness.load_program(options.build)
        self.side = side
        self.running = running
        self.figures: Figures = {}
        self.problems: list[str] = []

    def argv(self, mode: str, clients: int, seconds: int, *more: str) -> list[str]:
        pids = ",".join(map(str, self.running.pids()))
        return [*self.running.enter, self.program, "--clients", str(clients), "--seconds", str(seconds), "--pids", pids,
                *self.side.load_options, *more, self.side.load, mode, *self.running.targets]

    def run(self, mode: str, clients: int, seconds: int, *more: str) -> dict[str, Any]:
        return harness.run_load(self.argv(mode, clients, seconds, *more), mode, seconds)

    def record(self, measurement: Callable[[], dict[str, Any]], **fields: str) -> None:
        """Store fields of the measurement's result as figures.  If it fails, only these figures become None."""
        try:
            result = measurement()
            self.figures.update({figure: result[field] for figure, field in fields.items()})
        except harness.FAILURES as e:
            self.figures.update(dict.fromkeys(fields))
            self.problems.append(f"{', '.join(fields) or 'warm-up'}: {e}")

    def one_client(self, seconds: int) -> dict[str, Any]:
        result = self.run("cycle", 1, seconds)
        return {**result, "acquire_ms": result["acquire_p50_us"] / 1000}

    def gap(self, fail: Callable[[int], object]) -> dict[str, Any]:
        """Call `fail` with the leader's pid, and measure the longest time without a grant."""
        assert self.running.leader
        argv = self.argv("gap", GAP_CLIENTS, GAP_LIMIT_S, "--timeout", str(GAP_TIMEOUT_MS))
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as p:
            assert p.stdout
            lib.check(bool(p.stdout.readline()), "gap: the clients could not be set up")
            leader = self.running.leader()
            try:
                fail(leader.pid)
                text = p.communicate()[0]  # Closing standard input reports the failure to peers-load.
            finally:
                leader.kill()
        figures: dict[str, Any] = json.loads(text)
        lib.check(figures["gap_over"], f"gap: grants did not resume within {figures['gap_ms']:.0f} ms")
        return figures


def memory_mib(pids: list[int]) -> float:
    """Return the processes' memory use, counting shared pages once."""
    total = 0
    for pid in pids:
        with open(f"/proc/{pid}/smaps_rollup", encoding="ascii") as f:
            total += sum(int(line.split()[1]) for line in f if line.startswith("Pss:"))
    return total / 1024


def processor_times() -> tuple[int, int]:
    """Return the idle and total CPU time of all processors since boot."""
    with open("/proc/stat", encoding="ascii") as f:
        times = [int(word) for word in f.readline().split()[1:9]]
    return times[3] + times[4], sum(times)


def busy_percent(seconds: float) -> float:
    """Return the machine's CPU utilization over the next seconds, in percent."""
    idle, total = processor_times()
    time.sleep(seconds)
    idle_then, total_then = processor_times()
    return 100 * (1 - (idle_then - idle) / max(1, total_then - total))


def measure_running(load: Load, seconds: int, on_loopback: bool) -> None:
    cycles_only = load.side.key in CYCLES_ONLY
    if on_loopback and not cycles_only:  # The service is still idle, so the CPU utilization is unrelated load.
        load.figures.update(others_percent=busy_percent(SETTLE_S), memory_mib=memory_mib(load.running.pids()))
    load.record(lambda: load.run("cycle", CLIENTS, load.side.warmup_s))
    load.record(lambda: load.run("cycle", CLIENTS, seconds), cycles_64="cycles_per_s", cpu_us="cpu_us_per_cycle")
    if cycles_only:
        return
    short = short_seconds(seconds)
    load.record(lambda: load.one_client(short), acquire_ms="acquire_ms", cycles_1="cycles_per_s")
    load.record(lambda: load.run("handoff", WAITING, short), handovers="handovers_per_s")
    if load.side.key == "etcd":  # This service's queue is slower than polling.
        load.record(lambda: load.run("handoff", WAITING, short, "--poll"), handovers_polled="handovers_per_s")
    if "reads_64" in expected_figures(load.side.key, on_loopback):
        load.record(lambda: load.run("read", CLIENTS, short), reads_64="reads_per_s")
    if on_loopback and load.side.key in FAILOVER:
        load.record(lambda: load.gap(lambda pid: os.kill(pid, signal.SIGKILL)), gap_ms="gap_ms")


def with_service(side: Side, options: argparse.Namespace, parent: str,
                 measurements: Callable[[Load], None]) -> tuple[Figures, list[str]]:
    """Start a service with its data below `parent`, measure it and stop it.  Return the results and any errors."""
    endings: services.Endings = []
    figures: Figures = {}
    problems: list[str] = []
    with harness.workspace(options.build, parent, problems) as t:
        try:
            load = Load(options, side, side.start(t, side.load, endings))
            measurements(load)
            figures = load.figures
            problems += load.problems
        except harness.FAILURES as e:
            problems.append(str(e))
        finally:
            for end in endings:
                end()
    return figures, problems


def measure_silent_failure(side: Side, options: argparse.Namespace) -> tuple[Figures, list[str]]:
    """Measure the failover of a new cluster after its leader's host stops responding."""
    def measurements(load: Load) -> None:
        load.record(lambda: load.run("cycle", GAP_CLIENTS, 1))
        load.record(lambda: load.gap(silence), silent_gap_ms="gap_ms")

    try:
        with silent_failure.private_network() as silence:
            return with_service(side, options, options.dir, measurements)
    except harness.FAILURES as e:
        return {}, [f"silent_gap_ms: {e}"]


def measure(side: Side, options: argparse.Namespace, on_loopback: bool) -> tuple[Figures, list[str]]:
    """Measure one row of the table for the caller's network.  Return the results and any errors."""
    parent = options.dir if on_loopback and not side.in_memory else slow_network.MEMORY
    figures, problems = with_service(side, options, parent,
                                     lambda load: measure_running(load, options.seconds, on_loopback))
    if on_loopback and side.key in FAILOVER:
        silent_figures, silent_problems = measure_silent_failure(side, options)
        figures.update(silent_figures)
        problems += silent_problems
    return figures, problems

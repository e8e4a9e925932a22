"""Start, measure and stop one lock service, for tools/bench/peers.

The method of the comparison:

- Connections.  A client is a process with its own connection to a node or gateway, or a process on a mount.  The
  clients of a wait directory are threads of one unprivileged process, and share the connections of three mounts.  The
  threads of an etcd client also share connections, so the shared rows run etcd's 64 clients on three.
- Leader or follower.  Mounts, gateways and native clients find the leader.  The first row of etcd and ZooKeeper spreads
  the clients over the nodes, and the next connects all of them to the leader.  A single client always connects to the
  leader.  The chart shows the better of the two rows.
- Ratios.  The tool prints the README's table.  It divides the median rate of each row by etcd's highest: of all four
  rows for threads, and of the two rows with separate connections for processes.
- Defaults.  Mounts have their default options, so their rows run in a PID namespace, where they cannot signal other
  processes.  Gateways check a password and a policy on each request.  The other services have no authentication.
- etcd is the newest version on `PATH` or from `tools/deps`, which adds Debian 13's version on Debian 12.
- Gateways run on the benchmark's host.  On the 1 ms network, both of their links are delayed, as for a gateway on a
  host of its own.  Each request then takes one round trip more than with a gateway on the host of the client or leader.
- Warm-up.  Each service first runs cycles for a second.  ZooKeeper runs cycles, handoffs and reads until it is steady,
  as defined in libraries_bench/measure.py.  The rate alone does not show that point: it stays level for many seconds
  before it doubles.  One ZooKeeper cluster serves all rounds in a row, in the middle of the run; the other services
  start again in each round, in alternating order.
- `flock`. "Open, `flock`, close" is what `flock(1)` does, and what the chart shows.  A file that is kept open skips the
  lookup, which holds the directory's lock.
- ZooKeeper 3.8.0 can hold back a response until the next request arrives (ZOOKEEPER-4537), so a lone client times out.
  The benchmark's client sends a read after 200 ms of silence.
- Handoffs use one lock and the service's wait queue.  Polling clients retry after 1 ms instead. etcd's queue is its
  lock service (`v3lockpb.Lock`), and the table shows polling after it.  ZooKeeper's is the standard lock recipe.
- Reads.  A Redlock read queries all three servers.  A GlusterFS read does not return the holder.
- 8 mounts.  These rows spread the clients over eight mounts, as in a fleet.  All mounts share the host's two cores.
- Failover time is the longest period in which none of nine clients gets a lock.  Only an acquire that was sent after
  the failure ends it.  After `kill -9`, the kernel closes the leader's connections, so the other nodes can react at
  once.  The leader is killed after the round's rates are measured.  A silent failure uses a new cluster, as does the
  kill of ZooKeeper's leader, after 5 s of load.
- Silent host failure.  In a private network namespace, nftables drops every packet to and from the leader.  The result
  depends on timeouts: the default election timeout for Holdfast and etcd, and `syncLimit` × `tickTime` (5 × 2 s) for
  ZooKeeper. etcd clients try the next server after 300 ms, as do ZooKeeper clients while they open a session.
"""
import argparse
import json
import math
import os
import signal
import subprocess
import time
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple, Optional

import harness
import jvm_warmup
import peers_services as services
import silent_failure
import slow_network
from peers_bench import pid_namespace
from peers_bench.limits import CLIENTS, FLEET_MOUNTS
from peers_bench.table import FAILOVER, LEADER_ROWS, Figures, Rows, expected_figures, short_seconds

import cluster as lib  # type: ignore[import]  # harness sets the import path.

WAITING, GAP_CLIENTS = 16, 9
WARM_UP_LIMIT_S = 360  # Three JVMs on two idle cores need 80 to more than 120 s.
THREADS = ("--threads-of", "65534")  # Threads of an unprivileged user.
SETTLE_S = 0.5  # Delay before measuring an idle service.
GAP_TIMEOUT_MS = 300  # After this timeout a client tries the next server.
GAP_LIMIT_S = 40  # The failover measurement fails if grants do not resume in this time.


class Side(NamedTuple):
    """A service and a kind of client: a row of the table, or two if it is in LEADER_ROWS."""
    key: str
    load: str  # Service name in peers-load.
    start: Callable[[Any, str, services.Endings], services.Running]
    version: Callable[[], Optional[str]]  # Returns None if not installed.
    in_memory: bool = False  # Keep node data in memory.
    jvm: bool = False  # Its warm-up is long, so one cluster serves all rounds.
    load_options: tuple[str, ...] = ()

    @property
    def has_default_mounts(self) -> bool:
        return self.key.startswith("holdfast-") and self.load not in ("http", "native")


def of_build() -> str:
    return ""


SIDES = [
    Side("holdfast-wait", "wait", services.holdfast, of_build, load_options=THREADS),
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
    Side("etcd-shared", "etcd-shared", services.etcd, services.etcd_version),
    Side("zookeeper", "zookeeper", services.zookeeper, services.zookeeper_version, jvm=True),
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
        self.targets = running.targets
        self.figures: Figures = {}
        self.problems: list[str] = []

    def argv(self, mode: str, clients: int, seconds: float, *more: str) -> list[str]:
        pids, nodes = (",".join(map(str, listed())) for listed in (self.running.pids, self.running.node_pids))
        return [*self.running.enter, self.program, "--clients", str(clients), "--seconds", str(seconds), "--pids", pids,
                "--node-pids", nodes, *self.running.load_options, *self.side.load_options, *more, self.side.load, mode,
                *self.targets]

    def run(self, mode: str, clients: int, seconds: float, *more: str) -> dict[str, Any]:
        return harness.run_load(self.argv(mode, clients, seconds, *more), mode, math.ceil(seconds))

    def record(self, measurement: Callable[[], dict[str, Any]], **fields: str) -> None:
        """Store fields of the measurement's result as figures.  If it fails, only these figures become None."""
        try:
            result = measurement()
            self.figures.update({figure: result[field] for figure, field in fields.items()})
        except harness.FAILURES as e:
            self.figures.update(dict.fromkeys(fields))
            self.problems.append(f"{', '.join(fields) or 'warm-up'}: {e}")

    def one_client(self, seconds: float) -> dict[str, Any]:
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


def kill(pid: int) -> None:
    os.kill(pid, signal.SIGKILL)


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


def warm_up(load: Load) -> dict[str, Any]:
    """Run cycles for a second.  A JVM first runs every measured operation until it has compiled them."""
    def every_operation() -> float:
        load.run("handoff", WAITING, 1)
        load.run("read", CLIENTS, 1)
        return float(load.run("cycle", CLIENTS, 2)["cycles_per_s"])

    if load.side.jvm:
        lib.check(jvm_warmup.until_steady(every_operation, load.running.pids(), WARM_UP_LIMIT_S),
                  f"cannot warm up the JVMs: they are not steady after {WARM_UP_LIMIT_S} s; measure on an idle host")
    return load.run("cycle", CLIENTS, 0.5)  # peers-load adds 0.25 s to this run and to the next.


def measure_row(load: Load, wanted: set[str], seconds: int) -> Figures:
    """Measure those of the wanted figures that need a load."""
    short = short_seconds(seconds)
    load.figures = {}
    load.record(lambda: load.run("cycle", CLIENTS, seconds), cycles_64="cycles_per_s", cpu_us="cpu_us_per_cycle",
                node_cpu_us="node_cpu_us_per_cycle")
    if "cycles_1" in wanted:
        load.record(lambda: load.one_client(short), acquire_ms="acquire_ms", cycles_1="cycles_per_s")
    if "handovers" in wanted:
        load.record(lambda: load.run("handoff", WAITING, short), handovers="handovers_per_s")
    if "handovers_polled" in wanted:
        load.record(lambda: load.run("handoff", WAITING, short, "--poll"), handovers_polled="handovers_per_s")
    if "reads_64" in wanted:
        load.record(lambda: load.run("read", CLIENTS, short), reads_64="reads_per_s")
    return load.figures


def with_service(side: Side, options: argparse.Namespace, parent: str,
                 measurements: Callable[[Load], None]) -> list[str]:
    """Start a service with its data below `parent`, measure it and stop it.  Return any errors."""
    endings: services.Endings = []
    problems: list[str] = []
    with harness.workspace(options.build, parent, problems) as t:
        try:
            load = Load(options, side, side.start(t, side.load, endings))
            measurements(load)
            problems += load.problems
        except harness.FAILURES as e:
            problems.append(str(e))
        finally:
            for end in endings:
                end()
    return problems


def empty_rows(side: Side, rounds: int) -> Rows:
    """Return the results of a service that has not started."""
    return {key: [{} for _ in range(rounds)] for key in (side.key, LEADER_ROWS.get(side.key)) if key}


def measure_rates(side: Side, options: argparse.Namespace, parent: str, on_loopback: bool,
                  rounds: int) -> tuple[Rows, list[str]]:
    """Measure all figures that need only one cluster."""
    rows = empty_rows(side, rounds)
    wanted = {key: set() if options.cycles_only else expected_figures(key, on_loopback) for key in rows}

    def measurements(load: Load) -> None:
        spread = load.running.targets
        if "memory_mib" in wanted[side.key]:  # The service is still idle, so the CPU utilization is unrelated load.
            rows[side.key][0].update(others_percent=busy_percent(SETTLE_S), memory_mib=memory_mib(load.running.pids()))
            for figures in rows[side.key][1:]:
                figures.update(rows[side.key][0])
        load.record(lambda: warm_up(load))
        for i in range(rounds):
            for key in rows:
                load.targets = spread if key == side.key else spread[:1] * len(spread)
                rows[key][i].update(measure_row(load, wanted[key], options.seconds))
        if "gap_ms" in wanted[side.key] and rounds == 1:  # A cluster can lose its leader only once.
            load.targets, load.figures = spread, rows[side.key][0]
            load.record(lambda: load.gap(kill), gap_ms="gap_ms")

    return rows, with_service(side, options, parent, measurements)


def measure_failover(side: Side, options: argparse.Namespace, parent: str, figures: Figures) -> list[str]:
    """Add the failover times that a round's figures lack, each from a new cluster.  Return any errors."""
    def on_new_cluster(figure: str, fail: Callable[[int], object], warmup_s: float) -> list[str]:
        def measurements(load: Load) -> None:
            load.figures = figures
            load.record(lambda: load.run("cycle", GAP_CLIENTS, warmup_s))
            load.record(lambda: load.gap(fail), **{figure: "gap_ms"})

        return with_service(side, options, parent, measurements)

    problems = [] if "gap_ms" in figures else on_new_cluster("gap_ms", kill, 5)
    try:
        with silent_failure.private_network() as silence:
            problems += on_new_cluster("silent_gap_ms", silence, 0.5)
    except harness.FAILURES as e:
        problems.append(f"silent_gap_ms: {e}")
    return problems


def measure_in(parent: str, side: Side, options: argparse.Namespace, on_loopback: bool,
               rounds: int) -> tuple[Rows, list[str]]:
    rows, problems = measure_rates(side, options, parent, on_loopback, rounds)
    if on_loopback and side.key in FAILOVER and not options.cycles_only:
        for figures in rows[side.key]:
            problems += measure_failover(side, options, parent, figures)
    return rows, problems


def measure(side: Side, options: argparse.Namespace, on_loopback: bool, rounds: int) -> tuple[Rows, list[str]]:
    """Measure a service's rows of the table for the caller's network.  Return the results and any errors."""
    parent = options.dir if on_loopback and not side.in_memory else slow_network.MEMORY
    if side.has_default_mounts:
        return pid_namespace.call_in_directory(measure_in, parent, side, options, on_loopback, rounds)
    return measure_in(parent, side, options, on_loopback, rounds)

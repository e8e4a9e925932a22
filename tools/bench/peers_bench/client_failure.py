"""Measure how long a failed client host delays a live waiter, for tools/bench/peers.

The host runs the holder of a lock and the first waiters in its queue.  The live waiter is the last in the queue.

Each round starts a new cluster in private network and PID namespaces.  One client acquires the lock, seven more wait,
and the live waiter joins the queue last.  The tool queries the service to confirm each step.  After a random delay of
up to a third of the TTL, nftables drops every packet of the first eight clients, and their processes are stopped.  The
servers therefore see no FIN, RST or ACK.  The time runs from the drop until the live waiter reports that it has the
lock.

- mount
    each client is: `flock(1)`; the eight clients share one mount with the default `grace=`, which fails with them
    the TTL is: `session_ttl=`
- `holdfast run`
    each client is: a process with `--cluster` and the default `--grace`
    the TTL is: `--ttl`
- Python client
    each client is: a process with the addresses of three gateways, which stay up
    the TTL is: `ttl=`
- etcd
    each client is: `etcdctl lock`, with its own lease
    the TTL is: `--ttl`
- ZooKeeper
    each client is: a process with Kazoo's `Lock` recipe
    the TTL is: the session timeout, which expires at the next `tickTime` (2 s)

Holdfast's target is the TTL plus the grace period plus one second.
"""
import contextlib
import glob
import importlib.util
import os
import random
import shutil
import signal
import sys
import time
from collections.abc import Callable
from functools import partial
from typing import Any, NamedTuple

import harness
import peers_services as services
import silent_failure
from peers_bench import pid_namespace
from peers_bench.table import CLIENT_TTL_S, DEAD_WAITERS, GRACE_S, Figures

import cluster as lib  # type: ignore[import]  # harness sets the import path.
from gateway import Gateway  # type: ignore[import]
from released import wait_newest_level  # type: ignore[import]

LOCK = "leader"
JOB = ["sh", "-c", "echo acquired; exec sleep 3600"]
HERE = os.path.dirname(os.path.abspath(__file__))
PYTHON_CLIENT = ["env", f"PYTHONPATH={HERE}/../../clients/python", sys.executable, os.path.join(HERE, "client.py")]
# Long enough for a service that grants a full lease to each dead waiter in turn.
LIMIT_S = (DEAD_WAITERS + 3) * (CLIENT_TTL_S + GRACE_S)


class Clients(NamedTuple):
    """The clients of a running service.  A command waits for LOCK, prints "acquired" and keeps the lock."""
    failing: list[str]  # The command on the host that fails.
    live: list[str]
    n_clients: Callable[[], int]  # Returns the number of holders and waiters that the service has recorded.
    daemons: tuple[Any, ...] = ()  # Other lib.Processes of the host that fails.


def holdfast(interface: str, t: Any, _at_end: services.Endings) -> Clients:
    c = t.cluster(services.NODES).start()
    wait_newest_level(c)

    def n_clients() -> int:
        return sum(lock["n_holds"] + lock["n_waiters"] for lock in c.cli_json("ls")["locks"])

    if interface == "mount":
        t.protects = True
        failing, live = (c.mount(host, options=f"session_ttl={CLIENT_TTL_S}s,host={host}")
                         for host in ("failing", "live"))
        return Clients(["flock", failing.path(LOCK), *JOB], ["flock", live.path(LOCK), *JOB], n_clients,
                       (failing.process,))
    if interface == "run":
        argv = [t.program("holdfast"), "run", "--cluster", c.addresses(), "--ttl", f"{CLIENT_TTL_S}s",
                "--grace", f"{GRACE_S}s", "--wait", "1h", LOCK, "--", *JOB]
    else:
        gateways = [Gateway(c, str(i)).wait_ready() for i in range(services.NODES)]
        argv = [*PYTHON_CLIENT, "holdfast", ",".join(f"http://{g.host}:{g.port}" for g in gateways), LOCK,
                str(CLIENT_TTL_S)]
    return Clients(argv, argv, n_clients)


def etcd(t: Any, at_end: services.Endings) -> Clients:
    lib.check(services.etcd_version() and shutil.which("etcdctl"),
              "etcd or etcdctl is not installed; run tools/deps peers")
    etcdctl = ["etcdctl", "--endpoints", ",".join(services.etcd(t, "", at_end).targets)]
    argv = [*etcdctl, "lock", "--ttl", str(CLIENT_TTL_S), LOCK, "--", *JOB]
    return Clients(argv, argv, lambda: len(services.output(*etcdctl, "get", "--prefix", "--keys-only", LOCK).split()))


def zookeeper(t: Any, at_end: services.Endings) -> Clients:
    lib.check(services.zookeeper_version() and importlib.util.find_spec("kazoo"),
              "ZooKeeper or Kazoo is not installed; run tools/deps peers")
    servers = services.zookeeper(t, "", at_end).targets
    argv = [*PYTHON_CLIENT, "zookeeper", ",".join(servers), LOCK, str(CLIENT_TTL_S)]
    # "dump" lists the ephemeral znodes, of which the lock recipe creates one for each client.
    return Clients(argv, argv, lambda: services.zookeeper_command(servers[0], "dump").count(f"/{LOCK}/"))


ROWS: dict[str, Callable[[Any, services.Endings], Clients]] = {
    "holdfast-reopen": partial(holdfast, "mount"),
    "holdfast-native": partial(holdfast, "run"),
    "holdfast-http": partial(holdfast, "python"),
    "etcd": etcd,
    "zookeeper": zookeeper,
}


def process_tree(pid: int) -> list[int]:
    """Return the process and its descendants, including the children of all threads."""
    children: list[int] = []
    for path in glob.glob(f"/proc/{pid}/task/*/children"):
        with contextlib.suppress(OSError), open(path, encoding="ascii") as f:  # The thread may have exited.
            children += map(int, f.read().split())
    return [pid, *(descendant for child in children for descendant in process_tree(child))]


def pids_of(processes: list[Any]) -> list[int]:
    return [pid for process in processes if process.alive() for pid in process_tree(process.pid)]


def kill_all(processes: list[Any]) -> None:
    """Signal all processes before waiting for any, because a client of a stopped mount cannot exit."""
    for number in (signal.SIGSTOP, signal.SIGKILL):  # A stopped waiter cannot start its job when the holder dies.
        for pid in pids_of(processes):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
    for process in processes:
        process.wait(60)


def has_lock(client: Any) -> bool:
    lib.check(client.alive(), f"{client.name} exited unexpectedly: {client.text()[-500:]}")
    return "acquired" in client.text().splitlines()


def recovery_s(t: Any, clients: Clients, silence: silent_failure.Silence) -> float:
    """Return the time from the host's failure until the live waiter has the lock."""
    started: list[Any] = []

    def is_queued() -> bool:
        holders = [client for client in started if has_lock(client)]
        return holders == started[:1] and clients.n_clients() == len(started)

    try:
        for commands in ([clients.failing], [clients.failing] * DEAD_WAITERS, [clients.live]):
            for argv in commands:
                started.append(lib.Process(t, f"client{len(started)}", argv))
            lib.wait_for(f"one holder and {len(started) - 1} waiters", 60, is_queued, 0.1)
        *failing, live = started
        # The clients renew about three times per TTL, and a host can fail at any point of that cycle.
        time.sleep(random.uniform(0, CLIENT_TTL_S / 3))
        lib.check(is_queued(), "the holder or the queue changed before the failure")
        failed_at = silence(*pids_of([*clients.daemons, *failing]))
        lib.wait_for("the live waiter to get the lock", LIMIT_S, lambda: has_lock(live), 0.01)
        return time.monotonic() - failed_at
    finally:
        kill_all([*clients.daemons, *started])


def measure_in(parent: str, row: str, build: str) -> tuple[Figures, list[str]]:
    figures: Figures = {}
    problems: list[str] = []
    endings: services.Endings = []
    try:
        with silent_failure.private_network() as silence, harness.workspace(build, parent, problems) as t:
            try:
                clients = ROWS[row](t, endings)
                figures["recovery_s"] = None
                figures["recovery_s"] = recovery_s(t, clients, silence)
            finally:
                for end in endings:
                    end()
    except harness.FAILURES as e:
        problems.append(str(e))
    return figures, problems


def measure(row: str, build: str, parent: str) -> tuple[Figures, list[str]]:
    """Measure one of ROWS on a new cluster with its data below `parent`.  Return the result and any errors."""
    return pid_namespace.call_in_directory(measure_in, parent, row, build)

#!/usr/bin/env -S sh -c 'exec "${0%/*}/../../tests/python" "$0" "$@"'
"""Measure what a fleet of idle sessions costs three nodes, and how it survives SIGKILL of the leader.

    tools/bench/fleet.py BUILDDIR [--tls N] [--plain N] [--nodes BUILDDIR] [--dir DIR]

Each session has its own client, with the TTL of a mount (10 s).  The TLS and the plaintext fleet run one after the
other; 0 skips one.  --nodes takes holdfastd from another build.  DIR holds the nodes' data (default: the current
directory).  The clients share the machine with the nodes, so it must be otherwise idle.  Prints a Markdown table,
and exits with 1 if a session did not open, was lost or was not renewed.
"""
import argparse
import contextlib
import os
import resource
import shutil
import sys
import tempfile
import time
import urllib.request
from typing import NamedTuple

import cluster as lib  # type: ignore[import]

CLIENTS_PER_PROCESS = 2500  # Each client needs four descriptors.
KEEPALIVE_S = 10 / 3
TLS_STARTS_PER_S = 200  # Each client makes three handshakes, and both ends run on this machine.
SYNCS_METRIC = "holdfast_node_store_write_duration_seconds_count"
HEADER = ("| sessions | opened | idle leader: CPU | memory | syncs/s | leader killed: lost | all renewed after |\n"
          "|---|--:|--:|--:|--:|--:|--:|")


class State(NamedTuple):
    """One output line of fleet-load, or the summary of several."""
    opened: int
    lost: int
    connections: int
    oldest_renewal_ns: int


def state_of(loads: list[lib.Process]) -> State:
    states = []
    for load in loads:
        lib.check(load.alive(), f"fleet-load exited; see {load.log}")
        lines = load.text().split("\n")[1:-1]
        states.append(State(*map(int, lines[-1].split())) if lines else State(0, 0, 0, 0))
    opened, lost, connections, oldest = zip(*states)
    return State(sum(opened), sum(lost), sum(connections), min(oldest))


def cpu_s(pid: int) -> float:
    with open(f"/proc/{pid}/stat", encoding="ascii") as f:
        user, system = f.read().rsplit(")", 1)[1].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def memory_mib(pid: int) -> float:
    with open(f"/proc/{pid}/statm", encoding="ascii") as f:
        return int(f.read().split()[1]) * resource.getpagesize() / 2**20


def syncs(port: int) -> float:
    """Return the number of transactions that a node has committed to its Raft log."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port}/metrics", timeout=10) as response:
        lines = response.read().decode().splitlines()
    return next(float(line.split()[1]) for line in lines if line.startswith(SYNCS_METRIC + " "))


def measure_idle(pid: int, port: int) -> str:
    syncs_before, cpu_before, began = syncs(port), cpu_s(pid), time.monotonic()
    time.sleep(KEEPALIVE_S)
    cpu, seconds = cpu_s(pid) - cpu_before, time.monotonic() - began
    return f"{cpu / seconds:.0%} | {memory_mib(pid):.0f} MiB | {(syncs(port) - syncs_before) / seconds:.0f}"


def start_fleet(t: lib.Test, program: str, cluster: lib.Cluster, sessions: int) -> list[lib.Process]:
    """Start the clients over at least one keepalive period, and wait until they have connected to all nodes."""
    tls = cluster.tls("mount/fleet")
    ramp_s = max(KEEPALIVE_S, sessions / TLS_STARTS_PER_S if tls else 0)
    n_loads = -(-sessions // CLIENTS_PER_PROCESS)
    shares = [len(range(i, sessions, n_loads)) for i in range(n_loads)]
    loads = [lib.Process(t, f"load{i}", [program, cluster.addresses(), str(n), str(int(n / ramp_s) + 1),
                                         *([tls] if tls else [])]) for i, n in enumerate(shares)]
    time.sleep(ramp_s)
    with contextlib.suppress(lib.Failed):  # The table reports sessions that did not open.
        lib.wait_for("all connections", 10, lambda: state_of(loads).connections >= 3 * sessions, 0.1)
    time.sleep(1)
    return loads


def measure(t: lib.Test, program: str, sessions: int, tls: bool) -> bool:
    """Print one row. Return True if every session opened and survived."""
    cluster = t.cluster(3, tls=tls)
    ports = {number: t.free_port("127.0.0.1") for number in cluster.nodes}
    for number, node in cluster.nodes.items():
        node.start(options=("--http", f"127.0.0.1:{ports[number]}"))
    cluster.wait_leader()
    loads = start_fleet(t, program, cluster, sessions)
    leader = cluster.wait_leader()
    idle = measure_idle(leader.process.pid, ports[leader.id])
    opened = state_of(loads).opened
    killed_ns = lib.boot_ns()
    leader.kill()
    renewed = None
    with contextlib.suppress(lib.Failed):
        lib.wait_for("all renewals", 12, lambda: state_of(loads).oldest_renewal_ns > killed_ns, 0.05)
        renewed = f"{(lib.boot_ns() - killed_ns) / 1e9:.1f} s"
    lost = state_of(loads).lost
    print(f"| {sessions}, {'TLS' if tls else 'plain'} | {opened} | {idle} | {lost} | {renewed or 'over 12 s'} |",
          flush=True)
    return opened == sessions and lost == 0 and renewed is not None


def run(options: argparse.Namespace, sessions: int, tls: bool) -> bool:
    directory = tempfile.mkdtemp(prefix="holdfast-fleet-", dir=os.path.abspath(options.dir))
    t = lib.Test(options.nodes or options.build, directory, [])
    try:
        survived = measure(t, lib.Test(options.build, directory, []).program("fleet-load"), sessions, tls)
    finally:
        problems = t.finish()
        shutil.rmtree(directory, ignore_errors=True)
    for problem in problems:
        print(f"# {problem}")
    return survived and not problems


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--tls", type=int, default=2000, metavar="N")
    parser.add_argument("--plain", type=int, default=10000, metavar="N")
    parser.add_argument("--nodes", metavar="BUILDDIR")
    parser.add_argument("--dir", default=".")
    options = parser.parse_args()
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    needed = max(options.tls, options.plain, 4 * min(max(options.tls, options.plain), CLIENTS_PER_PROCESS)) + 500
    if hard < needed:
        parser.error(f"the descriptor limit is {hard}; raise it to {needed} (ulimit -Hn) or use fewer sessions")
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    print(HEADER, flush=True)
    results = [run(options, n, tls) for n, tls in ((options.tls, True), (options.plain, False)) if n > 0]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())

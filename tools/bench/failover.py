#!/usr/bin/python3
"""Measure how long no lock is granted after the leader of three nodes gets SIGKILL, and where the time goes.

    tools/bench/failover.py BUILDDIR [--rounds N] [--dir DIR]

Clients on three mounts continuously acquire and release their own locks.  Prints a Markdown table in
milliseconds: the steps from the kill to the next grant (from the node logs, with 1 ms resolution), the
longest time without any grant, and the longest wait of a single client.
DIR holds the nodes' data (default: the current directory).  Needs root (mounts).
"""
import argparse
import datetime
import os
import re
import shutil
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "..", "tests", "e2e", "lib"))
import cluster as lib  # type: ignore[import]  # noqa: E402

MOUNTS, CLIENTS = 3, 3  # CLIENTS is per mount.
BEFORE_S, AFTER_S = 0.5, 2.0
ROWS = ("the next leader hears that the old one has ended", "it is elected", "a client gets a lock from it",
        "together: nobody gets a lock for", "one client waits for")
STATE = re.compile(r'^ts=(\S+)Z level=info msg="state" role=(\w+) term=\d+ leader=(\d+)$', re.MULTILINE)


def now_ns() -> int:
    return time.time_ns()  # Values used in the node logs.


def client(path: str, log: str) -> None:
    """Record the time of each grant."""
    times = [now_ns()]
    while times[-1] - times[0] < (BEFORE_S + AFTER_S) * 1e9:
        os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o600))
        times.append(now_ns())
        os.unlink(path)
    with open(log, "w", encoding="ascii") as f:
        f.write("\n".join(map(str, times)))


def begin_client(path: str, log: str) -> int:
    pid = os.fork()
    if pid == 0:
        status = 1
        try:
            client(path, log)
            status = 0
        except OSError as e:
            print(f"# {e}", flush=True)
        finally:
            os._exit(status)
    return pid


def longest_ms(times: list[int]) -> float:
    return max(b - a for a, b in zip(times, times[1:])) / 1e6


def states(node: lib.Node, since_ms: float) -> list[tuple[float, str, int]]:
    """Return a node's state changes since the given time: milliseconds, role and known leader."""
    lines = [(datetime.datetime.fromisoformat(stamp + "+00:00").timestamp() * 1e3, role, int(leader))
             for stamp, role, leader in STATE.findall(node.process.text())]
    return [line for line in lines if line[0] >= since_ms - 1]


def steps(others: list[lib.Node], killed_ms: float, locks_ms: list[float]) -> tuple[float, float, float]:
    """Return the times to detect the failure, elect a new leader and grant the first lock."""
    elected_ms, winner = min((at, node.id) for node in others for at, role, _ in states(node, killed_ms)
                             if role == "leader")
    own = next(states(node, killed_ms) for node in others if node.id == winner)
    heard_ms = next(at for at, _, leader in own if leader != own[-1][2] or at == elected_ms)
    first_ms = next(at for at in locks_ms if at >= elected_ms)
    return max(0.0, heard_ms - killed_ms), elected_ms - heard_ms, first_ms - elected_ms


def kill_leader(cluster: lib.Cluster, mounts: list[lib.Mount], logs: str) -> tuple[float, ...]:
    """Return one measurement for each of ROWS."""
    names = [os.path.join(logs, f"{m}.{c}") for m in range(MOUNTS) for c in range(CLIENTS)]
    pids = [begin_client(mounts[int(os.path.basename(name)[0])].path(f"c{os.path.basename(name)}"), name)
            for name in names]
    time.sleep(BEFORE_S)
    leader = cluster.wait_leader()
    killed_ms = now_ns() / 1e6
    leader.kill()
    lib.check(all(os.waitpid(pid, 0)[1] == 0 for pid in pids), "a client failed")
    leader.start()
    lib.wait_for("the node to be back", 20, leader.status)
    each = []
    for name in names:
        with open(name, encoding="ascii") as f:
            each.append([int(line) for line in f])
    locks = sorted(t for times in each for t in times)
    others = [node for node in cluster.nodes.values() if node is not leader]
    return (*steps(others, killed_ms, [t / 1e6 for t in locks]), longest_ms(locks), max(map(longest_ms, each)))


def measure(t: lib.Test, rounds: int, logs: str) -> list[tuple[float, ...]]:
    cluster = t.cluster(3)
    cluster.start()
    cluster.wait_leader()
    mounts = [cluster.mount(f"m{i}", options="ttl=30s,timeout=20s") for i in range(MOUNTS)]
    return [kill_leader(cluster, mounts, logs) for _ in range(rounds)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--rounds", type=int, default=10)
    parser.add_argument("--dir", default=".")
    options = parser.parse_args()
    directory = tempfile.mkdtemp(prefix="holdfast-failover-", dir=os.path.abspath(options.dir))
    t = lib.Test(options.build, directory, [])
    gaps = []
    try:
        gaps = measure(t, options.rounds, directory)
    finally:
        wrong = t.finish()
        if not lib.mounts_below(directory):
            shutil.rmtree(directory, ignore_errors=True)
    print("| leader killed | n | best | median | worst |\n|---|--:|--:|--:|--:|")
    for what, row in zip(ROWS, map(sorted, zip(*gaps))):
        print(f"| {what} | {len(row)} | {row[0]:.0f} | {row[len(row) // 2]:.0f} | {row[-1]:.0f} |")
    for sentence in wrong:
        print(f"# {sentence}")
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())

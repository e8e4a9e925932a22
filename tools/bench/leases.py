#!/usr/bin/env -S sh -c 'exec "${0%/*}/../../tests/python" "$0" "$@"'
"""Measure how a cluster of three nodes with a million leases restarts, and how it expires them.

    tools/bench/leases.py BUILDDIR [--leases N] [--kill] [--only restart|expiry] [--dir DIR]

Restart: all nodes get SIGTERM (SIGKILL with --kill), and each starts again as soon as it has exited.
A bystander holds a flock on a mount with default options meanwhile.

Expiry: all leases are renewed to one deadline.  Another client acquires and releases a lock of its
own, one request at a time, until the leases are gone.  The pause is its longest such cycle.
A third client receives the leases' events.

Prints two Markdown tables.  DIR holds the nodes' data (default: the current directory).  Needs root.
"""
import argparse
import concurrent.futures
import contextlib
import errno
import fcntl
import os
import shutil
import struct
import sys
import tempfile
import threading
import time
from typing import Callable

import cluster as lib  # type: ignore[import]
import wire  # type: ignore[import]

BATCH = 1000
HOUR_MS = 3_600_000
TIMEOUT_S = 120
SESSION_TTL_S = 10  # The default of a mount.
ADMIN_COMPACT = 6
SUBSCRIBE = 5


def send_batch(client: wire.Client, op: str, numbers: range, ttl_ms: int) -> int:
    """Send one command for each lease and wait for the responses.  Return the last one's deadline."""
    common = (wire.field(1, wire.OP[op]) + wire.field(3, client.session_id) + wire.field(5, client.seq)
              + wire.field(7, "owner") + wire.field(13, ttl_ms))
    if op == "acquire":
        common += wire.field(2, 1) + wire.field(9, 2)  # Create parent directories; exclusive.
    frames = []
    for number in numbers:
        client.seq += 1
        path = b"leases/%d" % number
        command = b"%b\x20%b\x32%c%b" % (common, wire.varint(client.seq), len(path), path)
        frames.append(struct.pack("<I", len(command) + 4) + b"\x08\x01\x1a%c%b" % (len(command), command))
    client.socket.sendall(b"".join(frames))
    for _ in numbers:
        frame = client.receive()
        if 6 in frame:
            raise wire.Failure(wire.one(frame, 6))
    result = wire.decode(wire.one(frame, 3))
    lib.equal(wire.CODE.get(wire.one(result, 1)), "ok", f"result of {op}")
    return int(wire.one(result, 5))


class Leases:
    """The leases and their session.  Only the session that acquired a lease can shorten it."""

    def __init__(self, cluster: lib.Cluster, n: int) -> None:
        self.cluster = cluster
        self.n = n
        self.seq = 0
        with cluster.wait_leader().connect() as client:
            self.session_id = client.open_session(HOUR_MS)["session_id"]

    def send(self, op: str, ttl_ms: Callable[[], int]) -> list[int]:
        """Acquire or renew all leases.  Return one deadline of each batch, in nanoseconds."""
        batches = [range(i, min(i + BATCH, self.n)) for i in range(0, self.n, BATCH)]
        deadlines: list[int] = []

        def send_remaining() -> bool:
            """Return False if the leader changed or is busy.  A retry uses the same sequence numbers."""
            with contextlib.suppress(wire.Failure), self.cluster.wait_leader().connect() as client:
                client.session_id = self.session_id
                for numbers in batches[len(deadlines):]:
                    client.seq = self.seq
                    deadlines.append(send_batch(client, op, numbers, ttl_ms()))
                    self.seq = client.seq
            return len(deadlines) == len(batches)

        lib.wait_for(f"all leases to {op}", 5 * TIMEOUT_S, send_remaining)
        return deadlines


class Prober:
    """A client that acquires and releases its own lock and follows the leader."""

    def __init__(self, cluster: lib.Cluster) -> None:
        self.cluster = cluster
        self.client: wire.Client | None = None

    def try_cycle(self) -> bool:
        try:
            if self.client is None:
                self.client = self.cluster.wait_leader(TIMEOUT_S).connect()
                self.client.open_session()
            result = self.client.acquire("probe", "prober")
            self.client.release("probe", result["token"])
            return bool(result["code"] == "ok")
        except (OSError, wire.Failure):
            self.close()
            return False

    def cycle(self) -> float:
        """Return the time at which the next cycle was complete."""
        lib.wait_for("a grant", TIMEOUT_S, self.try_cycle, 0.02)
        return time.monotonic()

    def close(self) -> None:
        if self.client is not None:
            self.client.close()
        self.client = None


def take_snapshots(cluster: lib.Cluster) -> None:
    for node in cluster.nodes.values():
        with node.connect() as client:
            client.admin(ADMIN_COMPACT, TIMEOUT_S)


def restart_node(node: lib.Node, kill: bool) -> tuple[float, float]:
    """Return the times at which the old process had exited and the new one had started."""
    if kill:
        node.kill()
    else:
        node.process.end()
    exited = time.monotonic()
    node.start()
    lib.wait_for(f"node {node.id} to start", TIMEOUT_S, lambda: 'msg="serving"' in node.process.last_text(), 0.1)
    return exited, time.monotonic()


def cpu_s(node: lib.Node) -> float:
    with open(f"/proc/{node.process.pid}/stat", encoding="ascii") as f:
        user, system = f.read().rsplit(")", 1)[1].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def watch_flock(fd: int, stop: threading.Event) -> str:
    """Check the flock until `stop` is set.  fsync() fails while the mount considers it lost."""
    try:
        while not stop.wait(0.05):
            os.fsync(fd)
        os.fsync(fd)
    except OSError as e:
        return f"lost ({errno.errorcode[e.errno or 0]})"
    return "kept"


def measure_restart(cluster: lib.Cluster, mount: lib.Mount, heading: str, kill: bool) -> None:
    fd = os.open(mount.path(heading.replace(" ", "-")), os.O_CREAT | os.O_RDWR, 0o600)
    fcntl.flock(fd, fcntl.LOCK_EX)
    cluster.wait_digests_equal(TIMEOUT_S)
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1 + len(cluster.nodes)) as pool:
        flock = pool.submit(watch_flock, fd, stop)
        try:
            begin = time.monotonic()
            exited, started = zip(*pool.map(lambda node: restart_node(node, kill), cluster.nodes.values()))
            with contextlib.closing(Prober(cluster)) as prober:
                granted = prober.cycle()
            cpu = cpu_s(cluster.wait_leader())
            time.sleep(max(0.0, begin + SESSION_TTL_S - time.monotonic()))
        finally:
            stop.set()
    os.close(fd)
    print(f"| {heading} | {max(exited) - begin:.1f} | {max(started) - begin:.1f} | {granted - begin:.1f} | "
          f"{cpu:.1f} | {flock.result()} |", flush=True)


def discard_events(watcher: wire.Client) -> None:
    with contextlib.suppress(OSError):
        while watcher.socket.recv(1 << 20):
            pass


def measure_expiry(cluster: lib.Cluster, leases: Leases, send_s: float) -> None:
    due = time.monotonic() + 2 * send_s + 3
    deadlines = leases.send("renew", lambda: max(100, round((due - time.monotonic()) * 1000)))
    lib.check(time.monotonic() < due - 1, "renewing the leases took too long: repeat on an idle machine")
    time.sleep(max(0.0, due - 0.5 - time.monotonic()))
    term = cluster.wait_leader().status(TIMEOUT_S)["term"]
    with contextlib.closing(Prober(cluster)) as prober, cluster.wait_leader().connect() as watcher:
        watcher.request(SUBSCRIBE, wire.field(2, "leases"))
        threading.Thread(target=discard_events, args=(watcher,), daemon=True).start()
        prober.cycle()
        pauses: list[float] = []

        def all_expired() -> bool:
            begin = time.monotonic()
            pauses.append(prober.cycle() - begin)
            with contextlib.suppress(OSError):
                return prober.client is not None and bool(prober.client.status()["holds"] < 10)
            return False

        lib.wait_for("the leases to expire", TIMEOUT_S, all_expired, 0)
    took = time.monotonic() - due
    terms = cluster.wait_leader().status(TIMEOUT_S)["term"] - term
    print("\n| leases | deadlines differ by, ms | all expired after, s | longest pause in grants, ms | new terms |")
    print("|--:" * 5 + "|")
    print(f"| {leases.n} | {(max(deadlines) - min(deadlines)) / 1e6:.0f} | {took:.1f} | "
          f"{max(pauses) * 1000:.0f} | {terms} |")


def measure_restarts(cluster: lib.Cluster, leases: Leases, kill: bool) -> None:
    mount = cluster.mount("bystander", options="")
    print("| restart from | nodes exited after, s | nodes started after, s | first grant after, s | "
          "leader's CPU until then, s | bystander's `flock` |\n|---|--:|--:|--:|--:|---|")
    measure_restart(cluster, mount, "the state after the last acquire", kill)
    take_snapshots(cluster)
    measure_restart(cluster, mount, "a snapshot", kill)
    leases.send("renew", lambda: HOUR_MS)
    measure_restart(cluster, mount, "a snapshot and one renewal of each lease", kill)


def measure(t: lib.Test, n: int, kill: bool, only: str | None) -> None:
    cluster = t.cluster(3).start()
    leases = Leases(cluster, n)
    begin = time.monotonic()
    leases.send("acquire", lambda: HOUR_MS)
    send_s = time.monotonic() - begin
    if only != "expiry":
        measure_restarts(cluster, leases, kill)
    if only != "restart":
        measure_expiry(cluster, leases, send_s)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--leases", type=int, default=1_000_000)
    parser.add_argument("--kill", action="store_true")
    parser.add_argument("--only", choices=("restart", "expiry"))
    parser.add_argument("--dir", default=".")
    options = parser.parse_args()
    directory = tempfile.mkdtemp(prefix="holdfast-leases-", dir=os.path.abspath(options.dir))
    t = lib.Test(options.build, directory, [])
    try:
        measure(t, options.leases, options.kill, options.only)
    finally:
        problems = t.finish()
        if not lib.mounts_below(directory):
            shutil.rmtree(directory, ignore_errors=True)
    for problem in problems:
        print(f"# {problem}")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())

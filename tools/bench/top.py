#!/usr/bin/python3
"""Measure `holdfast top` with many locks: time to the first frame and the full list, memory and CPU.

    tools/bench/top.py BUILDDIR [--locks N] [--dir DIR]

One node holds N locks (100000) and keeps its data in DIR (default: the current one).  Prints a Markdown row.
"""
import argparse
import os
import shutil
import sys
import tempfile
import threading
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "..", "tests", "e2e", "lib"))
import cluster as lib  # type: ignore[import]  # noqa: E402
import screen as terminal  # type: ignore[import]  # noqa: E402

TOGETHER = 16  # Locks per request.
LONG_MS = 24 * 3600 * 1000
WATCHED_S = 10.0
SECONDS = 300


def fill(client: lib.wire.Client, locks: int) -> None:
    client.open_session(ttl_ms=LONG_MS)
    for first in range(0, locks, TOGETHER):
        names = [b"team%03d/job%07d" % (first // TOGETHER % 300, i) for i in range(first, first + TOGETHER)]
        owner = b"web1/5d2b9a40/5120.88121/%d" % first
        lib.equal(client.command("acquire", names, f2=1, f7=owner, f9=2, f13=LONG_MS)["code"], "ok", "acquire")


def cpu_s(pid: int) -> float:
    with open(f"/proc/{pid}/stat", encoding="utf-8") as f:
        fields = f.read().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def memory_mib(pid: int) -> int:
    with open(f"/proc/{pid}/status", encoding="utf-8") as f:
        return int(next(line for line in f if line.startswith("VmRSS:")).split()[1]) // 1024


def watch(top: terminal.Screen, seconds: float) -> float:
    """Return the CPU usage of `holdfast top`, in percent of one CPU."""
    before, end = cpu_s(top.process.pid), time.monotonic() + seconds
    while time.monotonic() < end:
        top.read(0.1)
    return (cpu_s(top.process.pid) - before) / seconds * 100


def change(client: lib.wire.Client, stop: threading.Event, counts: list[int]) -> None:
    """Acquire and release locks until `stop` is set."""
    while not stop.is_set():
        name = b"team%03d/hot" % (counts[0] % 300)
        client.release(name, client.acquire(name, owner=b"me")["token"])
        counts[0] += 1


def measure(test: lib.Test, locks: int) -> None:
    cluster = test.cluster(1).start()
    client = cluster.wait_leader().connect(60)
    fill(client, locks)
    began = time.monotonic()
    top = terminal.Screen([test.program("holdfast"), "top", "--cluster", cluster.addresses()], width=120, height=40)
    top.wait("a picture", lambda s: "q quit" in s.text(), SECONDS)
    first = time.monotonic() - began
    top.wait("all locks", lambda s: "held: " in s.text(), SECONDS)
    whole = time.monotonic() - began
    still = watch(top, WATCHED_S)
    stop, counts = threading.Event(), [0]
    thread = threading.Thread(target=change, args=(client, stop, counts))
    thread.start()
    busy = watch(top, WATCHED_S)
    stop.set()
    thread.join()
    print("| locks | first picture | all of them | memory | CPU, nothing happens | CPU, locks taken a second |\n"
          "|--:|--:|--:|--:|--:|--:|\n"
          f"| {locks} | {first:.2f} s | {whole:.1f} s | {memory_mib(top.process.pid)} MiB | {still:.1f} % "
          f"| {busy:.1f} %, {counts[0] / WATCHED_S:.0f} |")
    top.type("q")
    top.end("q")
    top.close()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--locks", type=int, default=100000)
    parser.add_argument("--dir", default=".")
    options = parser.parse_args()
    directory = tempfile.mkdtemp(prefix="holdfast-bench.", dir=options.dir)
    test = lib.Test(options.build, directory, [])
    try:
        measure(test, options.locks)
    finally:
        wrong = test.finish()
        shutil.rmtree(directory, ignore_errors=True)
    for sentence in wrong:
        print(f"# {sentence}", file=sys.stderr)
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main())

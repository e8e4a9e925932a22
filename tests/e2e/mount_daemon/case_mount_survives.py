#!/usr/bin/python3
"""The mount's daemon is killed repeatedly: at random times, twice within 50 ms, and during startup.  Programs see only
a pause: the protected counter is correct, no lock is lost, every waiter is granted, and no call fails or hangs.  An
inotify watch is active, so a thread of the killed daemon may be blocked in the mount."""
# seconds: 15
import os
import shutil
import subprocess
import sys
import tempfile
import time

from cluster import check, equal, run_case, wait_for
from inotify import CREATE, Inotify
from seed import rng

BURSTS = 30  # Each has one to three kills.
PATIENCE_S = 60
OPTIONS = "ttl=10m,session_ttl=10m,timeout=60s"  # Leaves a new daemon ample time to start.

# Increments a counter under the lock until the stop file exists, then prints the number of rounds and the longest one.
LOCKER = r"""
import errno, fcntl, os, sys, time
kind, path, count, enough = sys.argv[1:]
def take():
    if kind == "flock":
        fd = os.open(path, os.O_CREAT | os.O_RDWR, 0o644)
        fcntl.flock(fd, fcntl.LOCK_EX)
        return fd
    if kind == "fcntl":
        fd = os.open(path, os.O_CREAT | os.O_RDWR, 0o644)
        fcntl.lockf(fd, fcntl.LOCK_EX)
        return fd
    while True:
        try:
            return os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o644)
        except FileExistsError:
            time.sleep(0.002)
n, worst, what = 0, 0, "open and lock"
try:
    while not os.path.exists(enough):
        began = time.monotonic()
        what = "open and lock"
        fd = take()
        with open(count) as f:
            number = int(f.read())
        with open(count, "w") as f:
            f.write(str(number + 1))
        n += 1
        what = "unlock"
        if kind == "excl":
            os.unlink(path)
        os.close(fd)
        worst = max(worst, time.monotonic() - began)
except OSError as e:
    print(f"{kind}: {what} in round {n}: {errno.errorcode.get(e.errno, e.errno)} "
          f"after {time.monotonic() - began:.3f} s, at {time.time() % 1000:.3f}", flush=True)
    os._exit(1)
print(n, f"{worst:.3f}", flush=True)
"""

# Holds and uses one lock throughout the test.
HOLDER = r"""
import fcntl, os, sys, time
kind, path = sys.argv[1:]
fd = os.open(path, os.O_CREAT | os.O_RDWR | (os.O_EXCL if kind == "excl" else 0), 0o644)
if kind == "excl":
    os.write(fd, b"keep")
else:
    (fcntl.flock if kind == "flock" else fcntl.lockf)(fd, fcntl.LOCK_EX)
print("locked", flush=True)
os.set_blocking(0, False)
while sys.stdin.buffer.raw.read(1) is None:
    os.pread(fd, 100, 0)
    time.sleep(0.01)
os.pread(fd, 100, 0)
os.close(fd)
"""


def kill_daemons(mount):
    """Kill the daemon repeatedly, and return the number of kills."""
    n, random = 0, rng("kills")
    for _ in range(BURSTS):
        os.statvfs(mount.dir)  # Let a daemon serve a request, or the supervisor would give up.
        time.sleep(random.uniform(0.02, 0.4))
        wait_for("a daemon to kill", PATIENCE_S, mount.kill_daemon)
        n += 1
        for _ in range(random.choice([0, 0, 1, 2])):
            time.sleep(random.choice([0, random.uniform(0, 0.01), random.uniform(0, 0.05)]))
            n += mount.kill_daemon()
    return n


def has_counted(path):
    with open(path, encoding="utf-8") as f:
        return f.read() not in ("", "0")


def start(*arguments):
    return subprocess.Popen([sys.executable, "-c", *map(str, arguments)], text=True, stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE)


def reap(process, what):
    """Wait for the process to exit successfully, and return its output."""
    try:
        said, _ = process.communicate(timeout=PATIENCE_S)
    except subprocess.TimeoutExpired:
        with open(f"/proc/{process.pid}/stack", encoding="utf-8") as f:
            where = f.read()
        process.kill()
        check(False, f"{what} hangs:\n{where}")
    equal(process.returncode, 0, f"{what} ({said.strip()})")
    return said


def main(t):
    t.need_fuse()
    kinds = t.arguments or ["flock", "fcntl", "excl"]
    c = t.cluster(1).start()
    a = c.mount("a", options=f"{OPTIONS},dirwatch")
    b = c.mount("b", options=OPTIONS)
    counts = tempfile.mkdtemp(prefix="holdfast-", dir="/dev/shm")
    try:
        holders = {kind: start(HOLDER, kind, a.path("held-" + kind)) for kind in kinds}
        for kind, holder in holders.items():
            equal(holder.stdout.readline(), "locked\n", f"the holder of {kind}")
        watcher = Inotify()
        watcher.watch(a.dir, CREATE)
        waiters = {kind: start(HOLDER, kind, a.path("held-" + kind)) for kind in kinds if kind != "excl"}
        lockers, enough = [], os.path.join(counts, "enough")
        for kind in kinds:
            count = os.path.join(counts, kind)
            with open(count, "w", encoding="utf-8") as f:
                f.write("0")
            lockers += [(kind, start(LOCKER, kind, m.path(kind), count, enough)) for m in (a, a, a, b)]
        for kind in kinds:
            wait_for(f"the first round with {kind}", PATIENCE_S, lambda k=kind: has_counted(os.path.join(counts, k)))
        for kind in waiters:
            wait_for(f"the waiter with {kind}", PATIENCE_S, lambda k=kind: b.read("held-" + k)["waiters"] == "1")
        n = kill_daemons(a)
        with open(enough, "w", encoding="utf-8"):
            pass
        rounds, worst = dict.fromkeys(kinds, 0), 0.0
        for kind, p in lockers:
            done, longest = reap(p, f"a locker with {kind}").split()
            rounds[kind] += int(done)
            worst = max(worst, float(longest))
        for kind in kinds:
            with open(os.path.join(counts, kind), encoding="utf-8") as f:
                equal(int(f.read()), rounds[kind], f"the number under the lock by {kind}")
            check(b.try_acquire("held-" + kind) is None, f"what is held by {kind} is free")
            for p, what in ((holders[kind], "the holder"), (waiters.get(kind), "who waits")):
                if p is not None:
                    p.stdin.write("\n")
                    reap(p, f"{what} of {kind}")
        os.close(b.acquire("seen"))
        watcher.wait(CREATE, "seen", seconds=PATIENCE_S)
        os.unlink(b.path("seen"))
        wait_for("nothing to be held", PATIENCE_S, lambda: not c.cli_json("ls")["locks"], 0.2)
        print(f"{n} times kill -9; rounds: {rounds}; longest: {worst:.2f} s")
    finally:
        shutil.rmtree(counts)


if __name__ == "__main__":
    run_case(main)

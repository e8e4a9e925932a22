#!/usr/bin/python3
"""A mount that is cut off its cluster tells its holders before another mount is granted."""
# seconds: 32
import fcntl
import os
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import fields  # noqa: E402
from case_run import realtime  # noqa: E402
from cluster import check, equal, run_case, wait_for  # noqa: E402
from proxy import Relay  # noqa: E402
from scheduling import cpu_wait_ns, give_service_weight  # noqa: E402

EX, NB, UN = fcntl.LOCK_EX, fcntl.LOCK_NB, fcntl.LOCK_UN

# Prints when the signal arrived, or when its last successful call before ESTALE began.
# One clock for all: CLOCK_BOOTTIME.
HOLDER = r"""
import errno, fcntl, os, signal, sys, time
def now(): return time.clock_gettime_ns(time.CLOCK_BOOTTIME)
def told(*_):
    print("signal", now(), flush=True)
    sys.exit(0)
signal.signal(signal.SIGTERM, told)
fd = os.open(sys.argv[1], os.O_CREAT | os.O_RDWR)
for kind in sys.argv[2].split("+"):
    (fcntl.flock if kind == "flock" else fcntl.lockf)(fd, fcntl.LOCK_EX)
print("locked", flush=True)
if sys.argv[3] == "sleep":
    while True:
        time.sleep(0.01)
valid = 0
while True:
    began = now()
    try:
        os.fsync(fd)
    except OSError as e:
        print(errno.errorcode[e.errno], valid, flush=True)
        break
    valid = began
    # On an emulated kernel, a faster loop at real-time priority starves the nodes.
    time.sleep(0.05 if "HOLDFAST_TEST_SLOW" in os.environ else 0.001)
for call in (lambda: os.read(fd, 1), lambda: os.write(fd, b"x"), lambda: fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)):
    try:
        call()
        print("works", flush=True)
    except OSError as e:
        print(errno.errorcode[e.errno], flush=True)
sys.stdin.read()
"""

WAITER = r"""
import fcntl, os, sys, time
fd = os.open(sys.argv[1], os.O_CREAT | os.O_RDWR)
fcntl.flock(fd, fcntl.LOCK_EX)
print(time.clock_gettime_ns(time.CLOCK_BOOTTIME), flush=True)
"""


def start(script, *arguments):
    return subprocess.Popen([sys.executable, "-c", script, *arguments], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                            text=True)


def is_lost(fd):
    try:
        os.fsync(fd)
        return False
    except OSError:
        return True


def wait_lapsed(observer):
    """Wait until the cluster reports that the partitioned mount's session has expired."""
    def lapsed():
        with open(observer.path(".holdfast/sessions"), "rb") as f:
            return any((s["host"], s["lapsed"]) == (b"cut-off", b"yes") for s in fields.lines(f.read()))

    wait_for("the session to expire", 60, lapsed, 0.1)


class Bench:
    def __init__(self, t):
        self.relay = Relay(["cut-off", "well-off"])
        self.cluster = t.cluster(3)
        for node in self.cluster.nodes.values():
            behind = t.free_port("127.0.0.1")
            self.relay.listen(node.client_port, behind)
            node.start(options=("--listen", f"{node.raft_address},127.0.0.1:{behind}"))
        self.cluster.wait_leader()
        self.n = 0

    def mount(self, name, host, extra=""):
        session_ttl = "3s" if host == "cut-off" else "10m"
        mount = self.cluster.mount(name, options=f"ttl=10m,timeout=60s,session_ttl={session_ttl},host={host}{extra}")
        if host == "cut-off":
            give_service_weight(mount.process.pid, mount.daemon())
        return mount

    def round(self, a, b, kind, how):
        """Cut; the margin between the telling of the holder and the other's grant, in ms."""
        self.n += 1
        name = f"cut{self.n}"
        holder = start(HOLDER, a.path(name), kind, how)
        equal(holder.stdout.readline(), "locked\n", "the holder")
        realtime(holder.pid)
        waiter = start(WAITER, b.path(name))
        wait_for("a waiter", 60, lambda: (b.read(name) or {}).get("waiters") == "1")
        time.sleep(0.05 * (self.n % 7))
        self.cpu_wait_ns = cpu_wait_ns(a.daemon())
        self.relay.cut("cut-off")
        granted = int(waiter.stdout.readline())
        return name, holder, waiter, granted


def told_first(bench, a, b):
    margins = []
    for kind, how in (("flock", "poll"), ("lockf", "poll"), ("flock+lockf", "poll")):
        name, holder, waiter, granted = bench.round(a, b, kind, how)
        what, when = holder.stdout.readline().split()
        equal(what, "ESTALE", "what the holder was told")
        margins.append((granted - int(when)) / 1e6)
        for call in ("read", "write", "flock"):
            equal(holder.stdout.readline(), "ESTALE\n", call + " of a lost handle")
        waiter.wait(60)
        bench.relay.heal("cut-off")
        # A new session is opened by itself, and all goes on.
        equal(subprocess.run(["flock", "-w", "50", a.path(name), "true"], check=False, timeout=60).returncode, 0,
              "flock after the cluster came back")
        holder.stdin.close()
        holder.wait(60)
        wait_for("no lock to be left", 60, lambda: not os.listdir(b.dir))
    print("last successful call -> the other's grant: %s ms" % ", ".join("%.0f" % m for m in margins))
    check(min(margins) > 0, f"granted before the holder was told: {margins}")


def signalled(bench, b):
    a = bench.mount("term", "cut-off", ",lost=TERM")
    _, holder, waiter, granted = bench.round(a, b, "flock", "sleep")
    what, when = holder.stdout.readline().split()
    equal(what, "signal", "what the holder was told")
    print("SIGTERM -> the other's grant: %.0f ms" % ((granted - int(when)) / 1e6))
    delay = max(0, cpu_wait_ns(a.daemon()) - bench.cpu_wait_ns)
    check(granted > int(when) - delay, "granted before the holder was told")
    holder.wait(60)
    waiter.wait(60)
    bench.relay.heal("cut-off")
    equal(a.unmount(), 0, "exit status of the mount")


def resumed(bench, a, b):
    """Who did not notice that the session was in doubt, and nobody wanted the lock: nothing happened."""
    fd = os.open(a.path("kept"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, EX)
    fcntl.lockf(fd, EX)
    fcntl.flock(fd, UN)  # Kept for the other lock.
    bench.relay.cut("cut-off")
    wait_lapsed(b)
    bench.relay.heal("cut-off")
    wait_for("the mount to work", 60,
             lambda: subprocess.run(["flock", "-w", "50", a.path("other"), "true"], check=False, timeout=60).returncode == 0)
    os.fsync(fd)
    other = os.open(b.path("kept"), os.O_CREAT | os.O_RDWR)
    try:
        fcntl.flock(other, EX | NB)
        check(False, "a kept lock was granted to another")
    except BlockingIOError:
        pass
    os.close(fd)
    fcntl.flock(other, EX)
    os.close(other)


def broken_in_doubt(bench, a, b):
    """A lock that a mount is granted while it stands still, and that is broken before it goes on, is
    not given to its program."""
    keeper = start(HOLDER, a.path("kept"), "flock", "sleep")  # For it the cluster keeps the session.
    equal(keeper.stdout.readline(), "locked\n", "the holder")
    fd = os.open(b.path("doubt"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, EX)
    waiter = start(WAITER, a.path("doubt"))
    wait_for("a waiter", 60, lambda: b.read("doubt")["waiters"] == "1")
    a.process.stop()
    fcntl.flock(fd, UN)
    wait_for("the grant", 60, lambda: (b.read("doubt") or {}).get("host") == "cut-off")
    bench.cluster.cli("break", "--now", "doubt", "--token", b.token("doubt"))
    fcntl.flock(fd, EX | NB)
    wait_lapsed(b)
    a.process.cont()
    equal(subprocess.run(["flock", "-w", "50", a.path("other"), "true"], check=False, timeout=60).returncode, 0,
          "flock when the mount goes on")
    before = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    os.close(fd)
    granted = int(waiter.stdout.readline())
    check(granted > before, "two hold one lock")
    waiter.wait(60)
    keeper.kill()
    keeper.wait(60)


def broken_later(bench, a, b):
    """A lease outlives the session in which it was acquired; its holder is told of its end all the same."""
    def control(mount, name):
        with open(mount.path(".holdfast/" + name), encoding="utf-8") as f:
            return f.read()

    def session():
        return next(line for line in control(a, "status").split("\n") if line.startswith("session="))

    fd = a.acquire("lease")
    os.write(fd, b"renew 10m")
    before = session()
    bench.relay.cut("cut-off")
    wait_for("the session's end", 60, lambda: before + " " not in control(b, "sessions"))
    bench.relay.heal("cut-off")
    wait_for("the next session", 60, lambda: session() not in ("session=0", before))
    bench.cluster.cli("break", "lease", "--token", b.token("lease"))
    wait_for("the holder of the lease to be told", 60, lambda: is_lost(fd))
    os.close(fd)


def broken(bench, a, b, kind):
    """An operator's break is a loss."""
    fd = os.open(a.path("broken"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, EX)
    if kind == "lockf":
        fcntl.lockf(fd, EX)
        fcntl.flock(fd, UN)
    bench.cluster.cli("break", "--now", "broken", "--token", b.read("broken")["token"])
    wait_for("ESTALE", 60, lambda: is_lost(fd))
    os.close(fd)


def main(t):
    t.need_root()
    t.need_fuse()
    bench = Bench(t)
    b = bench.mount("b", "well-off")
    a = bench.mount("a", "cut-off")
    told_first(bench, a, b)
    resumed(bench, a, b)
    for kind in ("flock", "lockf"):
        broken(bench, a, b, kind)
    broken_in_doubt(bench, a, b)
    broken_later(bench, a, b)
    equal(a.unmount(), 0, "exit status of the mount")
    signalled(bench, b)


run_case(main)

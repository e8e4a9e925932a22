"""Jobs that ignore SIGTERM or block on their output, and the check that they end before the next grant."""
import os
import subprocess
import sys

from case_run import SECONDS, TAKER, state
from cluster import check, wait_for

GRACE_NS = 2e9
# Ignores SIGTERM, and keeps the time of its last sign of life in the file argv[1].
STUBBORN = r"""
import os, signal, sys, time
def now(): return time.clock_gettime_ns(time.CLOCK_BOOTTIME)
signal.signal(signal.SIGTERM, lambda *_: os.write(1, b"%d\n" % now()))
alive = os.open(sys.argv[1], os.O_CREAT | os.O_WRONLY)
print(os.getpid(), flush=True)
while True:
    os.pwrite(alive, b"%20d" % now(), 0)
    time.sleep(0.005)
"""


def full_pipe():
    """Return both ends of a full pipe."""
    ends = os.pipe()
    os.set_blocking(ends[1], False)
    try:
        while True:
            os.write(ends[1], b"x")
    except BlockingIOError:
        os.set_blocking(ends[1], True)
    return ends


def taker(bench, name):
    other = subprocess.Popen([sys.executable, "-c", TAKER, bench.b.path(name)], stdout=subprocess.PIPE, text=True)
    bench.wait_waiters(name, 1)
    return other


def check_order(what, holder, alive_path, other):
    """Check that the holder ran for the grace period after SIGTERM, and never after the other process's grant."""
    signalled, granted = int(holder.stdout.readline()), int(other.communicate(timeout=SECONDS)[0])
    wait_for(f"{what}: the holder to be killed", SECONDS, lambda: state(holder.command) in ("gone", "Z"))
    with open(alive_path) as f:
        alive = int(f.read())
    print(f"{what}: SIGTERM -> SIGKILL {(alive - signalled) / 1e6:.0f} ms -> grant {(granted - alive) / 1e6:.0f} ms")
    check(alive - signalled > GRACE_NS / 2, f"{what}: killed before the end of the grace period")
    check(alive < granted, f"{what}: granted while the old holder was running")

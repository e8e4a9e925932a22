#!/usr/bin/python3
"""kill -9 of a mount's daemon: its leases end after their ttl and not before, and the mount point
can be mounted again at once.  SIGTERM: a clean end, however often it comes, of which those are told
whose locks end with it."""
# seconds: 14
import fcntl
import os
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import boot_ns, check, equal, run_case, wait_for  # noqa: E402

TTL_MS = 10000

HOLDER = r"""
import fcntl, os, sys
kind, path = sys.argv[1:]
fd = os.open(path, os.O_CREAT | os.O_RDWR | (0 if kind == "flock" else os.O_EXCL), 0o644)
if kind == "flock":
    fcntl.flock(fd, fcntl.LOCK_EX)
if kind == "kept":
    os.write(fd, b"keep")
print("locked", flush=True)
sys.stdin.readline()
os.utime(path)
"""


def told(c, b, lost, number):
    """The mount's session ends with it, and nobody renews what it kept.  A lease that its holder renews
    himself is his."""
    a = c.mount("stopped", options=f"ttl=10m,timeout=60s,session_ttl=10m,lost={lost}")
    holders = {kind: subprocess.Popen([sys.executable, "-c", HOLDER, kind, a.path(kind)], text=True,
                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)
               for kind in ("flock", "kept", "own")}
    for kind, holder in holders.items():
        equal(holder.stdout.readline(), "locked\n", kind)
    equal(a.process.end(), 0, "the exit status after SIGTERM")
    with open(b.path("flock"), "w", encoding="utf-8") as theirs:
        fcntl.flock(theirs, fcntl.LOCK_EX)
    for kind in ("flock", "kept"):
        wait_for(f"the holder of '{kind}' to be told", 60, lambda h=holders[kind]: h.poll() is not None)
        equal(holders[kind].returncode, -number, f"end of the holder of '{kind}'")
    a.start()
    holders["own"].stdin.write("\n")
    holders["own"].stdin.flush()
    equal(holders["own"].wait(60), 0, "renewal of a lease through the next mount")
    c.cli("release", "own", "--token", b.token("own"))
    equal(a.unmount(), 0, "the exit status after umount")


def main(t):
    t.need_fuse()
    c = t.cluster(3).start()
    a = c.mount("a", options=f"ttl={TTL_MS}ms,session_ttl=2s,timeout=60s")
    b = c.mount("b", options="ttl=10m,timeout=60s,session_ttl=10m")
    leases = {}
    for i in range(8):
        began = boot_ns()
        fd = a.acquire(f"k{i}")
        leases[f"k{i}"] = (began, boot_ns(), a.token(f"k{i}"))
        os.close(fd)
        time.sleep(0.05)
    a.kill()
    a.start()  # Over the dead one.
    for name, (_, _, token) in leases.items():
        check(a.try_acquire(name) is None, f"{name} could be acquired while held by a dead mount")
        equal(a.token(name), token, f"token of {name} after the mount's crash")
    check(sorted(os.listdir(a.dir)) == sorted(leases), f"ls: {os.listdir(a.dir)}")
    errors = []
    while leases:
        for name in list(leases):
            asked = boot_ns()
            fd = b.try_acquire(name)
            free = boot_ns()
            if fd is not None:
                began, acquired, token = leases.pop(name)
                errors.append((free - began) / 1e6 - TTL_MS)
                check(errors[-1] >= 0, f"{name} was granted anew {-errors[-1]:.1f} ms early")
                check(b.token(name) > token, f"{name}: the new token is not above the old one")
                os.write(fd, b"release")
                os.close(fd)
            else:
                late = (asked - leases[name][1]) / 1e6 - TTL_MS
                check(late < 60000, f"{name} is held {late:.0f} ms after its ttl")
        time.sleep(0.025)
    errors.sort()
    for _ in range(10):
        b.process.expected = True
        for _ in range(2000):
            if not b.process.alive():
                break
            b.process.signal(signal.SIGTERM)
        equal(b.process.wait(60), 0, "the exit status after many SIGTERM")
        b.start()
    told(c, b, "TERM", signal.SIGTERM)
    print(f"granted anew after ttl + {errors[0]:.1f} .. {errors[-1]:.1f} ms")


if __name__ == "__main__":
    run_case(main)

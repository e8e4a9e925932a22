#!/usr/bin/python3
"""npm's lockfile and proper-lockfile on two mounts.

The packages are those of npm/package-lock.json (lib/npm.py)."""
# seconds: 60
# sanitized: no
import os
import signal
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "lib"))
import npm  # noqa: E402
from cluster import check, equal, run_case, wait_for  # noqa: E402
from lockers import (LONG_LIVED, PATIENCE_S, Holder, Locker, exclusion, handoff, is_refused,  # noqa: E402
                     lease_runs_out, nothing_left)

SOURCES = os.path.join(HERE, "npm")
TTL_S = 6  # Of leases on the mount `short`.
LOST = 78


class Package(Locker):
    refused = 77
    queues = False

    def __init__(self, directory, name):
        self.name = name
        self.node = ["env", f"NODE_PATH={directory}/node_modules", "node", os.path.join(SOURCES, "locker.js"), name]

    def loop(self, path, count, n):
        return [*self.node, "loop", path, count, str(n)]

    def hold(self, path):
        return [*self.node, "hold", path]

    def attempt(self, path):
        return [*self.node, "attempt", path]

    def lock_path(self, path):
        return path + ".lock" if self.name.startswith("proper-lockfile") else path

    def remove(self, mount, path):
        if self.name.startswith("proper-lockfile"):
            os.rmdir(mount.path(self.lock_path(path)))
        else:
            os.unlink(mount.path(path))


def stale(locker, short, b):
    """What is older than the package's own `stale` it takes away.  The mount lets it where the holder
    was of the same family on the same host; elsewhere only the end of the lease frees the lock."""
    path = f"{locker.name}-stale"
    holder = Holder(locker.hold(b.path(path))).wait("the holder on the mount with long leases")
    waiter = Holder(locker.hold(short.path(path)))  # Another host.
    time.sleep(2.5)
    check(not waiter.has(), f"{locker.name}: took a lease that had not ended away from another host")
    holder.kill()
    waiter.kill()
    waiter = Holder(locker.hold(b.path(path))).wait("the one that takes the stale lock away")
    equal(b.cluster.cli_json("show", locker.lock_path(path))["holds"][0]["pid"], waiter.pid,
          "the process that has the lock")
    waiter.release()
    check(not is_refused(locker, short, path), f"{locker.name}: refused a free lock")
    equal([n for n in os.listdir(b.dir) if n.endswith(".STALE")], [], "what was left behind")


def renewed(locker, short, b):
    """proper-lockfile renews by utimes, and recognises its lock by its mtime: held past its ttl."""
    path = f"{locker.name}-renewed"
    holder = Holder(locker.hold(short.path(path))).wait("the holder")
    end = time.monotonic() + 2.2 * TTL_S
    while time.monotonic() < end:
        check(is_refused(locker, b, path), f"{locker.name}: the lease was not renewed")
        equal(holder.popen.poll(), None, f"{locker.name}: exit status of the holder")
        time.sleep(0.3)
    holder.release()
    check(not is_refused(locker, b, path), f"{locker.name}: refused a free lock")


def told(locker, cluster, a, b):
    """After a break, the mount stops the holder of proper-lockfile before the lock moves."""
    path = f"{locker.name}-broken"
    holder = Holder(locker.hold(a.path(path))).wait("the holder")
    name = locker.lock_path(path)
    shown = cluster.cli_json("show", name)
    token = shown["holds"][0]["token"] if "holds" in shown else shown["token"]
    cluster.cli("break", name, "--token", token)
    next_one = Holder(locker.hold(b.path(path))).wait("the next holder")
    check(holder.popen.poll() in (-signal.SIGTERM, LOST), f"exit status of the old holder: {holder.popen.poll()}")
    check(is_refused(locker, a, path), f"{locker.name}: the old holder took the lock away")
    next_one.release()


def main(t):
    t.need_root()
    t.need_fuse()
    t.protects = True
    directory = npm.install(t, "npm")
    c = t.cluster(3).start()
    a = c.mount("a", options=LONG_LIVED + ",host=host-a")
    b = c.mount("b", options=LONG_LIVED + ",host=host-b")
    short = c.mount("short", options=f"ttl={TTL_S}s,timeout=60s,session_ttl=10m,host=host-short")
    plain, aged, proper = [Package(directory, name) for name in ("lockfile", "lockfile-stale", "proper-lockfile")]
    for locker in (plain, proper):
        exclusion(locker, (a, b), 3, 15)
        handoff(locker, a, b)
        lease_runs_out(locker, short, b, TTL_S, locker.remove)
    stale(aged, short, b)
    stale(Package(directory, "proper-lockfile-stale"), short, b)
    renewed(proper, short, b)
    told(proper, c, a, b)
    nothing_left(c)


run_case(main)

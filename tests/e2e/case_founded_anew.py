#!/usr/bin/python3
"""A cluster that is founded anew, or put back to an old copy of its data, under living mounts: who held
a lock is told, his release takes nobody else's, and no token comes again."""
# seconds: 15
import errno
import os
import shutil
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import check, equal, run_case, wait_for  # noqa: E402
from leader import LeaderClient  # noqa: E402
from restored import flock, told  # noqa: E402

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "linear"))
from rig import Clock, join_env  # noqa: E402


# A process of its own: whatever is started while the mount sleeps would wait for it on closing an inherited file.
HOLDER = r"""
import os, sys
fd = os.open(sys.argv[1], os.O_CREAT | os.O_RDWR | os.O_EXCL, 0o644)
print("mine", flush=True)
sys.stdin.readline()
try:
    os.write(fd, b"release")
    print("done", flush=True)
except OSError as e:
    print(e.errno, flush=True)
"""


def wiped(c, node, a, b):
    holder = subprocess.Popen([sys.executable, "-c", HOLDER, a.path("x")], text=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    equal(holder.stdout.readline(), "mine\n", "what the holder says")
    token = a.token("x")
    a.process.stop()  # It sleeps while the world changes.
    node.kill()
    shutil.rmtree(node.data)
    node.start()
    c.wait_leader()
    theirs = b.acquire("y")
    check(b.token("y") > token, f"token {b.token('y')} after {token}")
    a.process.cont()
    equal(holder.communicate("\n", timeout=60)[0].strip(), str(errno.ESTALE), "release of a lock of the old cluster")
    os.close(a.acquire("z"))  # After whatever its mount sent.
    check(not told(theirs), "another's lock was released")
    equal(b.read("y")["host"], "b", "holder of y")


def advance_cluster_time(c, clock, seconds):
    with LeaderClient(c) as client:
        end_ns = client.open_session()["stamp_ns"] + seconds * 10**9
        clock.set(0, 50 * 10**6)
        wait_for("cluster time to advance", 60, lambda: client.command("keepalive")["stamp_ns"] > end_ns, 0.1)
        clock.set(0, 0)


def put_back(c, node, a, b):
    node.kill()
    shutil.copytree(node.data, node.data + "-copy")
    clock = Clock(c.test, "node")
    node.start(env=join_env(clock.env))
    c.wait_leader()
    # The copy is some minutes old, or its time would have caught up before anybody asks.
    advance_cluster_time(c, clock, 120)
    # A mount learns the cluster time from its keepalives.  After a reconnect it sends one before its next request.
    node.kill()
    node.start()
    c.wait_leader()
    mine = wait_for("the lock", 60, lambda: flock(a, "x"))
    token = a.token("x")
    node.kill()
    shutil.rmtree(node.data)
    os.rename(node.data + "-copy", node.data)
    node.start()
    c.wait_leader()
    wait_for("the holder to be told", 60, lambda: told(mine))
    theirs = wait_for("the lock on the other mount", 60, lambda: flock(b, "x"))
    check(b.token("x") > token, f"token {b.token('x')} after {token}")
    os.close(theirs)


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    a, b = (c.mount(name, options=f"ttl=10m,timeout=60s,session_ttl=10m,host={name}")
            for name in "ab")
    wiped(c, c.nodes[1], a, b)
    put_back(c, c.nodes[1], a, b)


if __name__ == "__main__":
    run_case(main)

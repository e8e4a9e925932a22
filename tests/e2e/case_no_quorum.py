#!/usr/bin/python3
"""No majority: everything on the mount ends with ETIMEDOUT after timeout=, or at once by a signal;
when the nodes are back, all works again, and what was unlocked meanwhile is free.  The node that is left names those
that say nothing, though they still have their connections."""
# seconds: 35
import errno
import fcntl
import itertools
import os
import re
import signal
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import check, equal, expect_errno, run_case, wait_for  # noqa: E402
from leader import stop_node  # noqa: E402

TIMEOUT_S = 3


def timed_out(what, function):
    began = time.monotonic()
    expect_errno(errno.ETIMEDOUT, function, what)
    took = time.monotonic() - began
    check(TIMEOUT_S * 0.8 <= took, f"{what}: ETIMEDOUT after {took:.2f} s")


def blocked(what, code, status_fd):
    """Start a child and wait until the daemon has its request.  `status_fd`: the mount's open status file."""
    child = subprocess.Popen([sys.executable, "-c", "import os; print(flush=True); " + code], stdout=subprocess.PIPE)
    child.stdout.readline()

    def sleeps():
        check(child.poll() is None, f"{what}: ended before it was killed")
        with open(f"/proc/{child.pid}/stat") as f:
            return f.read().rsplit(")", 1)[1].split()[0] == "S"

    wait_for(f"{what} to block", 60, sleeps)
    os.pread(status_fd, 1, 0)  # The daemon reads requests in order.
    return child


def interrupted(what, child):
    """A child that waits for an answer must die of SIGKILL at once."""
    check(child.poll() is None, f"{what}: ended before it was killed")
    child.send_signal(signal.SIGKILL)
    try:
        child.wait(60)
    except subprocess.TimeoutExpired:
        check(False, f"{what}: still there 60 s after SIGKILL")


def wait_leaderless(node):
    wait_for(f"node {node.id} to lose its leader", 60, lambda: node.wait_ready()["leader_id"] == 0)


def names_the_silent(c, stopped):
    """By number, role and what to do; not as an election that would soon be over."""
    left = next(n for n in c.nodes.values() if n not in stopped)

    def reason():
        text = left.wait_ready()["reason"]
        return text if all(node.raft_address in text for node in stopped) else None
    text = wait_for("the reason", 60, reason, 0.2)
    for node in stopped:
        check(re.search(rf"node {node.id}\D+{node.raft_address}\W+connected", text), f"node {node.id}: {text}")
    check("restart" in text, f"no remedy: {text}")
    told = c.cli_json("status", ok=False)["nodes"]
    equal(sorted((n["id"], n["role"], n["address"]) for n in told),
          [(n.id, "voter", n.client_address) for n in c.nodes.values()], "nodes of 'status'")


def main(t):
    t.need_fuse()
    c = t.cluster(3).start()
    m = c.mount("a", options=f"ttl=10m,timeout={TIMEOUT_S}s,session_ttl=10m")
    # Requests on this mount end only by a response or a signal.
    patient = c.mount("b", options="ttl=10m,timeout=10m,session_ttl=10m")
    status_fd = os.open(patient.path(".holdfast/status"), os.O_RDONLY)
    fd = m.acquire("held")
    token = patient.token("held")
    stopped = c.followers()
    for node in stopped:
        stop_node(node)
    wait_leaderless(next(n for n in c.nodes.values() if n not in stopped))
    opening = blocked("open", f"os.open({patient.path('x')!r}, os.O_CREAT|os.O_EXCL)", status_fd)
    timed_out("open(O_EXCL)", lambda: m.acquire("new"))
    timed_out("stat", lambda: os.stat(m.path("held")))
    timed_out("ls", lambda: os.listdir(m.dir))
    timed_out("open and read", lambda: m.read("held"))
    timed_out("renew", lambda: os.write(fd, b"renew"))
    timed_out("unlink", lambda: os.unlink(m.path("held")))
    interrupted("open", opening)  # It has outlasted all requests above, so they ended because of timeout=.
    for what, code in (("stat", f"os.stat({patient.path('y')!r})"), ("ls", f"os.listdir({patient.dir!r})")):
        interrupted(what, blocked(what, code, status_fd))
    os.close(status_fd)
    names_the_silent(c, stopped)
    for node in stopped:
        node.process.cont()
    c.wait_leader()

    names = (f"after{i}" for i in itertools.count())  # An acquire that timed out may hold its lock for a moment.

    def works():
        name = next(names)
        try:
            os.close(m.acquire(name))
            return name
        except TimeoutError:
            return None

    after = wait_for("the mount to work again", 60, works)
    # The unlink's outcome was unknown: done meanwhile, or never.
    check(patient.token("held") in (None, token), "a lock changed its token while there was no quorum")
    # What timed out was not granted, or was given back.
    wait_for("the acquire that timed out to be given back", 60, lambda: patient.token("new") is None)
    os.unlink(m.path(after))
    os.close(fd)
    c.wait_digests_equal()
    equal(m.process.alive(), True, "the mount's daemon lives")
    unlock_is_not_forgotten(c, m, patient)


def unlock_is_not_forgotten(c, m, other):
    """The nodes die, so that nothing can even be sent: an unlock that times out is done later."""
    flocked = os.open(m.path("flocked"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(flocked, fcntl.LOCK_EX)
    ranged = os.open(m.path("ranged"), os.O_CREAT | os.O_RDWR)
    fcntl.lockf(ranged, fcntl.LOCK_EX)
    killed = [n for number, n in c.nodes.items() if number != 1]
    for node in killed:
        node.kill()
    wait_leaderless(c.nodes[1])
    timed_out("flock(LOCK_UN)", lambda: fcntl.flock(flocked, fcntl.LOCK_UN))
    timed_out("F_UNLCK", lambda: fcntl.lockf(ranged, fcntl.LOCK_UN))
    for node in killed:
        node.start()
    c.wait_leader()
    for name, lock in (("flocked", fcntl.flock), ("ranged", fcntl.lockf)):
        fd = os.open(other.path(name), os.O_CREAT | os.O_RDWR)

        def free(fd=fd, lock=lock):
            try:
                lock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                return True
            except OSError as e:
                check(e.errno == errno.EAGAIN, f"{name}: {e}")
                return False

        wait_for(f"{name} to be free, though its file is open", 60, free)
        os.close(fd)
    os.close(flocked)
    os.close(ranged)


if __name__ == "__main__":
    run_case(main)

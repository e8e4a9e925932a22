#!/usr/bin/python3
"""The mount option grace=: the holder of a lost lock exits or is killed before another host is granted the lock."""
# seconds: 24
# sanitized: no
# quiet: yes
import os
import signal
import subprocess
import sys

from case_run import SECONDS, flock_free, realtime, state, try_all
from cluster import boot_ns, check, equal, run_case, wait_for
from grace_periods import STUBBORN, check_order, taker
from scheduling import give_service_weight

# Takes the lock argv[2] in the way that argv[3] names.  With "child", a child keeps the descriptor open.
LOCK = r"""
import fcntl, os, subprocess, sys
fd = os.open(sys.argv[2], os.O_CREAT | os.O_RDWR | (os.O_EXCL if sys.argv[3] == "lease" else 0))
if sys.argv[3] != "lease":
    (fcntl.lockf if sys.argv[3] == "fcntl" else fcntl.flock)(fd, fcntl.LOCK_EX)
if sys.argv[3] == "child":
    subprocess.Popen(["cat"], pass_fds=[fd])
"""


def mount(bench, name, options):
    m = bench.cluster.mount(name, options=f"ttl=3s,autorenew,session_ttl=3s,timeout=60s,host=cut-off,{options}")
    give_service_weight(m.process.pid, m.daemon())
    return m


def hold(bench, m, name, how):
    """Return the holder, the file with its last sign of life, and a waiter on another host."""
    alive = os.path.join(bench.t.directory, name)
    p = subprocess.Popen([sys.executable, "-c", LOCK + STUBBORN, alive, m.path(name), how], stdin=subprocess.PIPE,
                         stdout=subprocess.PIPE, text=True)
    p.command = int(p.stdout.readline())
    realtime(p.pid)
    return p, alive, taker(bench, name)


def wait_signalled(holder):
    """Wait for the holder to report SIGTERM, without consuming the report."""
    holder.stdout.buffer.peek()


def partitioned_holder_dies_before_the_next_grant(bench):
    """Session holds and leases, with a daemon restart before the loss and another during the grace period."""
    m = mount(bench, "partitioned", "lost=TERM,grace=2s")
    holders = {how: hold(bench, m, how, how) for how in ("flock", "fcntl", "lease")}
    equal(m.read("lease")["ttl_ms"], "3000", "the TTL of the lease")
    m.kill_daemon()
    equal(m.read(".holdfast/status")["session_ttl_ms"], "3000", "the TTL of the session")
    bench.relay.cut("cut-off")
    for p, _, _ in holders.values():
        wait_signalled(p)
    wait_for("the daemon to save its state and sleep", SECONDS, lambda: state(m.daemon()) == "S")
    m.kill_daemon()
    for how, holder in holders.items():
        check_order(how, *holder)
        equal(holder[0].wait(SECONDS), -signal.SIGKILL, f"{how}: exit status")
    bench.relay.heal("cut-off")
    equal(m.unmount(), 0, "exit status of the mount")


def resumed_session_releases_after_the_grace(bench):
    """A resumed session keeps a lost lock until the grace period ends, then releases it even if it is still open."""
    m = mount(bench, "resumed", "lost=TERM,grace=2s")
    holder = hold(bench, m, "resumed", "child")
    bench.relay.cut("cut-off")
    wait_signalled(holder[0])
    bench.relay.heal("cut-off")
    check_order("resumed", *holder)
    holder[0].communicate(timeout=SECONDS)
    equal(m.unmount(), 0, "exit status of the mount")


def early_exit_releases_the_lock(bench):
    """A holder that exits during the grace period hands the lock on without waiting for the rest."""
    m = mount(bench, "exits", "lost=TERM,grace=1h")
    os.close(m.acquire("released"))
    os.unlink(m.path("released"))
    check(flock_free(bench.b, "released"), "a released lease is delayed")
    p, _, other = hold(bench, m, "exits", "flock")
    bench.relay.cut("cut-off")
    wait_signalled(p)
    bench.relay.heal("cut-off")
    wait_for("the session to resume", SECONDS, lambda: flock_free(m, "probe"))
    before = boot_ns()
    p.kill()
    check(int(other.communicate(timeout=SECONDS)[0]) > before, "granted while the holder was running")
    p.wait(SECONDS)
    equal(m.unmount(), 0, "exit status of the mount")


def break_and_unmount_kill_the_holder(bench):
    m = mount(bench, "terminated", "lost=TERM,grace=2s")
    holder = hold(bench, m, "broken", "flock")
    bench.cluster.cli("break", "broken", "--token", bench.b.token("broken"))
    check_order("break", *holder)
    equal(holder[0].wait(SECONDS), -signal.SIGKILL, "exit status of the holder of a broken lock")
    holder = hold(bench, m, "terminated", "flock")
    os.kill(m.process.pid, signal.SIGTERM)
    check_order("terminated mount", *holder)
    holder[0].wait(SECONDS)
    equal(m.unmount(), 0, "exit status of the mount")


def main(t):
    try_all(t, partitioned_holder_dies_before_the_next_grant, resumed_session_releases_after_the_grace,
            early_exit_releases_the_lock, break_and_unmount_kill_the_holder)


if __name__ == "__main__":
    run_case(main)

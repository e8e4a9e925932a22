#!/usr/bin/python3
"""Test the mount's features that need capabilities or unusual system calls, which its unit could restrict.

case_smoke_in_units.py runs this script with every daemon in its unit."""
import os
import signal
import subprocess

from cluster import Process, check, equal, run_case, wait_for
from inotify import CREATE, DELETE, DELETE_SELF, Inotify
from jobs import USER, as_user, install, replace_daemon
from smokelib import LIMIT_S, PATIENT, assert_held, flock, start_waiter


def inotify_reports_remote_changes(c, a, b):
    with Inotify() as watcher:
        watcher.watch(a.path("team"), CREATE | DELETE)

        def is_subscribed():
            os.close(b.acquire("team/first"))
            os.unlink(b.path("team/first"))
            return watcher.read(0.1)
        wait_for("an event for the directory", LIMIT_S, is_subscribed)
        fd = b.acquire("team/expiring")
        watcher.wait(CREATE, "expiring")
        watcher.watch(a.path("team/expiring"), DELETE_SELF)
        subprocess.run(["sh", "-c", "echo renew 100ms"], stdout=fd, check=False)  # It can expire before the reply.
        os.close(fd)
        watcher.wait(DELETE_SELF)
        watcher.wait(DELETE, "expiring")


def start_holder(c, a, name, *argv):
    """Run a command as an ordinary user, and wait until it holds the lock `name`."""
    holder = Process(c.test, "holder", as_user(USER, *argv))
    wait_for(f"the holder of {name}", LIMIT_S, lambda: a.token(name))
    return holder


def lost_signal_reaches_another_user(c, a, b):
    holder = start_holder(c, a, "lost", "flock", "--no-fork", a.path("lost"), "sleep", "infinity")
    c.cli("break", "lost", "--token", a.token("lost"))
    equal(holder.wait(LIMIT_S), -signal.SIGUSR1, "exit status of the holder")


def kept_lease_is_released_with_its_holder(c, a, b):
    script = 'set -C; exec 3>"$0"; echo keep >&3; echo ready >&3; exec sleep infinity'
    holder = start_holder(c, a, "kept", "sh", "-c", script, a.path("kept"))
    wait_for("the keep command", LIMIT_S, lambda: b.read("kept").get("note") == "ready")
    holder.kill()
    wait_for("the release", LIMIT_S, lambda: b.token("kept") is None)


def socket_serves_another_user(c, a, b):
    subprocess.run(as_user(USER, c.test.program("holdfast"), "run", a.path("job"), "--", "true"), check=True,
                   timeout=LIMIT_S)


def locks_survive(a, b, action):
    held, other = flock(a, "held"), flock(b, "awaited")
    token, waiter = a.token("held"), start_waiter(a, "awaited")
    replace_daemon(a, action)
    os.fsync(held)  # Fails with ESTALE if the lock was lost.
    assert_held(b, "held")
    equal(b.token("held"), token, "the token under the new daemon")
    for fd in (other, held):
        os.close(fd)
    os.close(waiter.result(LIMIT_S))


def upgrade(a):
    program = a.cluster.test.program("mount.holdfast")
    install(program, program)
    check(not os.path.samefile(f"/proc/{a.process.pid}/exe", program), "the program was not replaced")
    a.process.signal(signal.SIGUSR2)
    wait_for("the new program", LIMIT_S, lambda: os.path.samefile(f"/proc/{a.process.pid}/exe", program))


def main(t):
    os.chmod(t.directory, 0o755)
    c = t.cluster(1).start()
    a = c.mount("a", options=f"ttl=10m,{PATIENT},host=a,dirwatch,lost=USR1")
    b = c.mount("b", options=f"ttl=10m,{PATIENT},host=b")
    os.mkdir(a.path("team"))

    def check_features():
        for feature in (inotify_reports_remote_changes, lost_signal_reaches_another_user,
                        kept_lease_is_released_with_its_holder, socket_serves_another_user):
            feature(c, a, b)

    check_features()
    for replace in (a.kill_daemon, lambda: upgrade(a)):
        locks_survive(a, b, replace)
        check_features()
    check("inotify" not in a.process.text(), "the mount has logged a warning about inotify")


if __name__ == "__main__":
    run_case(main)

"""Calls and crashes that occur while the rename of a locked file is in flight.  The node executes each request, but the
test delays its responses."""
import fcntl
import os
import signal
import subprocess
import sys
import time

from blocking_calls import Call, lock_in_time, start_close, waits
from cluster import wait_for
from daemon_crash import kill
from delayed_responses import mounted
from lock_files import is_free, make, open_lock
from mountlib import fails

# seconds: 23
OPTIONS = None
SHOWN_AT_ONCE = 1024


def rename(m, answers, old, new):
    """Start a rename whose response is delayed, and return the call."""
    answers.keep_behind(old, new)
    call = Call(os.rename, m.path(old), m.path(new))
    wait_for(lambda: answers.held or not call.is_alive())
    assert answers.held or call.is_alive(), f"the rename was not delayed: {call.error or 'success'}"
    return call


def test_lock_during_a_rename_uses_the_new_name():
    """The holder's lock and unlock requests apply to the new name."""
    with mounted() as (m, other, answers):
        ranges, shared = open_lock(m, "ranges"), open_lock(m, "shared")
        for start in 0, 100:
            fcntl.lockf(ranges, fcntl.LOCK_EX, 10, start)
        fcntl.flock(shared, fcntl.LOCK_SH)
        for old, calls in {"ranges": ((fcntl.lockf, ranges, fcntl.LOCK_EX, 10, 200),
                                      (fcntl.lockf, ranges, fcntl.LOCK_UN, 10, 100)),
                           "shared": ((fcntl.flock, shared, fcntl.LOCK_EX),)}.items():
            threads = [rename(m, answers, old, old + "-new")] + [Call(*call) for call in calls]
            wait_for(lambda t=threads: all(map(waits, t)))
            answers.let_go()
            for t in threads:
                t.returned()
        theirs = open_lock(other, "ranges-new")
        for start in 0, 200:
            with fails("EAGAIN", "EACCES"):
                fcntl.lockf(theirs, fcntl.LOCK_EX | fcntl.LOCK_NB, 10, start)
        Call(fcntl.lockf, theirs, fcntl.LOCK_EX, 10, 100).returned()
        with fails("EAGAIN"):
            fcntl.flock(open_lock(other, "shared-new"), fcntl.LOCK_SH | fcntl.LOCK_NB)


def check_upgrade_fails(fd, other, answers):
    """The shared lock of `fd` has moved to "new" without its mount's knowledge."""
    theirs = open_lock(other, "new")
    fcntl.flock(theirs, fcntl.LOCK_SH)
    upgrade = Call(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    wait_for(lambda: not upgrade.is_alive() or waits(upgrade))
    answers.let_go()
    with fails("ESTALE"):
        upgrade.returned()
    Call(fcntl.flock, theirs, fcntl.LOCK_EX).returned()  # The lost lock is released under its new name.


def test_rename_timeout_loses_the_lock():
    """A lock on a name is lost if the outcome of its rename is unknown, because the old name would lock nothing."""
    with mounted("timeout=5s,session_ttl=60s") as (m, other, answers):
        fd = open_lock(m, "old")
        fcntl.flock(fd, fcntl.LOCK_SH)
        with fails("ETIMEDOUT"):
            rename(m, answers, "old", "new").returned()
        check_upgrade_fails(fd, other, answers)


def test_rename_timeout_stops_the_holder():
    """The holder is stopped, because a resumed session would continue it without its lock."""
    program = ("import fcntl, os, signal, sys; fcntl.flock(os.open(sys.argv[1], os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)"
               "\ntry: os.rename(*sys.argv[1:])\nfinally: signal.pause()")
    with mounted("lost=KILL,session_ttl=3s,timeout=6s") as (m, _, answers):
        answers.keep_behind("old", "new")
        with subprocess.Popen([sys.executable, "-c", program, m.path("old"), m.path("new")]) as holder:
            try:
                assert holder.wait(60) == -signal.SIGKILL
            finally:
                holder.kill()


def test_signalled_rename_completes_after_a_crash():
    """The next daemon claims the result of the rename, and the lock follows the file."""
    with mounted("session_ttl=60s") as (m, other, answers):
        fd = open_lock(m, "old")
        fcntl.flock(fd, fcntl.LOCK_SH)
        before = signal.signal(signal.SIGUSR1, lambda number, frame: None)
        try:
            call = rename(m, answers, "old", "new")
            signal.pthread_kill(call.ident, signal.SIGUSR1)
            time.sleep(0.1)  # Longer than the grace period of an interrupt.
            kill(m)
            answers.let_go()
            call.returned()
        finally:
            signal.signal(signal.SIGUSR1, before)
        fcntl.flock(fd, fcntl.LOCK_EX)
        with fails("EAGAIN"):
            fcntl.flock(open_lock(other, "new"), fcntl.LOCK_SH | fcntl.LOCK_NB)


def unlock_meanwhile(dies):
    with mounted() as (m, other, answers):
        fd = open_lock(m, "old")
        fcntl.flock(fd, fcntl.LOCK_EX)
        before = signal.signal(signal.SIGUSR1, lambda number, frame: None)
        try:
            call = rename(m, answers, "old", "new")
            unlock = Call(fcntl.flock, fd, fcntl.LOCK_UN)
            wait_for(lambda: waits(unlock))
            signal.pthread_kill(unlock.ident, signal.SIGUSR1)
            time.sleep(0.1)  # Longer than the grace period of an interrupt.
            if dies:
                kill(m)
            answers.let_go()
            call.returned()
            unlock.returned()
        finally:
            signal.signal(signal.SIGUSR1, before)
        lock_in_time(open_lock(other, "new"))


def test_unlock_during_a_rename_completes():
    """A signal does not interrupt the unlock."""
    unlock_meanwhile(False)


def test_unlock_during_a_rename_survives_a_crash():
    unlock_meanwhile(True)


def test_idle_owner_follows_the_file():
    """A process has one set of fcntl locks on a renamed file, even if it tried one descriptor before the rename."""
    with mounted() as (m, other, _):
        os.close(os.open(other.path("old"), os.O_CREAT | os.O_EXCL))
        tried, locking, holder = (open_lock(m, "old") for _ in range(3))
        with fails("EAGAIN", "EACCES"):
            fcntl.lockf(tried, fcntl.LOCK_EX | fcntl.LOCK_NB)
        os.unlink(other.path("old"))
        fcntl.flock(holder, fcntl.LOCK_SH)
        open_lock(m, "old")  # A name without a file can be renamed only while it is open.
        os.rename(m.path("old"), m.path("new"))
        fcntl.flock(holder, fcntl.LOCK_UN)
        fcntl.lockf(locking, fcntl.LOCK_EX)
        assert not is_free(other, "new")
        fcntl.lockf(tried, fcntl.LOCK_UN)
        assert is_free(other, "new")


def test_second_lock_uses_the_current_name():
    """A lock uses the file's current name, even if the descriptor has locked it under an earlier name."""
    with mounted() as (m, other, _):
        for i, call in enumerate((fcntl.flock, fcntl.lockf)):
            os.mkdir(m.path("d"))
            fd = open_lock(m, os.path.relpath(make(m, "d/a"), m.dir))
            for old, new in ("d/a", "d/b"), ("d", f"e{i}"):
                call(fd, fcntl.LOCK_EX)
                call(fd, fcntl.LOCK_UN)
                os.rename(m.path(old), m.path(new))
            call(fd, fcntl.LOCK_EX)
            assert not is_free(other, f"e{i}/b")


def test_lock_stays_held_across_a_crash_during_a_rename():
    """Another mount tries the new name before the next daemon has learned the result of the rename."""
    with mounted() as (m, other, answers):
        for i in range(5):
            fd = open_lock(m, f"old{i}")
            fcntl.flock(fd, fcntl.LOCK_EX)
            call = rename(m, answers, f"old{i}", f"new{i}")
            tries = Call(lambda name: [is_free(other, name) for _ in range(50)], f"new{i}")
            kill(m)
            answers.let_go()
            call.returned()
            assert not any(tries.returned())
            os.fsync(fd)
            os.close(fd)


def test_close_during_a_rename_releases_the_lock():
    """No lock leaks, even if the mount holds more locks than fit in one response."""
    with mounted() as (m, other, answers):
        many = open_lock(m, "many")
        for i in range(SHOWN_AT_ONCE + 10):
            fcntl.lockf(many, fcntl.LOCK_EX, 1, 2 * i)
        for i in range(3):
            fd = open_lock(m, f"old{i}")
            fcntl.flock(fd, fcntl.LOCK_EX)
            call = rename(m, answers, f"old{i}", f"new{i}")
            closing = start_close(os.close, fd)
            os.fsync(many)  # Wait until the daemon has processed the close.
            kill(m)
            answers.let_go()
            call.returned()
            closing.returned()
            lock_in_time(open_lock(other, f"new{i}"))


def test_late_link_does_not_report_a_lost_lease():
    """link(2) does not report a lease that was lost before the call could return."""
    with mounted("ttl=1s") as (m, other, answers):
        os.close(os.open(m.path("file"), os.O_CREAT | os.O_EXCL))
        answers.keep_behind("file", "lock")
        call = Call(os.link, m.path("file"), m.path("lock"))
        wait_for(lambda: answers.held)
        wait_for(lambda: not os.path.exists(other.path("lock")) or is_free(other, "lock"))
        answers.let_go()
        with fails("ETIMEDOUT"):
            call.returned()

"""-o rate= delays flock and fcntl.  A blocking call never fails because of the rate."""
import contextlib
import fcntl
import os
import signal
import subprocess
import sys
import time

from blocking_calls import Call, waits
from cluster import wait_for
from daemon_crash import kill
from lock_files import open_lock
from mountlib import NOBODY, Mount, in_child, is_blocked, show

# seconds: 8
OPTIONS = None


def limited(m):
    """Return the number of requests that the current daemon has delayed or refused."""
    with open(m.path(".holdfast", "metrics"), encoding="utf-8") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("holdfast_mount_rate_limited_total"))


def start_delayed(m, fd):
    before = limited(m)
    call = Call(fcntl.flock, fd, fcntl.LOCK_EX)
    wait_for(lambda: limited(m) > before)
    return call


@contextlib.contextmanager
def signal_handler():
    """Handle SIGUSR1, and let the kernel restart the interrupted call."""
    old = signal.signal(signal.SIGUSR1, lambda *_: None)
    signal.siginterrupt(signal.SIGUSR1, False)
    try:
        yield
    finally:
        signal.signal(signal.SIGUSR1, old)


def interrupt_until(call, condition):
    def step():
        with contextlib.suppress(ProcessLookupError):
            signal.pthread_kill(call.ident, signal.SIGUSR1)
        time.sleep(0.1)
        return condition()

    wait_for(step)


def test_calls_are_delayed():
    with Mount("rate=20/s:1") as m:
        fd = open_lock(m, "job")
        began = time.monotonic()
        for call in (fcntl.flock, fcntl.lockf):
            for flags in (0, fcntl.LOCK_NB) * 3:
                call(fd, fcntl.LOCK_EX | flags)
                call(fd, fcntl.LOCK_UN)
        assert time.monotonic() - began >= 11 / 20
        os.close(fd)


def test_many_blocking_calls_all_succeed():
    with Mount("rate=100/s:1") as m:
        fds = [open_lock(m, f"job{i}") for i in range(300)]  # Longer than a non-blocking call would wait.
        began = time.monotonic()
        for call in [Call(fcntl.flock, fd, fcntl.LOCK_EX) for fd in fds]:
            call.returned()
        assert time.monotonic() - began >= 299 / 100
        for fd in fds:
            os.close(fd)


def test_delay_affects_neither_unlocks_nor_other_users():
    with Mount("rate=1/h:1,allow_other") as m:
        os.chmod(m.dir, 0o1777)
        fd = open_lock(m, "job")
        fcntl.flock(fd, fcntl.LOCK_EX)
        with subprocess.Popen(["flock", m.path("delayed"), "true"]) as delayed:
            try:
                wait_for(lambda: limited(m) == 1)
                fcntl.flock(fd, fcntl.LOCK_UN)
                in_child(lambda: fcntl.flock(open_lock(m, "other"), fcntl.LOCK_EX), uid=NOBODY)
                assert is_blocked(delayed.pid)
            finally:
                delayed.terminate()
            assert delayed.wait(60) == -signal.SIGTERM
        assert subprocess.run(["flock", "-w", "0.1", "-E", "9", m.path("job"), "true"], check=False).returncode == 9
        os.close(fd)


def test_unmount_fails_delayed_calls():
    with Mount("rate=1/h:1") as m:
        subprocess.run(["flock", m.path("job"), "true"], check=True)
        code = "import fcntl, sys; fcntl.flock(open(sys.argv[1], 'a'), fcntl.LOCK_EX)"
        with subprocess.Popen([sys.executable, "-c", code, m.path("job")], stderr=subprocess.DEVNULL) as delayed:
            wait_for(lambda: limited(m) == 1)
            assert is_blocked(delayed.pid)
            m.process.shut_down()
            assert delayed.wait(60) == 1


def test_signals_do_not_starve_a_delayed_call():
    """The signals come faster than the queue drains, so the call succeeds only if it keeps its place."""
    with Mount("rate=20/s:1") as m, signal_handler():
        fds = [open_lock(m, f"job{i}") for i in range(11)]
        call = None

        def compete(fd):
            while call is None or call.is_alive():
                fcntl.flock(fd, fcntl.LOCK_EX)

        competitors = [Call(compete, fd) for fd in fds[1:]]
        wait_for(lambda: limited(m) >= 20)
        call = Call(fcntl.flock, fds[0], fcntl.LOCK_EX)
        interrupt_until(call, lambda: not call.is_alive())
        for thread in (call, *competitors):
            thread.returned()
        for fd in fds:
            os.close(fd)


def test_restarted_waiter_needs_no_token():
    with Mount("rate=2/s:1") as m, signal_handler():
        holder, waiter = open_lock(m, "job"), open_lock(m, "job")
        fcntl.flock(holder, fcntl.LOCK_EX)
        call = Call(fcntl.flock, waiter, fcntl.LOCK_EX)
        counts = []

        def had_four_free_restarts():  # On a slow machine some restarts miss their place and are delayed.
            counts.append(limited(m))
            return len(counts) > 4 and counts[-1] == counts[-5]

        interrupt_until(call, had_four_free_restarts)
        os.close(holder)
        call.returned()
        os.close(waiter)


def test_restart_keeps_waiters_and_delayed_calls():
    """Each new daemon starts with a full bucket of one token, which goes to the oldest delayed call."""
    with Mount("rate=1/h:1") as m:
        holder = open_lock(m, "job")
        fcntl.flock(holder, fcntl.LOCK_EX)
        fds = [open_lock(m, name) for name in ("job", "second", "third")]
        waiter, second, third = [start_delayed(m, fd) for fd in fds]
        kill(m)
        wait_for(lambda: show(m.path("job"))["waiters"] == "1")
        assert waits(second) and waits(third)
        kill(m)  # The waiter has passed the limit, so it needs no further token.
        second.returned()
        os.close(holder)
        waiter.returned()
        assert waits(third)
        kill(m)
        third.returned()
        for fd in fds:
            os.close(fd)

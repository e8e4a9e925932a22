"""A cycle of fcntl waits is detected even if the mount itself has downgraded one of its locks."""
import fcntl
import os
import struct
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import wait_for
from daemon_crash import kill
from races import attempt, handled_signal, racing, syscall

OPTIONS = None


def downgrade_under_flock(race, thread, fd):
    """The hold stays exclusive until the flock lock that shares it is released."""
    thread.submit(fcntl.lockf, fd, fcntl.LOCK_EX).result(60)
    thread.submit(fcntl.flock, fd, fcntl.LOCK_EX).result(60)
    thread.submit(fcntl.lockf, fd, fcntl.LOCK_SH).result(60)
    kill(race.mounts[0])
    thread.submit(fcntl.flock, fd, fcntl.LOCK_UN).result(60)


def interrupt_granted_upgrade(race, thread, fd):
    thread.submit(fcntl.lockf, fd, fcntl.LOCK_SH).result(60)
    caller = thread.submit(threading.current_thread).result(60)
    race.gate.close()
    whole_file = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
    upgrade = thread.submit(attempt, syscall, "fcntl", fd, fcntl.F_SETLKW, whole_file)
    wait_for(lambda: race.gate.withheld)
    with handled_signal() as interrupt:
        interrupt(caller)
        assert upgrade.result(60) == "EINTR"
    race.gate.open()


def check_cycle_is_detected(acquire_shared):
    with ThreadPoolExecutor(1) as first, ThreadPoolExecutor(1) as second, racing("timeout=60s") as race:
        ours, theirs = (host.open("job", os.O_CREAT | os.O_RDWR) for host in race.hosts())
        acquire_shared(race, first, ours)
        second.submit(fcntl.lockf, theirs, fcntl.LOCK_SH).result(60)  # Waits for the downgrade.
        # The ranges differ, so only the search through the holders' threads can find the cycle.
        waiter = race.queue(lambda: first.submit(fcntl.lockf, ours, fcntl.LOCK_EX, 1, 0).result(120))
        try:
            result = second.submit(attempt, fcntl.lockf, theirs, fcntl.LOCK_EX, 1, 1).result(60)
            assert result in ("EDEADLK", "EDEADLOCK"), result
        finally:
            fcntl.lockf(theirs, fcntl.LOCK_UN)
            waiter.returned()
            fcntl.lockf(ours, fcntl.LOCK_UN)


def test_cycle_is_detected_after_a_downgrade_under_flock_and_a_daemon_restart():
    check_cycle_is_detected(downgrade_under_flock)


def test_cycle_is_detected_after_an_upgrade_was_rolled_back():
    check_cycle_is_detected(interrupt_granted_upgrade)

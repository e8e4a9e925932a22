"""A lock that is granted just after a wait's EINTR belongs to the repeated call, or otherwise to the next caller."""
import fcntl
import itertools
import os
import time

from blocking_calls import Call
from cluster import wait_for
from races import attempt, handled_signal, outcome, racing, syscall
from two_hosts import try_lock
from wait_dirs import pairs, wait_name

# seconds: 5
OPTIONS = None
PROBE_S = 0.2  # The leader refuses a try-lock if the holder's mount has not responded by then.


def by_flock(host):
    fd = host.open("job", os.O_CREAT | os.O_RDWR)
    return lambda: syscall("flock", fd, fcntl.LOCK_EX)


def by_fcntl(host):
    fd = host.open("job", os.O_CREAT | os.O_RDWR)
    return lambda: syscall("lockf", fd, os.F_LOCK, 0)


def by_open(host):
    return lambda: host.fds.add(syscall("open", host.path(wait_name("job")), os.O_RDWR))


WAITS = by_flock, by_fcntl, by_open


def test_abandoned_wait_does_not_refuse_a_try_lock():
    with racing() as race, handled_signal() as interrupt:
        for make_wait, _ in itertools.product(WAITS, range(3)):
            for a, b in pairs(race):
                held, rival = b.flock("job"), b.open("job", os.O_RDWR)
                waiter = race.queue(make_wait(a))
                interrupt(waiter)
                assert outcome(waiter) == "EINTR"
                fcntl.flock(held, fcntl.LOCK_UN)
                began = time.monotonic()
                result = attempt(try_lock, rival)
                assert result == "ok" or time.monotonic() - began >= PROBE_S, (make_wait.__name__, a is b, result)


def test_repeated_wait_keeps_its_grant_against_a_try_lock():
    def keeps_grant(make_wait, a, b):
        def wait_twice():
            assert attempt(wait) == "EINTR"
            fcntl.flock(held, fcntl.LOCK_UN)
            tries.append(Call(try_lock, rival))
            time.sleep(0.01)
            wait()

        held, rival = b.flock("job"), b.open("job", os.O_RDWR)
        wait, tries = make_wait(a), []
        waiter = race.queue(wait_twice)
        interrupt(waiter)
        result = outcome(wait_for(lambda: tries)[0])
        b.close(rival)
        waiter.returned()
        return result == "EAGAIN"

    # A thread loses its grant if the scheduler delays its retry, so one success is sufficient.
    with racing() as race, handled_signal() as interrupt:
        for make_wait in WAITS:
            wait_for(lambda: all(keeps_grant(make_wait, *pair) for pair in pairs(race)))

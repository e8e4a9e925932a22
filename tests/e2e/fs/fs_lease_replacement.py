"""A lock replaces its caller's O_EXCL lease, but does not hide the loss of that lease."""
import contextlib
import fcntl
import itertools
import os
import signal

from fs_command_order import break_lease_during_flock
from fs_lock_by_path import OldLevelGate
from mountlib import wait_until
from races import EXCL, attempt, check_all, outcome, racing

# seconds: 4
OPTIONS = None
TRY_LOCK = fcntl.LOCK_EX | fcntl.LOCK_NB
LEASES = tuple(itertools.product(("defaults", "files"), ("job", ".holdfast")))


class NoPreconditionGate(OldLevelGate):
    level = 6


@contextlib.contextmanager
def old_cluster(option):
    """Yield a Race whose gated mount sends no preconditions, and the list of the loss signals that it has sent."""
    signals = []
    before = signal.signal(signal.SIGURG, lambda *_: signals.append(True))
    try:
        with racing("ttl=10m,lost=URG," + option, option, gate_class=NoPreconditionGate) as race:
            yield race, signals
    finally:
        signal.signal(signal.SIGURG, before)


def test_lock_replaces_a_live_lease_below_level_7():
    def check(option, name):
        with old_cluster(option) as (race, signals):
            a, b = race.hosts()
            fd = a.open(name, EXCL)
            assert (attempt(fcntl.flock, fd, TRY_LOCK), attempt(os.fsync, fd)) == ("ok", "ok")
            rival = b.open(name)
            assert attempt(fcntl.flock, rival, TRY_LOCK) == "EAGAIN"
            fcntl.flock(fd, fcntl.LOCK_UN)
            assert attempt(fcntl.flock, rival, TRY_LOCK) == "ok"
            assert not signals

    check_all(check, LEASES)


def test_creator_learns_of_a_break_during_flock_below_level_7():
    def check(option, name):
        with old_cluster(option) as (race, signals):
            a, b = race.hosts()
            results = break_lease_during_flock(race, a, name, a.open(name, EXCL))
            assert results == ("ESTALE",) * 3, results
            wait_until(lambda: signals)
            wait_until(lambda: attempt(b.open, name, EXCL) == "ok")

    check_all(check, LEASES)


def test_creator_does_not_share_the_name_with_its_successor_below_level_7():
    def check(option, name):
        with old_cluster(option) as (race, signals):
            a, b = race.hosts()
            fd = a.open(name, EXCL)
            thread = race.gate.start_held(fcntl.flock, fd, TRY_LOCK)
            race.gate.pause_events()
            race.break_lock(a, name)
            b.open(name, EXCL)
            race.gate.deliver()
            assert outcome(thread) in ("ESTALE", "EAGAIN"), outcome(thread)
            wait_until(lambda: signals)
            assert attempt(os.fsync, fd) == "ESTALE"

    check_all(check, LEASES)

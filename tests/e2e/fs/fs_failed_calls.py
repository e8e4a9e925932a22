"""A call that fails has no effect, a call that takes effect succeeds, and each call gets its own result."""
import fcntl
import itertools
import os
import struct
import threading
import time

from blocking_calls import Call, waits
from cluster import wait_for
from gate import COMMAND
from mountlib import fails
from races import (CHANGES, WINDOW_S, attempt, check_all, create_exclusively, handled_signal, outcome, populate, racing,
                   run_concurrently, snapshot, syscall)
from two_hosts import try_lock

# seconds: 15
OPTIONS = None


def wait_flock(fd):
    syscall("flock", fd, fcntl.LOCK_EX)


def wait_fcntl(fd):
    syscall("fcntl", fd, fcntl.F_SETLKW, struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0))


def test_signal_does_not_interrupt_a_sent_change():
    with racing("persist") as race, handled_signal() as interrupt:
        def check(name):
            (a, b), (_, reference) = race.hosts(), race.hosts()
            populate(b)
            populate(reference)
            Call(*CHANGES[name](reference)).returned()
            thread = race.gate.start_held(*CHANGES[name](a))
            interrupt(thread)
            thread.join(WINDOW_S)
            race.gate.deliver()
            result = outcome(thread)
            assert result == "ok", f"the call returned {result} and left {snapshot(b)}"
            assert snapshot(b) == snapshot(reference), f"the call left {snapshot(b)}"

        check_all(check, itertools.product(CHANGES))


def test_signal_interrupts_a_wait_for_a_lock():
    with racing("files") as race, handled_signal() as interrupt:
        for wait in wait_flock, wait_fcntl:
            a, b = race.hosts()
            held = b.flock("lock")
            waiter = race.queue(wait, a.open("lock"))
            interrupt(waiter)
            with fails("EINTR"):
                waiter.returned()
            fcntl.flock(held, fcntl.LOCK_UN)
            Call(fcntl.flock, held, fcntl.LOCK_EX).returned()  # The interrupted request leaves no lock behind.


def test_descriptor_that_repeats_an_interrupted_wait_counts_as_locked():
    def wait_twice(first, second):
        results.append(attempt(wait_fcntl, first))
        wait_fcntl(second)

    with racing() as race, handled_signal() as interrupt:
        (a, b), results = race.hosts(), []
        first, second, holder = (os.open(host.path("job"), os.O_RDWR | os.O_CREAT | os.O_TRUNC) for host in (a, a, b))
        wait_fcntl(holder)
        thread = Call(wait_twice, first, second)
        wait_for(lambda: b"waiters=1" in os.getxattr(b.path("job"), "user.holdfast.report"))
        interrupt(thread)
        assert wait_for(lambda: results) == ["EINTR"]
        fcntl.lockf(holder, fcntl.LOCK_UN)
        thread.returned()
        fcntl.lockf(first, fcntl.LOCK_UN)
        for fd in holder, first, second:
            os.close(fd)
        race.settle()
        assert not os.path.exists(b.path("job")), "the close has stored a file, as if the descriptor had never locked"


def test_grant_to_an_interrupted_wait_is_released():
    """The grant arrives while the mount waits for a restart of the call.  That wait is short, so the test repeats."""
    with racing("files") as race, handled_signal() as interrupt:
        for wait in (wait_flock, wait_fcntl) * 3:
            a, b = race.hosts()
            b.write("lock", b"text")
            waiter = race.gate.start_applied(wait, a.open("lock"))
            interrupt(waiter)
            assert outcome(waiter) == "EINTR"
            race.gate.open()
            Call(wait, b.open("lock")).returned()


def test_failed_flock_upgrade_keeps_the_upgrade_of_another_thread():
    with racing() as race:
        a, b = race.hosts()
        fd, rival = (host.open("job", os.O_CREAT | os.O_RDWR) for host in (a, b))
        for shared in fd, rival:
            fcntl.flock(shared, fcntl.LOCK_SH)
        refused = race.gate.start_applied(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        fcntl.flock(rival, fcntl.LOCK_UN)
        granted = race.gate.start_applied(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        race.gate.release()
        outcome(refused)
        assert outcome(granted) == "ok"
        assert attempt(fcntl.flock, rival, fcntl.LOCK_SH | fcntl.LOCK_NB) == "EAGAIN"
        os.fsync(fd)


def test_interrupted_wait_keeps_the_grant_of_another_thread():
    """The holder unlocks while the cancellation of the first thread's request is in flight."""
    with racing("files") as race, handled_signal() as interrupt:
        a, b = race.hosts()
        b.write("lock", b"text")
        fd, held = a.open("lock"), b.open("lock")
        fcntl.lockf(held, fcntl.LOCK_EX)
        first = race.queue(wait_fcntl, fd)
        second = Call(wait_fcntl, fd)
        wait_for(lambda: waits(second))
        race.settle()
        race.gate.hold(COMMAND)
        interrupt(first)
        # The mount delays the cancellation in case the call is restarted, and it need not send one at all.
        end = time.monotonic() + 8 * WINDOW_S
        wait_for(lambda: race.gate.held_requests() or time.monotonic() > end)
        fcntl.lockf(held, fcntl.LOCK_UN)
        second.join(WINDOW_S)
        race.gate.deliver()
        assert outcome(first) in ("EINTR", "ok")
        second.returned()
        race.settle()
        with fails("EAGAIN"):
            try_lock(held, fcntl.lockf)
        os.fsync(fd)


def repeat_after_signal(race, call, meanwhile):
    """Signal a call after the cluster has applied it, run `meanwhile`, and return the result of the same thread's
    next call.  The lookups that follow the first command are held, so that the signal can interrupt them."""
    returned, proceed = threading.Event(), threading.Event()

    def caller():
        attempt(call)
        returned.set()
        proceed.wait(60)
        call()

    with handled_signal() as interrupt:
        thread = race.gate.start_applied(caller, holds_queries=True)
        returned.wait(WINDOW_S)
        interrupt(thread)
        returned.wait(WINDOW_S)
        race.gate.release()
        wait_for(returned.is_set)
    meanwhile()
    proceed.set()
    return outcome(thread)


def hosts_with_symlink(race):
    """Resolving `current` needs a query, which a signal can interrupt."""
    a, b = race.hosts()
    b.mkdir("v1")
    os.symlink("v1", b.path("current"))
    return a, b


def test_create_does_not_get_the_result_of_an_interrupted_create():
    with racing("persist") as race:
        a, b = hosts_with_symlink(race)

        def replace():
            b.unlink("v1/lock")
            b.create("v1/lock", b"other host")

        result = repeat_after_signal(race, lambda: create_exclusively(a.path("current/lock")), replace)
        assert result == "EEXIST", f"O_EXCL of another host's file returned {result}"
        assert a.read("current/lock") == b"other host"


def test_unlink_does_not_get_the_result_of_an_interrupted_unlink():
    with racing("persist") as race:
        a, b = hosts_with_symlink(race)
        b.create("v1/lock")
        result = repeat_after_signal(race, lambda: a.unlink("current/lock"), lambda: b.create("v1/lock"))
        assert (result, b.names("v1")) == ("ok", []), f"unlink returned {result} and left {b.names('v1')}"


def test_unlink_removes_one_file_when_a_symlink_in_its_path_is_switched():
    with racing("persist") as race:
        a, b = race.hosts()
        for color in "blue", "green":
            b.mkdir(color)
            b.create(color + "/lock")
            os.symlink(a.path(color), os.path.join(a.mount.base, color))
        current = os.path.join(a.mount.base, "blue")
        race.gate.hold_queries(a.lock_name("blue"))  # The kernel has then followed the symlink.
        thread = Call(os.unlink, current + "/lock")
        wait_for(race.gate.held_requests)
        os.rename(os.path.join(a.mount.base, "green"), current)
        race.gate.deliver(COMMAND)
        wait_for(lambda: race.gate.held_requests() or not thread.is_alive())
        thread.join(WINDOW_S)
        race.gate.deliver()
        thread.returned()
        left = b.names("blue") + b.names("green")
        assert len(left) == 1, f"one unlink removed {2 - len(left)} files"


def check_succeeds_despite(race, call, meanwhile):
    """Run `meanwhile` after the cluster has applied the call's command, and before the mount learns the result."""
    thread = race.gate.start_applied(*call, holds_queries=True)
    thread.join(WINDOW_S)
    meanwhile()
    race.gate.release()
    result = outcome(thread)
    assert result == "ok", f"the call took effect but returned {result}"


def check_link_succeeds_despite(change_source):
    def check(options):
        with racing(options) as race:
            a, b = race.hosts()
            b.write("source", b"first")
            b.write("replacement", b"second")
            b.mkdir("side")
            # A long path exposes a mount that makes the kernel resolve it again after the commit.
            source = "side/../" * 300 + "source"
            check_succeeds_despite(race, (a.link, source, "target"), lambda: change_source(b))
            assert a.read("target") == b.read("target") == b"first"

    check_all(check, [("files",), ("persist",)])


def test_link_succeeds_when_its_source_is_then_removed():
    check_link_succeeds_despite(lambda host: host.unlink("source"))


def test_link_succeeds_when_its_source_is_then_replaced():
    check_link_succeeds_despite(lambda host: host.rename("replacement", "source"))


def test_mkdir_succeeds_when_a_directory_in_its_path_is_then_removed():
    with racing("persist") as race:
        a, b = race.hosts()
        b.mkdir("side")
        check_succeeds_despite(race, (os.mkdir, a.path("side/../new")), lambda: os.rmdir(b.path("side")))
        assert b.names() == ["new"]


def test_unlink_succeeds_when_its_directory_is_then_replaced():
    with racing("persist") as race:
        a, b = race.hosts()
        b.mkdir("live")
        b.mkdir("staging")
        b.create("live/last")
        unlink = race.gate.start_applied(a.unlink, "live/last")
        race.gate.is_closed = False  # Only the result of the unlink stays held.
        rename = Call(a.rename, "staging", "live")
        rename.join(2 * WINDOW_S)
        race.gate.release()
        result = outcome(unlink)
        assert result == "ok", f"unlink removed the file but returned {result}"
        rename.returned()


def test_unlink_of_an_own_lease_succeeds_during_concurrent_rmdir():
    with racing("files") as race:
        _, host = race.hosts()

        def use_directory(name):
            attempt(host.mkdir, "jobs")
            if attempt(create_exclusively, host.path("jobs/" + name)) == "ok":
                host.unlink("jobs/" + name)
            attempt(os.rmdir, host.path("jobs"))

        run_concurrently(use_directory, use_directory, use_directory)


def test_failed_link_creates_no_name_during_concurrent_replacement():
    with racing("files") as race:
        observer, host = race.hosts()

        def replace(_):
            host.write("next", b"text")
            host.rename("next", "source")
            attempt(host.unlink, "source")

        def link(name):
            result = attempt(host.link, "source", name)
            if result == "ok":
                host.unlink(name)
            else:
                assert not os.path.exists(observer.path(name)), f"link created the name but returned {result}"

        run_concurrently(replace, link, link)

"""The cluster checks the preconditions of a call in the step that applies it, so no other host can act in between."""
import fcntl
import itertools
import os
import time

from blocking_calls import Call
from cluster import wait_for
from gate import QUERY
from race_steps import before_each_command
from races import EXCL, WINDOW_S, attempt, check_all, outcome, racing, run_concurrently

# seconds: 12
OPTIONS = None
CREATE = os.O_CREAT | os.O_RDWR


def has_name(host, fd, name="job"):
    """Return whether the name refers to the descriptor's file."""
    try:
        return os.stat(host.path(name)).st_ino == os.fstat(fd).st_ino
    except FileNotFoundError:
        return False


def lock_and_verify(host):
    """Lock a file that its holders remove, and retry until the locked file still has its name."""
    for _ in range(20):
        fd = host.open("job", CREATE)
        if attempt(fcntl.flock, fd, fcntl.LOCK_EX) == "ok" and has_name(host, fd):
            result = attempt(os.write, fd, b"holder")
            assert result == "ok", f"the first write of a verified holder returned {result}"
            return fd
        host.close(fd)
    raise AssertionError("the locked file never had its name")


def test_unlink_by_the_holder_keeps_the_file_of_the_next_holder():
    def check(other_options):
        with racing("", other_options) as race:
            a, b = race.hosts()
            fd = lock_and_verify(a)
            successor = race.queue(lock_and_verify, b)
            unlink = race.gate.start_held(a.unlink, "job")
            before_each_command(race, unlink, lambda: successor.join(WINDOW_S))
            unlink.returned()
            a.close(fd)
            fd = successor.returned()
            race.settle()
            assert has_name(b, fd), "the file of the next holder lost its name"

    check_all(check, [("",), ("files",)])


def test_unlink_fails_when_another_host_locks_the_file_first():
    with racing() as race:
        def check(lock, mode):
            a, b = race.hosts()
            b.write("job", b"text")
            unlink = race.gate.start_held(a.unlink, "job")
            fd = b.open("job")
            lock(fd, getattr(fcntl, mode))
            race.gate.deliver()
            result = outcome(unlink)
            assert result == "EPERM", f"unlink returned {result}"
            assert has_name(b, fd), "the locked file lost its name"

        check_all(check, itertools.product((fcntl.flock, fcntl.lockf), ("LOCK_EX", "LOCK_SH")))


def small_file(race, a, b):
    """Create `job`, and return the function with which the other host frees the name."""
    a.write("job", b"first")
    return lambda: b.unlink("job")


def own_lease(race, a, b):
    a.create("job")
    return lambda: race.break_lock(b, "job")


def own_flock(race, a, b):
    a.flock("job")
    return lambda: race.break_lock(b, "job")


def new_lease(host):
    return host.open("job", EXCL)


def new_locked_file(host):
    host.write("job", b"second")
    return host.flock("job")


def new_locked_name(host):
    return host.flock("job")


def check_replacement_survives(call, replacements=(new_lease, new_locked_file, new_locked_name)):
    """While the command of call(host) is held, another host replaces `job` with a lock of its own."""
    with racing() as race:
        def check(original, replacement):
            a, b = race.hosts()
            a.write("source", b"text")
            remove = original(race, a, b)
            thread = race.gate.start_held(call, a)
            if not thread.is_alive():  # The mount has rejected the call without a command.
                race.gate.deliver()
                assert outcome(thread) != "ok", "the call succeeded without a command"
                return
            remove()
            fd = replacement(b)
            token = b.token("job")
            race.gate.deliver()
            result = outcome(thread)
            race.settle()
            assert has_name(b, fd), f"the call returned {result}, and the other holder's file lost its name"
            assert b.has_token("job") and b.token("job") == token, f"the call returned {result} and ended the hold"

        check_all(check, itertools.product((small_file, own_lease, own_flock), replacements))


def test_unlink_keeps_a_lock_that_has_replaced_the_file():
    check_replacement_survives(lambda host: host.unlink("job"))


def test_unlink_is_not_refused_when_a_file_of_the_caller_replaces_the_entry():
    """The other host renames a second name of the locked file onto the entry, before each query of the call in turn."""
    with racing("", "files") as race:
        for n_queries in range(10):
            a, b = race.hosts()
            b.write("job", b"old")
            b.write("held", b"text")
            b.link("held", "second")
            fcntl.flock(a.open("held"), fcntl.LOCK_EX)
            race.gate.hold(QUERY)
            thread = Call(a.unlink, "job")
            for _ in range(n_queries):
                wait_for(lambda: race.gate.held_requests() or not thread.is_alive())
                race.gate.deliver(QUERY)
            b.rename("second", "job")
            race.gate.deliver()
            result = outcome(thread)
            assert result in ("ok", "ENOENT"), f"unlink returned {result} for a rename after {n_queries} queries"


def test_rename_keeps_a_lock_that_has_replaced_the_source():
    check_replacement_survives(lambda host: host.rename("job", "moved"))


def test_rename_keeps_a_lock_that_has_replaced_the_target():
    check_replacement_survives(lambda host: host.rename("source", "job"), (new_lease, new_locked_name))


def test_truncating_open_succeeds_when_the_file_is_replaced_repeatedly():
    def check(options):
        with racing(options) as race:
            a, b = race.hosts()
            b.write("file", b"text")

            def replace():
                b.unlink("file")
                b.write("file", b"text")

            thread = race.gate.start_held(a.open, "file", os.O_WRONLY | os.O_CREAT | os.O_TRUNC)
            before_each_command(race, thread, replace)
            result = outcome(thread)
            assert result == "ok", f"open returned {result}"

    check_all(check, [("",), ("files",)])


def test_truncating_open_succeeds_during_concurrent_unlink():
    with racing() as race:
        _, host = race.hosts()

        def truncate(_):
            os.close(os.open(host.path("file"), os.O_WRONLY | os.O_CREAT | os.O_TRUNC))

        def remove(_):
            attempt(host.unlink, "file")
            time.sleep(0.001)

        run_concurrently(truncate, truncate, truncate, remove, remove, remove)


def test_link_racing_with_a_rename_to_its_target_fails_as_on_a_local_disk():
    with racing("persist") as race:
        a, b = race.hosts()
        b.write("old", b"text")
        link = race.gate.start_held(a.link, "old", "new")
        b.rename("old", "new")
        race.gate.deliver()
        result = outcome(link)
        assert result in ("EEXIST", "ENOENT"), f"link returned {result}"
        assert b.names() == ["new"]

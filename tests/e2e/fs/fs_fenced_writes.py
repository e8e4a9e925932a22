"""A change through a descriptor that holds a lock or a lease has no effect once that hold has ended."""
import fcntl
import itertools
import os

from cluster import wait_for
from races import EXCL, SHORT_SESSION, SHORT_TTL_MS, attempt, check_all, outcome, racing

# seconds: 20
OPTIONS = None


def write(fd):
    os.pwrite(fd, b"stale", 0)


def ftruncate(fd):
    os.ftruncate(fd, 1)


def fchmod(fd):
    os.fchmod(fd, 0o600)


def futimens(fd):
    os.utime(fd, (1000, 1000))


CHANGES = (write, ftruncate, fchmod, futimens)
LOCKS = (fcntl.flock, fcntl.lockf)


def locked(host, lock):
    host.write("data", b"first holder")
    fd = host.open("data")
    lock(fd, fcntl.LOCK_EX)
    return fd


def leased(host):
    fd = host.open("data", EXCL)
    os.write(fd, b"first holder")
    return fd


def state(host):
    """Return the file's attributes and contents.  On a default mount, the file must be unlocked."""
    status = os.stat(host.path("data"))
    return oct(status.st_mode), status.st_mtime_ns, host.read("data")


def take_over(host):
    """Lock, write and unlock the file as its next holder.  Return the resulting state."""
    fd = host.open("data", os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    os.pwrite(fd, b"second holder", 0)
    fcntl.flock(fd, fcntl.LOCK_UN)
    return state(host)


def check_rejected(race, thread, host, expected, errors=("ESTALE",)):
    result = outcome(thread)
    race.settle()
    assert state(host) == expected, f"the call returned {result} and changed {expected} to {state(host)}"
    assert result in errors, f"the call returned {result}"


def check_broken_lock(options):
    with racing(options) as race:
        def check(lock, change):
            a, b = race.hosts()
            thread = race.gate.start_held(change, locked(a, lock))
            race.break_lock(b, "data")
            expected = take_over(b)
            race.gate.deliver()
            check_rejected(race, thread, b, expected)

        check_all(check, itertools.product(LOCKS, CHANGES))


def test_change_under_a_broken_lock_fails_on_a_default_mount():
    check_broken_lock("")


def test_change_under_a_broken_lock_fails_with_files():
    check_broken_lock("files")


def test_change_under_an_expired_lock_fails():
    """The mount cannot always know that a command of an expired session did not run, so ETIMEDOUT is correct too."""
    with racing("files," + SHORT_SESSION, "files") as race:
        hosts = {case: race.hosts() for case in itertools.product(LOCKS, CHANGES)}
        fds = {case: locked(a, case[0]) for case, (a, _) in hosts.items()}
        threads = {case: race.gate.start_held(case[1], fd) for case, fd in fds.items()}
        race.expire_session()
        expected = {case: take_over(b) for case, (_, b) in hosts.items()}
        race.gate.reconnect()

        def check(*case):
            check_rejected(race, threads[case], hosts[case][1], expected[case], ("ESTALE", "ETIMEDOUT"))

        check_all(check, hosts)


def test_change_under_a_broken_lease_fails():
    with racing("files") as race:
        def check(change):
            a, b = race.hosts()
            thread = race.gate.start_held(change, leased(a))
            race.break_lock(b, "data")
            expected = take_over(b)
            race.gate.deliver()
            check_rejected(race, thread, b, expected)

        check_all(check, itertools.product(CHANGES))


def test_change_under_an_expired_lease_fails():
    """The gate holds the automatic renewals too, so the leases expire while the session stays valid."""
    with racing("files") as race:
        hosts = {change: race.hosts() for change in CHANGES}
        fds = {change: leased(a) for change, (a, _) in hosts.items()}
        for fd in fds.values():
            os.setxattr(fd, "user.holdfast.ttl_ms", b"%d" % SHORT_TTL_MS)
        threads = {change: race.gate.start_held(change, fd) for change, fd in fds.items()}
        wait_for(lambda: not any(b.names() for _, b in hosts.values()))
        expected = {change: take_over(b) for change, (_, b) in hosts.items()}
        race.gate.deliver()
        check_all(lambda change: check_rejected(race, threads[change], hosts[change][1], expected[change]),
                  itertools.product(CHANGES))


def test_write_to_a_renamed_api_lease_spares_the_file_at_its_old_name():
    with racing("", "files") as race, race.client() as client:
        client.open_session()

        def check(index):
            hosts = race.hosts()
            old, new = hosts[0].lock_name("old"), hosts[0].lock_name("new")
            token = client.command("acquire", [old], f7="api", f9=2, f13=600_000)["token"]
            assert client.command("write", [old], f8=token, f18="kept", f23=0o644)["code"] == "ok"
            assert client.command("rename", [old, new], f8=token)["code"] == "ok"
            fd = hosts[index].open("new")
            assert client.command("release", [new], f8=token)["code"] == "ok"
            result = attempt(write, fd)
            assert (result, hosts[1].read("old")) == ("ESTALE", b"kept")

        check_all(check, itertools.product(range(2)))

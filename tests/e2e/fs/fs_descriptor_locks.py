"""A descriptor carries exactly the locks that were granted through it."""
import fcntl
import itertools
import os

from cluster import wait_for
from daemon_crash import kill
from race_steps import lose
from races import EXCL, attempt, check_all, outcome, racing

# seconds: 10
OPTIONS = None
CREATE = os.O_CREAT | os.O_RDWR
TRY = fcntl.LOCK_EX | fcntl.LOCK_NB
LOCKS = (fcntl.flock, fcntl.lockf)


def rival_result(race, host, name):
    """Return the result of another host's attempt to lock the name, after the releases in flight."""
    race.settle()
    fd = host.open(name, CREATE)
    result = attempt(fcntl.flock, fd, TRY)
    host.close(fd)
    return result


def pinned_lease(host, name):
    fd = host.open(name, EXCL)
    os.write(fd, b"renew\n")
    return fd


def lost_lease(race, host):
    fd = host.open("job", EXCL)
    race.break_lock(host, "job")
    wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")
    return fd


def reopened_lost_lease(race, host):
    creator, fd = host.open("job", EXCL), host.open("job")
    race.break_lock(host, "job")
    wait_for(lambda: attempt(os.fsync, creator) == "ESTALE")
    return fd


def removed_lease(_, host):
    fd = host.open("job", EXCL)
    host.unlink("job")
    return fd


def removed_lock(_, host):
    fcntl.lockf(fd := host.open("job", CREATE), TRY)
    host.unlink("job")
    return fd


def removed_pid_file(_, host):
    fcntl.lockf(fd := host.open("job", CREATE), TRY)
    os.write(fd, b"123\n")
    host.unlink("job")
    return fd


def test_descriptor_of_an_ended_lease_or_removed_name_releases_no_later_lock():
    def check(end, restarts):
        a, b = race.hosts()
        old = end(race, a)
        fcntl.lockf(new := a.open("job", CREATE), fcntl.LOCK_EX)
        if restarts:
            kill(race.mounts[0])
        attempt(fcntl.lockf, old, fcntl.LOCK_UN)
        assert rival_result(race, b, "job") == "EAGAIN", "after the unlock"
        a.close(old)
        assert rival_result(race, b, "job") == "EAGAIN", "after the close"
        os.fsync(new)
        a.close(a.open("job"))
        assert rival_result(race, b, "job") == "ok", "after the close of a live descriptor"

    ends = (lost_lease, reopened_lost_lease, removed_lease, removed_lock, removed_pid_file)
    for options in ("", "files"):
        with racing(options) as race:
            check_all(check, [*itertools.product(ends, [False]), (removed_lock, True)])


def test_two_descriptors_of_another_holders_ended_lease_remain_one_file():
    with racing() as race:
        a, b = race.hosts()
        b.open("job", EXCL)
        first, second = a.open("job"), a.open("job")
        b.unlink("job")
        fcntl.lockf(first, TRY)
        fcntl.lockf(second, fcntl.LOCK_UN)
        assert rival_result(race, b, "job") == "ok"
        fcntl.lockf(a.open("job", CREATE), TRY)
        a.close(second)
        assert rival_result(race, b, "job") == "EAGAIN"


def test_any_descriptor_of_a_shared_lease_releases_the_lock_beside_it():
    def check(restarts):
        a, _ = race.hosts()
        with race.client() as client:
            client.open_session()
            assert client.command("acquire", [a.lock_name("job")], f2=1, f7="reader", f9=1, f13=600000)["code"] == "ok"
            first, second = a.open("job"), a.open("job")
            if restarts:
                kill(race.mounts[0])
            fcntl.lockf(first, fcntl.LOCK_SH)
            assert len(client.tokens(a.lock_name("job"))) == 2
            fcntl.lockf(second, fcntl.LOCK_UN)
            assert len(client.tokens(a.lock_name("job"))) == 1

    with racing() as race:
        check_all(check, zip((False, True)))


def test_descriptor_of_a_removed_name_releases_the_lock_that_it_has_joined():
    with racing() as race:
        a, b = race.hosts()
        old = removed_lock(race, a)
        fcntl.lockf(a.open("job", CREATE), TRY)
        fcntl.lockf(old, TRY)
        a.close(old)
        assert rival_result(race, b, "job") == "ok"


def test_idle_or_refused_descriptor_has_no_part_in_a_later_lock():
    def unlocked(a, _):
        fcntl.lockf(fd := a.open("job", CREATE), TRY)
        fcntl.lockf(fd, fcntl.LOCK_UN)
        return fd

    def refused(a, b):
        fd, rival = a.open("job", CREATE), b.flock("job")
        assert attempt(fcntl.lockf, fd, TRY) == "EAGAIN"
        fcntl.flock(rival, fcntl.LOCK_UN)
        return fd

    def check(make_idle, restarts):
        a, b = race.hosts()
        idle = make_idle(a, b)
        fcntl.lockf(fd := a.open("job", CREATE), TRY)
        if restarts:
            kill(race.mounts[0])
        assert attempt(fcntl.flock, fd, TRY) == "ok"
        lose(race, a, "job")
        assert [attempt(os.fsync, each) for each in (idle, fd)] == ["ok", "ESTALE"]

    for options in ("", "files"):
        with racing(options) as race:
            check_all(check, [(unlocked, False), (refused, False), (unlocked, True)])


def test_lock_on_a_lost_lease_stays_lost_when_another_of_its_descriptors_is_closed():
    def check(is_earlier, restarts):
        a, _ = race.hosts()
        earlier = a.open("job", CREATE) if is_earlier else None
        creator = pinned_lease(a, "job")
        fd = earlier if is_earlier else a.open("job")
        fcntl.lockf(fd, TRY)
        fcntl.lockf(creator, TRY)
        race.break_lock(a, "job")
        wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")
        a.close(creator)
        if restarts:
            kill(race.mounts[0])
        assert [attempt(os.fsync, fd), attempt(os.write, fd, b"late")] == ["ESTALE", "ESTALE"]

    with racing() as race:
        check_all(check, list(itertools.product((False, True), repeat=2)))


def test_unlock_through_a_descriptor_does_not_hide_the_end_of_its_lease():
    with racing() as race:
        a, _ = race.hosts()
        creator, reader = pinned_lease(a, "job"), a.open("job")
        fcntl.lockf(creator, TRY)
        fcntl.lockf(reader, fcntl.LOCK_UN)
        os.write(creator, b"release\n")
        assert attempt(os.pread, reader, 64, 0) == "ENOENT"


def test_descriptor_whose_range_was_refused_does_not_share_the_loss_of_another_range():
    with racing("files") as race:
        a, b = race.hosts()
        holder, refused = a.open("job", CREATE), a.open("job")
        fcntl.lockf(holder, TRY, 1, 0)
        fcntl.lockf(rival := b.open("job"), TRY, 1, 1)
        assert attempt(fcntl.lockf, refused, TRY, 1, 1) == "EAGAIN"
        fcntl.lockf(rival, fcntl.LOCK_UN)
        lose(race, a, "job")
        assert [attempt(os.fsync, fd) for fd in (holder, refused)] == ["ESTALE", "ok"]


def test_lease_keeps_its_name_while_an_earlier_descriptor_locks_it():
    def check(lock):
        a, _ = race.hosts()
        early = a.open("job", CREATE)
        pinned_lease(a, "job")
        lock(early, TRY)
        assert attempt(a.rename, "job", "moved") == "EBUSY"
        os.fsync(early)
        lock(early, fcntl.LOCK_UN)
        a.rename("job", "moved")

    with racing() as race:
        check_all(check, zip(LOCKS))


def test_earlier_descriptor_loses_a_lock_that_it_takes_during_the_rename_of_the_lease():
    def check(lock):
        a, b = race.hosts()
        early = a.open("job", CREATE)
        lease = pinned_lease(a, "job")
        rename = race.gate.start_held(a.rename, "job", "moved")
        lock(early, TRY)
        race.gate.release()
        assert outcome(rename) == "ok"
        os.write(b.flock("job"), b"rival")
        assert [attempt(os.fsync, early), attempt(os.pwrite, early, b"stale", 0)] == ["ESTALE", "ESTALE"]
        os.fsync(lease)

    with racing() as race:
        check_all(check, zip(LOCKS))


def test_earlier_descriptor_keeps_its_lock_when_the_directory_of_the_lease_is_renamed():
    with racing() as race:
        a, _ = race.hosts()
        a.mkdir("old")
        early = a.open("old/job", CREATE)
        pinned_lease(a, "old/job")
        fcntl.flock(early, TRY)
        a.rename("old", "new")
        race.settle()
        os.fsync(early)


def test_lock_on_a_renamed_lease_does_not_cover_its_former_name():
    with racing() as race:
        a, b = race.hosts()
        fcntl.lockf(pinned_lease(a, "job"), TRY)
        a.rename("job", "moved")
        rival = b.flock("job")
        assert attempt(fcntl.lockf, fd := a.open("job", CREATE), TRY) == "EAGAIN"
        fcntl.flock(rival, fcntl.LOCK_UN)
        fcntl.lockf(fd, TRY)
        assert rival_result(race, b, "job") == "EAGAIN"


def test_every_descriptor_of_a_lock_follows_the_rename_of_its_file():
    with racing() as race:
        a, b = race.hosts()
        fds = [removed_lock(race, a), a.open("job", CREATE)]
        for fd in reversed(fds):
            fcntl.lockf(fd, TRY)
        a.rename("job", "moved")
        os.write(rival := b.flock("job"), b"rival")
        for offset, fd in enumerate(fds):
            os.pwrite(fd, b"x", offset)
        fcntl.flock(rival, fcntl.LOCK_UN)
        fcntl.lockf(fds[0], fcntl.LOCK_UN)
        assert (b.read("job"), b.read("moved")) == (b"rival", b"xx")


def test_file_is_replaced_under_a_separate_lock_that_has_a_waiter():
    for options in ("", "files"):
        with racing(options) as race:
            a, b = race.hosts()
            lock = a.flock("state.lock")
            waiter = race.queue(b.open, ".wait=forever/state.lock")
            for text in b"first", b"second":
                a.write("state.new", text)
                a.rename("state.new", "state")
            assert waiter.is_alive()
            a.close(lock)
            assert outcome(waiter) == "ok" and b.read("state") == b"second"

"""A lease that has received a command stays a lease, and `renew` never succeeds for one that is gone."""
import fcntl
import itertools
import os
import struct
import subprocess
import time

from blocking_calls import Call, waits
from cluster import wait_for
from daemon_crash import kill
from mountlib import RENEWED_TTL_S, Helper, expire_soon, in_child, say, show, wait_renewed
from races import EXCL, SHORT_TTL_MS, WINDOW_S, attempt, check_all, outcome, racing

# seconds: 25
OPTIONS = None
TRY = fcntl.LOCK_EX | fcntl.LOCK_NB
SHARE = fcntl.LOCK_SH | fcntl.LOCK_NB
HABITS = {
    "flock": lambda fd: fcntl.flock(fd, fcntl.LOCK_EX),
    "shared": lambda fd: fcntl.flock(fd, SHARE),
    "fcntl": lambda fd: fcntl.lockf(fd, fcntl.LOCK_EX, 1),
    "both": lambda fd: (fcntl.flock(fd, TRY), fcntl.lockf(fd, TRY)),
    "chmod": lambda fd: os.fchmod(fd, 0o666),
}
LOCKS = [name for name in HABITS if name != "chmod"]


def pinned(host, command=b"renew", name="job"):
    fd = host.open(name, EXCL)
    os.write(fd, command)
    return fd


def check_is_lease(a, b, name="job"):
    """The lease excludes the other host, and leaves no file."""
    assert int(show(b.path(name)).get("ttl_ms", 0)) > 0, "the name is not a lease"
    assert attempt(fcntl.flock, b.open(name), SHARE) == "EAGAIN"
    say(a.path(name), "release")
    b.create(name)


def renew_under_flock(host):
    with open(host.path("job"), "ab", buffering=0) as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        return attempt(f.write, b"renew 10m")


def test_lease_survives_the_calls_of_its_owner():
    def check(command, habit, reopens):
        a, b = race.hosts()
        fd = pinned(a, command)
        fd, token = a.open("job") if reopens else fd, b.token("job")
        HABITS[habit](fd)
        os.ftruncate(fd, 0)
        os.write(fd, b"renew 20m")
        fcntl.flock(fd, fcntl.LOCK_UN)
        a.close(fd)
        assert (b.token("job"), show(b.path("job"))["ttl_ms"]) == (token, "1200000")
        check_is_lease(a, b)

    with racing() as race:
        check_all(check, itertools.product((b"renew", b"keep"), HABITS, (False, True)))


def test_lease_survives_if_another_host_renews_it_during_the_call():
    def check(habit):
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        call = race.gate.start_held(HABITS[habit], fd)
        say(b.path("job"), f"renew 20m {b.token('job')}")
        race.gate.release()
        assert outcome(call) == "ok"
        a.close(fd)
        check_is_lease(a, b)

    with racing() as race:
        check_all(check, itertools.product(HABITS))


def test_locks_of_two_owners_exclude_each_other():
    def conflicting_range():
        asked = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
        assert struct.unpack("hhqqi4x", fcntl.fcntl(second, fcntl.F_GETLK, asked))[2:] == (3, 2, os.getppid())
        assert [attempt(fcntl.lockf, second, TRY, 1, start) for start in (4, 5)] == ["EAGAIN", "ok"]

    with racing() as race:
        a, b = race.hosts()
        first, second = pinned(a), a.open("job")
        fcntl.lockf(first, TRY, 2, 3)
        in_child(conflicting_range)
        fcntl.lockf(first, fcntl.LOCK_UN)
        for fd in first, second:
            fcntl.flock(fd, SHARE)
        assert attempt(fcntl.flock, second, TRY) == "EAGAIN"
        waiter = Call(fcntl.flock, second, fcntl.LOCK_EX)
        wait_for(lambda: waits(waiter))
        kill(race.mounts[0])
        assert attempt(fcntl.flock, a.open("job"), TRY) == "EAGAIN" and waiter.is_alive()
        a.close(first)
        assert outcome(waiter) == "ok"
        check_is_lease(a, b)


def test_other_process_on_the_mount_cannot_lock_the_lease():
    with racing() as race, Helper(stranger=True) as other:
        a, _ = race.hosts()
        pinned(a)
        assert other.run(f"flock -s -n -E 75 {a.path('job')} true")[0] == 75


def test_shared_lease_backs_no_lock():
    with racing() as race, race.client() as client:
        a, b = race.hosts()
        client.open_session()
        token = client.command("acquire", [a.lock_name("job")], f7=b"reader", f9=1, f13=600000, f23=0o666)["token"]
        say(a.path("job"), f"keep {token}")
        assert attempt(fcntl.flock, a.open("job"), TRY) == "EAGAIN"
        assert b.token("job") == token


def test_locked_lease_expires_only_after_the_unlock():
    with racing() as race:
        a, b = race.hosts()
        fd = pinned(a)
        fcntl.flock(fd, TRY)
        kill(race.mounts[0])
        os.write(fd, b"renew %dms" % SHORT_TTL_MS)
        wait_renewed(b.path("job"), str(b.token("job")), past_ttl=True)
        fcntl.flock(fd, fcntl.LOCK_UN)
        time.sleep(RENEWED_TTL_S / 2)
        wait_for(lambda: not b.names())


def test_kept_lease_outlives_its_holder_while_a_child_has_it_locked():
    script = 'set -C; echo keep >"$1"; exec 9<"$1" 8<&0; flock 9; cat <&8 &'
    with racing("", "") as race:
        _, b = race.hosts()
        with subprocess.Popen(["sh", "-ec", script, "sh", b.path("job")], stdin=subprocess.PIPE) as holder:
            assert holder.wait(60) == 0
            kill(race.mounts[1])
            b.write("barrier", b"-")
            assert "job" in b.names()
        wait_for(lambda: "job" not in b.names())


def test_lock_is_lost_with_its_lease():
    def check(habit):
        a, b = race.hosts()
        a.close(pinned(a))
        fd = a.open("job")
        HABITS[habit](fd)
        race.break_lock(a, "job")
        wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")
        assert [attempt(os.write, fd, text) for text in (b"renew", b"text")] == ["ESTALE"] * 2
        HABITS[habit](a.open("job", os.O_CREAT | os.O_RDWR))
        assert attempt(b.flock, "job") == "EAGAIN"

    with racing() as race:
        check_all(check, itertools.product(LOCKS))


def test_descriptor_with_a_lost_lock_accepts_no_command():
    with racing() as race:
        a, _ = race.hosts()
        fd = a.open("job", os.O_CREAT | os.O_RDWR)
        pinned(a)
        fcntl.flock(fd, TRY)
        race.break_lock(a, "job")
        wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")
        later = pinned(a)
        assert [attempt(os.write, fd, text) for text in (b"renew", b"release")] == ["ESTALE"] * 2
        os.fsync(later)


def test_every_descriptor_of_an_fcntl_lock_reports_the_end_of_a_renamed_lease():
    with racing() as race:
        a, _ = race.hosts()
        first, second = pinned(a), a.open("job")
        fcntl.lockf(first, TRY, 1)
        fcntl.lockf(second, TRY, 1, 2)
        os.rename(a.path("job"), a.path("moved"))
        os.unlink(a.path("moved"))
        assert [attempt(os.fsync, fd) for fd in (first, second)] == ["ESTALE"] * 2


def test_later_descriptor_of_a_lost_fcntl_lock_accepts_no_command():
    with racing() as race:
        a, _ = race.hosts()
        first, second = pinned(a), a.open("job")
        fcntl.lockf(first, TRY)
        fcntl.lockf(second, SHARE)
        race.break_lock(a, "job")
        wait_for(lambda: attempt(os.fsync, second) == "ESTALE")
        assert [attempt(os.write, second, command) for command in (b"release", b"renew")] == ["ESTALE"] * 2


def test_any_descriptor_of_a_renamed_lease_releases_an_fcntl_lock():
    def is_locked(fd):
        whole_file = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
        return struct.unpack_from("h", fcntl.fcntl(fd, fcntl.F_OFD_GETLK, whole_file))[0] != fcntl.F_UNLCK

    def check(call):
        a, b = race.hosts()
        first, second = pinned(a), a.open("job")
        fcntl.lockf(first, TRY)
        a.rename("job", "moved")
        assert is_locked(first)
        if call == "close":
            a.close(second)
        else:
            fcntl.lockf(second, fcntl.LOCK_UN)
        assert not is_locked(first)
        check_is_lease(a, b, "moved")

    with racing() as race:
        check_all(check, (("unlock",), ("close",)))


def test_waiting_owner_locks_the_name_after_the_release():
    with racing() as race:
        a, b = race.hosts()
        fd = pinned(a)
        fcntl.flock(fd, TRY)
        waiter = Call(fcntl.flock, a.open("job"), fcntl.LOCK_EX)
        wait_for(lambda: waits(waiter))
        os.write(fd, b"release")
        assert outcome(waiter) == "ok"
        fcntl.flock(fd, fcntl.LOCK_UN)
        assert attempt(b.flock, "job") == "EAGAIN"


def test_owner_that_queued_before_the_first_command_waits_for_the_holder_of_the_renamed_lease():
    with racing() as race:
        a, b = race.hosts()
        fd = a.open("old", EXCL)
        waiter = subprocess.Popen(["flock", a.path("old"), "true"])
        try:
            wait_for(lambda: show(b.path("old")).get("waiters") == "1")
            os.write(fd, b"renew")
            fcntl.flock(fd, TRY)
            os.rename(a.path("old"), a.path("job"))
            wait_for(lambda: not os.path.exists(b.path("old")))
            time.sleep(WINDOW_S)
            assert waiter.poll() is None, "two owners hold the lock"
            fcntl.flock(fd, fcntl.LOCK_UN)
            assert waiter.wait(60) == 0
        finally:
            waiter.kill()
            waiter.wait()
        check_is_lease(a, b)


def test_lease_backs_the_lock_of_a_former_file_only_if_that_file_has_no_name():
    def check(habit, is_linked):
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        fcntl.flock(fd, TRY)
        fcntl.flock(fd, fcntl.LOCK_UN)
        if is_linked:
            b.link("job", "second")
        a.unlink("job")
        lease = pinned(a)
        asked = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
        assert struct.unpack("hhqqi4x", fcntl.fcntl(fd, fcntl.F_GETLK, asked))[0] == fcntl.F_UNLCK
        HABITS[habit](fd)
        assert attempt(fcntl.flock, lease, TRY) == ("ok" if is_linked else "EAGAIN")
        assert not is_linked or attempt(b.flock, "second") == "EAGAIN"
        check_is_lease(a, b)

    with racing() as race:
        check_all(check, itertools.product(("shared", "both", "flock"), (False, True)))


def test_creator_can_lock_before_its_first_command():
    def check(habit, command, name="job"):
        a, b = race.hosts()
        fd = a.open(name, EXCL)
        HABITS[habit](fd)
        token = int(show(b.path(name))["token"])
        os.write(fd, b"a note\n")
        os.write(fd, command)
        assert attempt(fcntl.flock, a.open(name), TRY) == ("ok" if habit == "fcntl" else "EAGAIN")
        os.write(fd, b"renew 20m %d" % token)
        os.utime(fd)
        assert b"ttl_ms=1200000\nwaiters=0\nnote=a note\n" in os.pread(fd, 4096, 0)
        assert name != "job" or os.fstat(fd).st_ino == os.stat(a.path(name)).st_ino
        a.close(fd)
        assert b.token(name) > token
        check_is_lease(a, b, name)

    with racing() as race:
        check_all(check, [*itertools.product(LOCKS, (b"renew", b"keep")), ("flock", b"renew", ".holdfast")])


def test_first_command_fails_while_another_host_shares_the_lock():
    with racing() as race:
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        fcntl.flock(fd, SHARE)
        reader = b.open("job")
        fcntl.flock(reader, SHARE)
        assert attempt(os.write, fd, b"renew") == "EBUSY"
        refused = race.gate.start_applied(os.write, fd, b"renew")
        fcntl.flock(reader, fcntl.LOCK_UN)
        race.gate.release()
        assert outcome(refused) == "ok"
        check_is_lease(a, b)


def test_first_command_survives_a_daemon_crash():
    def check(start):
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        fcntl.flock(fd, TRY)
        call = start(os.write, fd, b"note\nrenew 20m\n")
        kill(race.mounts[0])
        race.gate.release()
        assert outcome(call) == attempt(os.fsync, fd) == "ok"
        assert show(b.path("job"))["ttl_ms"] == "1200000"
        check_is_lease(a, b)

    with racing() as race:
        check_all(check, [(race.gate.start_held,), (race.gate.start_applied,)])


def test_first_command_does_not_revive_a_broken_lock():
    with racing() as race:
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        fcntl.flock(fd, TRY)
        call = race.gate.start_held(os.write, fd, b"renew")
        race.break_lock(a, "job")
        race.gate.release()
        assert outcome(call) == "ESTALE"
        b.flock("job")


def test_lock_is_lost_if_the_first_command_times_out():
    with racing("timeout=3s", "") as race:
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        fcntl.flock(fd, TRY)
        assert outcome(race.gate.start_applied(os.write, fd, b"renew")) == "ETIMEDOUT"
        assert attempt(os.fsync, fd) == "ESTALE"
        race.gate.release()
        wait_for(lambda: not b.names())


def test_first_command_stops_waiting_before_its_lease_can_expire():
    """The session and the call's own timeout outlast the test, so only the TTL can end the wait."""
    with racing(f"ttl={SHORT_TTL_MS}ms,session_ttl=10m,timeout=10m", "") as race:
        a, _ = race.hosts()
        fd = a.open("job", EXCL)
        fcntl.flock(fd, TRY)
        assert outcome(race.gate.start_held(os.write, fd, b"renew")) == "ETIMEDOUT"
        assert attempt(os.fsync, fd) == "ESTALE"


def test_descriptor_of_an_ended_lease_renews_a_later_one_only_after_locking_it():
    with racing() as race:
        a, _ = race.hosts()
        first, fd = a.open("job", EXCL), a.open("job")
        os.write(first, b"release\n")
        os.write(a.open("job", EXCL), b"renew\n")
        assert attempt(os.write, fd, b"renew\n") == "ESTALE"
        fcntl.flock(fd, TRY)
        assert attempt(os.write, fd, b"renew\n") == "ok"


def test_truncating_open_that_has_written_to_a_lease_leaves_no_file():
    with racing() as race:
        for text in b"renew\n", b"a note\n":
            a, b = race.hosts()
            early = a.open("job", os.O_RDWR | os.O_CREAT | os.O_TRUNC)
            lease = a.open("job", EXCL)
            os.write(early, text)
            os.write(lease, b"release\n")
            a.close(early)
            race.settle()
            assert attempt(b.open, "job", EXCL) == "ok", text


def test_renewal_fails_after_the_lease_became_a_file():
    def check(habit):
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        HABITS[habit](fd)
        a.close(fd)
        assert renew_under_flock(a) == "ESTALE"
        assert attempt(a.write, "job", b"note\nrenew\n") in ("ENOENT", "ESTALE")
        assert attempt(b.create, "job") == "EEXIST"
        assert renew_under_flock(b) == "ok", "the file was never a lease of that mount"

    with racing() as race:
        check_all(check, itertools.product(HABITS))
        assert "became an ordinary file" in race.mounts[0].process.text()


def test_renewal_under_flock_fails_after_an_expiry_or_a_release():
    def check(end):
        a, b = race.hosts()
        fd = pinned(a)
        end(fd)
        a.close(fd)
        wait_for(lambda: not b.names())
        kill(race.mounts[0])
        assert renew_under_flock(a) == "ESTALE"
        wait_for(lambda: not b.names())

    with racing() as race:
        check_all(check, [(expire_soon,), (lambda fd: os.write(fd, b"release"),)])

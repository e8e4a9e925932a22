"""A lock replaces its caller's O_EXCL lease, but does not hide the loss of that lease."""
import contextlib
import ctypes
import fcntl
import itertools
import os

from cluster import wait_for
from daemon_crash import kill
from race_steps import break_lease_during_flock
from races import COMMAND, EXCL, SHORT_TTL_MS, attempt, check_all, outcome, racing, syscall
from shipped_mount import ShippedMount
from stopping_jobs import Job

# seconds: 35
OPTIONS = None
MS_REMOUNT = 32
TRY_LOCK = fcntl.LOCK_EX | fcntl.LOCK_NB
LEASES = tuple(itertools.product(("defaults", "files"), ("job", ".holdfast")))


@contextlib.contextmanager
def racing_with_losses(option):
    """Yield a Race, and a function that returns whether its gated mount has reported a loss."""
    with racing("ttl=10m," + option, option) as race:
        yield race, lambda: 'lost" path=' in race.mounts[0].process.text()


def test_lock_replaces_a_live_lease():
    def check(lease, operation):
        option, name = lease
        with racing_with_losses(option) as (race, has_loss):
            a, b = race.hosts()
            fd = a.open(name, EXCL)
            assert (attempt(fcntl.flock, fd, operation), attempt(os.fsync, fd)) == ("ok", "ok")
            rival = b.open(name)
            assert attempt(fcntl.flock, rival, TRY_LOCK) == "EAGAIN"
            fcntl.flock(fd, fcntl.LOCK_UN)
            assert attempt(fcntl.flock, rival, TRY_LOCK) == "ok"
            assert not has_loss()

    check_all(check, itertools.product(LEASES, (TRY_LOCK, fcntl.LOCK_EX)))


def test_creator_learns_of_a_break_during_flock():
    def check(option, name):
        with racing_with_losses(option) as (race, has_loss):
            a, b = race.hosts()
            results = break_lease_during_flock(race, a, name, a.open(name, EXCL))
            assert results == ("EAGAIN" if option == "files" else "ESTALE", "ESTALE", "ESTALE"), results
            wait_for(has_loss)
            wait_for(lambda: attempt(b.open, name, EXCL) == "ok")

    check_all(check, LEASES)


def test_job_is_stopped_if_its_lease_is_broken_during_flock():
    code = ("fd = os.open(path({!r}), os.O_CREAT | os.O_EXCL | os.O_RDWR); await_signal('idle', signal.SIGUSR1)\n"
            "try: fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)\nfinally: stay('holder')")

    def check(option, name):
        with racing("lost=TERM," + option, option, ShippedMount) as race, Job(race, code.format(name)) as job:
            job.pid("idle")
            race.gate.hold(COMMAND)
            job.proceed()
            wait_for(race.gate.held_requests)
            race.break_lock(job.host, name)
            race.gate.release()
            job.wait_signaled("idle")

    check_all(check, LEASES)


def test_creator_does_not_share_the_name_with_its_successor():
    def check(option, name):
        with racing_with_losses(option) as (race, has_loss):
            a, b = race.hosts()
            fd = a.open(name, EXCL)
            thread = race.gate.start_held(fcntl.flock, fd, TRY_LOCK)
            race.gate.pause_events()
            race.break_lock(a, name)
            b.open(name, EXCL)
            race.gate.deliver()
            assert outcome(thread) in ("ESTALE", "EAGAIN"), outcome(thread)
            wait_for(has_loss)
            assert attempt(os.fsync, fd) == "ESTALE"

    check_all(check, LEASES)


def take_over(race, host, name, loses_event):
    """Release the lease by its token, as a third client can.  Return the descriptor of a new lease of `host`."""
    race.gate.pause_events()
    with race.client() as client:
        client.open_session()
        (token,) = client.tokens(host.lock_name(name))
        assert client.release(host.lock_name(name), token)["code"] == "ok"
    wait_for(lambda: race.gate.paused_events)
    if loses_event:
        race.gate.paused_events.clear()
    race.gate.resume()
    return host.open(name, EXCL)


def test_refused_call_does_not_revive_a_lease_that_another_client_has_released():
    def chmod(a, fd):
        return os.fchmod, fd, 0o600

    def rename(a, fd):
        return a.rename, "job", "published"

    def check(call, loses_event):
        with racing_with_losses("files") as (race, has_loss):
            a, b = race.hosts()
            fd = a.open("job", EXCL)
            thread = race.gate.start_held(*call(a, fd))
            take_over(race, b, "job", loses_event)
            race.gate.deliver()
            assert outcome(thread) != "ok"
            wait_for(has_loss)
            assert attempt(os.fsync, fd) == "ESTALE"

    check_all(check, itertools.product((chmod, rename), (False, True)))


def test_creator_does_not_wait_behind_its_successor():
    def check(lease, fault):
        option, name = lease
        with racing_with_losses(option) as (race, has_loss):
            a, b = race.hosts()
            fd = a.open(name, EXCL)
            thread = race.gate.start_held(fcntl.flock, fd, fcntl.LOCK_EX)
            successor = take_over(race, b, name, fault == "lost event")
            if fault == "crash":
                kill(race.mounts[0])
            race.gate.deliver()
            wait_for(has_loss)
            assert (outcome(thread), attempt(os.fsync, fd), attempt(os.fsync, successor)) == ("ESTALE", "ESTALE", "ok")

    check_all(check, itertools.product(LEASES, (None, "lost event", "crash")))


def test_holder_that_waits_through_another_descriptor_learns_of_the_loss_and_gets_the_lock():
    def check(name, loses_event):
        with racing_with_losses("defaults") as (race, has_loss):
            a, b = race.hosts()
            fd = a.open(name, os.O_CREAT | os.O_RDWR)
            a.close(a.open(name, EXCL))
            race.settle()
            thread = race.gate.start_held(fcntl.flock, fd, fcntl.LOCK_EX)
            take_over(race, b, name, loses_event)
            race.gate.deliver()
            wait_for(has_loss)
            assert thread.is_alive(), thread.error
            race.gate.release()
            b.unlink(name)
            assert outcome(thread) == "ok"
            assert attempt(fcntl.flock, b.open(name, os.O_CREAT | os.O_RDWR), TRY_LOCK) == "EAGAIN"

    check_all(check, itertools.product(("job", ".holdfast"), (False, True)))


def test_late_query_response_does_not_extend_a_lease_during_its_replacement():
    with racing("ttl=10m") as race:
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        race.gate.pause_replies()
        kill(race.mounts[0])  # The next daemon queries the lease.
        wait_for(lambda: any(a.lock_name("job").encode() in frame for _, frame in race.gate.paused_replies))
        os.write(fd, f"renew {SHORT_TTL_MS}ms".encode())
        race.gate.start_held(fcntl.flock, fd, fcntl.LOCK_EX)
        race.gate.resume()
        race.gate.pause_events()
        wait_for(lambda: attempt(b.open, "job", EXCL) == "ok")
        assert attempt(os.fsync, fd) == "ESTALE"


def test_unconfirmed_renewal_shortens_a_lease_during_its_replacement():
    with racing("ttl=10m") as race:
        a, b = race.hosts()
        earlier = a.open("job", os.O_CREAT | os.O_RDWR)
        fd = a.open("job", EXCL)
        with race.client() as client:
            (token,) = client.tokens(a.lock_name("job"))
        race.gate.start_held(fcntl.flock, fd, fcntl.LOCK_EX)
        race.gate.hold()
        race.gate.pause_events()
        race.gate.start_applied(os.write, earlier, f"renew {SHORT_TTL_MS}ms {token}".encode())
        wait_for(lambda: attempt(b.open, "job", EXCL) == "ok")
        assert attempt(os.fsync, fd) == "ESTALE"


def replacements(host, fd):
    """Return the calls that turn the lease "job", which `fd` has created, into a file."""
    return {"chmod": (os.fchmod, fd, 0o600), "rename": (host.rename, "job", "published"),
            "flock": (fcntl.flock, fd, TRY_LOCK)}


def test_creator_learns_of_a_lease_that_expires_during_its_replacement():
    def check(name, crashes):
        with racing(f"files,ttl={SHORT_TTL_MS}ms,timeout=60s", "files,ttl=10m") as race:
            a, b = race.hosts()
            fd = a.open("job", EXCL)
            thread = race.gate.start_held(*replacements(a, fd)[name])
            wait_for(lambda: attempt(b.open, "job", EXCL) == "ok")
            if crashes:
                kill(race.mounts[0])
            if name == "flock":  # The kernel makes fsync wait for the other calls.
                assert attempt(os.fsync, fd) == "ESTALE", "during the call"
            race.gate.release()
            outcome(thread)
            assert attempt(os.fsync, fd) == "ESTALE", "after the call"

    check_all(check, itertools.product(("chmod", "rename", "flock"), (False, True)))


def test_descriptor_of_a_replaced_lease_stays_valid():
    def check(name):
        a, _ = race.hosts()
        fd = a.open("job", EXCL)
        assert attempt(*replacements(a, fd)[name]) == "ok"
        assert attempt(os.fsync, fd) == "ok"
        kill(race.mounts[0])
        assert attempt(os.fsync, fd) == "ok"

    with racing("files,ttl=10m") as race:
        check_all(check, (("chmod",), ("rename",), ("flock",)))


def forget_unused_inodes(mount):
    """A remount makes the kernel drop the mount's unused directory entries, and with them their inodes."""
    flags = os.statvfs(mount.path("")).f_flag & (os.ST_NOSUID | os.ST_NODEV)
    syscall("mount", None, mount.path(""), None, ctypes.c_ulong(MS_REMOUNT | flags), None)


def test_earlier_descriptor_replaces_a_lease_whose_inode_the_kernel_has_forgotten():
    def create(a):
        a.close(a.open("job", EXCL))

    def rename(a):
        a.mkdir("drafts")
        a.close(a.open("drafts/job", EXCL))
        a.rename("drafts/job", "job")

    def check(acquire, crashes):
        a, b = race.hosts()
        fd = a.open("job", os.O_CREAT | os.O_RDWR)
        acquire(a)
        race.settle()
        forget_unused_inodes(race.mounts[0])
        race.settle()
        if crashes:
            kill(race.mounts[0])
        assert attempt(fcntl.flock, fd, TRY_LOCK) == "ok"
        rival = b.open("job")
        assert attempt(fcntl.flock, rival, TRY_LOCK) == "EAGAIN"
        fcntl.flock(fd, fcntl.LOCK_UN)
        assert attempt(fcntl.flock, rival, TRY_LOCK) == "ok"

    with racing("ttl=10m") as race:
        check_all(check, itertools.product((create, rename), (False, True)))

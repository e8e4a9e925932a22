"""Wait directories work on every kind of mount, and survive daemon restarts and the eviction of cached names.

HOLDFAST_TEST_WAIT_NAMES sets the number of names in the eviction test, which prints the daemon's memory."""
import contextlib
import os
import signal
import subprocess
import tempfile
import time

from cluster import unmount, wait_for
from mountlib import NOBODY, Directory, Mount, at_once, fuse_for_all, in_child
from progress import in_background
from races import attempt, check_all, racing
from stopping_jobs import crash, status_of, upgrade
from two_hosts import LIMITS
from users_mount import UsersMount
from wait_dirs import Contended, n_waiters, new_hosts, pairs, probe, queue, take, wait_name

# seconds: 15
OPTIONS = None
N_CACHED = 4096  # NODES_CACHED in fs/calls/wait/nodes.c.
N_NAMES = int(os.environ.get("HOLDFAST_TEST_WAIT_NAMES", N_CACHED + 200))


def check_survival(a, b, restart=crash):
    """Restart the daemon of `a` while it has holders and waiters of each form."""
    locks = Contended("here", a, a, b, a), Contended("there", b, a, b)
    take(a, "shared", "0,shared")
    slots = [take(a, "pool", "0,limit=2") for _ in range(2)]
    waiters = [queue(host, "pool", "10m,limit=2") for host in (a, b)]
    restart(a.mount)
    for lock in locks:
        lock.finish()
    for slot, waiter in zip(slots, waiters):
        assert not waiter.done()
        a.close(slot)
        os.fsync(waiter.result(60))
    for host in a, b:
        assert (probe(host, "shared"), probe(host, "shared", "0,shared")) == ("EAGAIN", "ok")
        assert probe(host, "pool", "0,limit=2") == "EAGAIN"
    for host in a, b:
        for fd in list(host.fds):
            host.close(fd)
    wait_for(lambda: b.names() == [])


def test_holders_and_waiters_survive_a_crash_and_an_upgrade():
    def check(options):
        with racing(options) as race:
            for restart in crash, upgrade:
                check_survival(*race.hosts(), restart)

    check_all(check, zip(("", "files", "autorenew", "persist")))


def test_locks_of_a_local_mount_survive_a_crash():
    with Mount() as m:
        check_survival(*new_hosts("d", m, m))


def test_locks_of_a_tls_mount_survive_a_crash():
    with tempfile.TemporaryDirectory() as base:
        test = Directory(base)
        try:
            cluster = test.cluster(1, tls=True).start()
            check_survival(*new_hosts("d", *(cluster.mount(name, options=LIMITS) for name in "ab")))
        finally:
            problems = test.finish()
        assert not problems, problems


def test_locks_of_an_unprivileged_mount_survive_a_crash():
    with fuse_for_all(), UsersMount() as m:
        in_child(lambda: check_survival(*new_hosts("d", m, m)), NOBODY)


def test_grant_in_flight_survives_a_crash():
    with racing() as race:
        for start in race.gate.start_held, race.gate.start_applied:
            a, b = race.hosts()
            thread = start(take, a, "job")
            a.mount.kill_daemon()
            race.gate.release()
            fd = thread.returned()
            assert probe(a, "job") == probe(b, "job") == "EAGAIN"
            a.close(fd)
            b.wait_free("job")


def test_restarts_keep_the_deadline():
    def has_returned():
        upgrade(a.mount)
        return waiter.done()

    with racing() as race:
        for a, b in pairs(race):
            take(b, "job")
            began = time.monotonic()
            waiter = in_background(probe, a, "job", "2s")
            wait_for("the deadline", 60, has_returned, 0.5)
            assert waiter.result() == "EAGAIN" and time.monotonic() - began >= 2, waiter.result()


def test_deadline_that_passes_during_a_restart_gives_eagain():
    with racing() as race:
        for a, b in pairs(race):
            take(b, "job")
            waiter = in_background(probe, a, "job", "2s")
            wait_for(lambda: waiter.done() or n_waiters(b, "job"))
            os.kill(a.mount.daemon(), signal.SIGSTOP)
            time.sleep(2)
            crash(a.mount)
            assert waiter.result(60) == "EAGAIN", waiter.result()


def test_read_only_mount_locks_nothing():
    with racing("ro", "") as race:
        a, b = race.hosts()
        assert (probe(a, "job"), attempt(take, a, "job", "0", os.O_RDONLY)) == ("EROFS", "EACCES")
        assert probe(b, "job") == "ok"


@contextlib.contextmanager
def volume(host, option):
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["mount", "-o", "bind," + option, host.path(), directory], check=True)
        try:
            yield directory
        finally:
            unmount(directory, lazily=True)


def test_bind_mount_of_a_subdirectory_locks_unless_it_is_read_only():
    with racing() as race:
        a, b = race.hosts()
        with volume(a, "rw") as directory, open(wait_name(directory + "/job"), "r+") as lock:
            assert int(lock.read()) == b.token("job")
        b.wait_free("job")
        with volume(a, "ro") as directory:
            assert attempt(open, wait_name(directory + "/job"), "r+") == "EROFS"


def test_holders_and_waiters_outlast_the_eviction_of_their_names():
    def lock_names(numbers):
        for i in numbers:
            os.close(os.open(a.mount.path(wait_name(f"name{i}", "10m")), os.O_RDWR))

    def resident_kib():
        return int(status_of(a.mount.daemon())["VmRSS"].split()[0])

    with racing() as race:
        b, a = race.hosts()  # The load bypasses the gate.
        locks = Contended("before", a, a, b), Contended("after", a, a, b)
        inode = os.fstat(locks[0].fd).st_ino
        sizes = [resident_kib()]
        for start in range(0, N_NAMES, 50000):
            signal.alarm(600)  # The runner's time limit is too short for a million names.
            at_once(lock_names, [range(start + i, min(start + 50000, N_NAMES), 16) for i in range(16)])
            sizes.append(resident_kib())
        print(f"resident KiB of the daemon at the start and after each 50,000 of {N_NAMES} names: {sizes}")
        assert sizes[-1] < sizes[1] + 16384, sizes
        locks[0].finish()
        # The kernel caches a name for a second, and a fast machine gets here sooner.
        wait_for("the eviction of the name", 60, lambda: os.stat(a.path(wait_name("before"))).st_ino != inode)
        crash(a.mount)
        locks[1].finish()
        lock_names([0])

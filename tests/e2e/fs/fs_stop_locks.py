"""A job that the mount is stopping keeps all its locks until its last member has exited, whatever the cause."""
import contextlib
import fcntl
import os
import signal
import time

from cluster import is_mounted, wait_for
from mountlib import say
from races import EXCL, WINDOW_S, attempt, check_all, outcome, racing
from stopping_jobs import Job, break_lock, crash, expire, is_working, seemingly_runnable, started, systemd, upgrade

# seconds: 55
OPTIONS = None
LONG_GRACE = "lost=TERM,grace=10m"
EXITS = "worker(); await_signal('holder')"
# Each job has the lease "first" and the lock "second".  Its holder exits at SIGTERM, and its worker does not.
JOBS = {label: "lease('first'); " + code for label, code in {
    "flock": f"flock('second'); {EXITS}",
    "fcntl": f"lockf('second'); {EXITS}",
    "fcntl with more descriptors": f"opened('second'); lockf('second'); opened('second'); {EXITS}",
    "kept lease": f"lease('second', 'keep'); {EXITS}",
    "helper's flock": f"fd = opened('second'); step('fcntl.flock(fd, fcntl.LOCK_EX)'); {EXITS}",
    "close before the exit": f"fd = flock('second'); {EXITS}; os.close(fd)",
}.items()}
JOBS["worker that is older than the lost lock"] = ("flock('second'); worker(); time.sleep(0.05); lease('first'); "
                                                   "await_signal('holder')")
JOBS["child's lock"] = ("lease('first'); flock('third'); worker(); "
                        "step('''flock('second'); await_signal('holder')''')")
LATE_CHILD = "lease('first'); flock('second'); await_signal('holder'); step('''start('stay(\"late\")')''', reaps=True)"


def lose(end):
    return lambda _, jobs: [end(job, "first") for job in jobs.values()]


def terminate(mount, _):
    mount.process.signal(signal.SIGTERM)


CAUSES = {"break": lose(break_lock), "expiry": lose(expire), "SIGTERM": terminate, "shutdown": terminate,
          "killed supervisor": lambda mount, _: mount.kill()}
RESTARTS = [("break", crash), ("break", upgrade), ("SIGTERM", crash), ("shutdown", crash)]


@contextlib.contextmanager
def mounted(cause, options):
    with systemd("echo stopping" if cause == "shutdown" else "echo running"), racing(options, "") as race:
        yield race


def check_locks_outlast_the_holder(cause, restart=None, options=LONG_GRACE):
    with mounted(cause, options) as race, started(race, JOBS, "holder", "worker") as jobs:
        takers = {label: job.queue_next_holder("second") for label, job in jobs.items()}
        CAUSES[cause](race.mounts[0], jobs)
        for job in jobs.values():
            job.wait_exited("holder")
        if restart:
            restart(race.mounts[0])
        time.sleep(WINDOW_S)
        assert not (early := [label for label in jobs if not takers[label].is_alive()]), f"released early: {early}"
        for label, job in jobs.items():
            job.wait_signaled("worker")
            assert is_working(job.pid("worker")), f"{label}: killed during the grace period"
            job.kill()
            assert takers[label].returned() == [], label
        if CAUSES[cause] is terminate:
            race.mounts[0].process.check_exit()


def test_locks_are_released_when_the_last_member_exits():
    check_all(check_locks_outlast_the_holder, zip(CAUSES))


def test_shutdown_keeps_the_locks_also_with_noprotect():
    check_locks_outlast_the_holder("shutdown", options="noprotect")


def test_locks_stay_held_across_a_crash_or_upgrade():
    check_all(check_locks_outlast_the_holder, RESTARTS)


def test_remaining_members_are_killed_before_the_next_grant():
    def check(cause, restart=None):
        scripts = {"flock": JOBS["flock"], "kept lease": JOBS["kept lease"], "late child": LATE_CHILD}
        with mounted(cause, "lost=TERM,grace=3s") as race, started(race, scripts, "holder") as jobs:
            takers = {label: job.queue_next_holder("second") for label, job in jobs.items()}
            CAUSES[cause](race.mounts[0], jobs)
            jobs["late child"].pid("late")
            if restart:
                restart(race.mounts[0])
            for label, taker in takers.items():
                assert taker.returned() == [], f"{label}: {taker.result} still run after the next grant"
            if CAUSES[cause] is terminate:
                race.mounts[0].process.check_exit()

    check_all(check, [*zip(CAUSES), *RESTARTS])


def check_released_under_the_worker(options, scripts):
    with racing(options, "") as race, started(race, scripts, "holder", "worker") as jobs:
        for label, job in jobs.items():
            taker = job.queue_next_holder("second")
            break_lock(job, "first")
            assert "worker" in taker.returned(), label


def test_explicit_release_is_immediate():
    releases = (("flock('second')", "fcntl.flock(fd, fcntl.LOCK_UN)"),
                ("lockf('second')", "fcntl.lockf(fd, fcntl.LOCK_UN)"),
                ("lease('second', 'keep')", "os.unlink(path('second'))"),
                ("lease('second', 'keep')", r"os.write(fd, b'release\n')"))
    check_released_under_the_worker(
        LONG_GRACE, {release: f"lease('first'); fd = {acquire}; {EXITS}; {release}" for acquire, release in releases})


def test_exit_of_another_job_releases_during_a_stop():
    with racing(LONG_GRACE, "") as race, started(race, JOBS, "holder", "worker") as jobs:
        stopped, *others = jobs.values()
        break_lock(stopped, "first")
        stopped.wait_signaled("worker")
        for job in others:
            taker = job.queue_next_holder("second")
            os.kill(job.pid("holder"), signal.SIGTERM)
            taker.returned()
            assert not job.is_signaled("worker")


def test_stopping_mount_serves_its_jobs_but_grants_no_lock():
    def check(cause):
        script = "fd = flock('job'); await_signal('holder'); os.fsync(fd); stay('confirmed')"
        with mounted(cause, LONG_GRACE) as race, Job(race, script) as job, \
                Job(race, "lease('throttle'); stay('holder')") as unrenewed:
            mount, daemon = race.mounts[0], race.mounts[0].daemon()
            job.pid("holder")
            unrenewed.pid("holder")
            busy = job.other.flock("busy")
            waiter = race.queue(fcntl.flock, job.host.open("busy"), fcntl.LOCK_EX)
            CAUSES[cause](mount, None)
            job.pid("confirmed")
            job.other.close(busy)
            assert outcome(waiter) == "ENOTCONN"
            assert attempt(fcntl.flock, job.host.open("new", os.O_CREAT), fcntl.LOCK_EX) == "ENOTCONN"
            assert attempt(job.host.open, "lease", EXCL) == "ENOTCONN"
            job.kill()
            wait_for("the daemon to exit", 60, lambda: not is_working(daemon))
            if cause == "SIGTERM":
                mount.process.check_exit()
            assert is_mounted(mount.dir) == (cause == "killed supervisor")
            assert not unrenewed.is_signaled("holder"), "the holder of a valid lease was signaled"

    check_all(check, zip(("SIGTERM", "killed supervisor")))


def test_killed_supervisor_stops_the_job_or_leaves_its_locks_to_expire():
    for options in "grace=500ms", "noprotect":
        with racing(options, "") as race, Job(race, "flock('job'); stay('holder')") as job:
            job.pid("holder")
            daemon = race.mounts[0].daemon()
            race.mounts[0].kill()
            wait_for("the daemon to exit", 60, lambda: not is_working(daemon))
            if options == "noprotect":
                assert not job.is_signaled("holder") and attempt(job.other.flock, "job") == "EAGAIN"
            else:
                assert not is_working(job.pid("holder"))


def test_upgrade_keeps_the_locks_of_a_job_that_no_daemon_has_saved():
    # The parent exits without the daemon, so no later search finds its children.
    code = ("os.close(lease('first')); worker(); start('''flock('second'); await_signal('holder')'''); "
            "await_signal('parent')")
    with racing(LONG_GRACE, "") as race, Job(race, code) as job:
        mount = race.mounts[0]
        job.pid("holder")
        job.pid("worker")
        taker = job.queue_next_holder("second")
        attempt(say, job.host.path("first"), f"renew 1s {job.token('first')}")
        race.settle()
        with seemingly_runnable(mount.daemon()):
            os.kill(mount.daemon(), signal.SIGSTOP)
            job.wait_exited("parent")
            upgrade(mount)
        job.wait_exited("holder")
        time.sleep(WINDOW_S)
        assert taker.is_alive(), "released while the worker runs"
        job.kill()
        assert taker.returned() == []

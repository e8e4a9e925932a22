"""A broken lock moves as soon as its job is dead or its holder has given it up, and never before.

The locks last ten minutes, so only the mount's confirmation lets a test finish."""
import os
import signal
import subprocess
import time

from cluster import wait_for
from gate import COMMAND
from mountlib import program, show
from races import GATED_HOST, WINDOW_S, check_all, paused_supervisor, racing
from stopping_jobs import Job, break_lock, crash, is_working, started, upgrade

# seconds: 25
OPTIONS = None
LONG_GRACE = "protect,grace=10m"
WAIT = "opened('.wait=forever/job')"
# Each entry has the name of the lock, and the code that takes it.
SESSION_LOCKS = {"flock": ("job", "flock('job')"), "fcntl": ("job", "lockf('job')"), "wait": ("job", WAIT),
                 "flock and fcntl": ("job", "fcntl.lockf(flock('job'), fcntl.LOCK_EX)"),
                 "stored file": ("job", "os.write(flock('job'), b'text')"),
                 "split range": ("job", "fcntl.lockf(lockf('job'), fcntl.LOCK_UN, 2, 5)"),
                 "tree": (".tree", "flock('.tree')")}
LOCKS = {**SESSION_LOCKS, "lock file": ("job.lock", "lease('job.lock')"),
         "directory": ("job.lock", "os.mkdir(path('job.lock'))"), "kept lease": ("job", "lease('job', 'keep')"),
         "locked lease": ("job", "fcntl.flock(lease('job', 'renew'), fcntl.LOCK_EX)")}


def scripts_of(locks):
    """The holder exits at SIGTERM.  Its worker does not, and has no descriptor."""
    return {label: f"{code}; worker(); await_signal('holder')" for label, (_, code) in locks.items()}


def giving_up(acquire, give_up):
    return f"fd = {acquire}; await_signal('idle', signal.SIGUSR1)\ntry: {give_up}\nexcept OSError: pass\nstay('done')"


def is_free(job, name):
    return job.token(name) is None


def check_freed_by_the_last_exit(jobs, locks):
    for job in jobs.values():
        job.wait_exited("holder")
        job.wait_signaled("worker")
    time.sleep(WINDOW_S)
    assert not (early := [label for label, job in jobs.items() if is_free(job, locks[label][0])]), early
    for label, job in jobs.items():
        assert is_working(job.pid("worker")), f"{label}: killed during the grace period"
        job.kill()
        wait_for(f"the confirmation of '{label}'", 60, lambda: is_free(job, locks[label][0]))


def test_next_holder_follows_the_kill_by_default():
    with racing("protect", "") as race, started(race, scripts_of(LOCKS), "holder", "worker") as jobs:
        takers = {label: jobs[label].queue_next_holder(name) for label, (name, _) in SESSION_LOCKS.items()}
        for label, job in jobs.items():
            break_lock(job, LOCKS[label][0])
        for label, job in jobs.items():
            wait_for(f"the confirmation of '{label}'", 60,
                     lambda: not takers[label].is_alive() if label in takers else is_free(job, LOCKS[label][0]))
            assert not is_working(job.pid("worker")), label
        assert all(taker.returned() == [] for taker in takers.values())


def test_confirmation_survives_a_restart():
    def check(restart):
        with racing(LONG_GRACE, "") as race, started(race, scripts_of(LOCKS), "holder", "worker") as jobs:
            for label, job in jobs.items():
                break_lock(job, LOCKS[label][0])
                job.wait_exited("holder")
            # The signal precedes the commit.  An upgrade between the two loses the evidence that the job of
            # a lease was found, so that lease would move only at its expiry.
            if restart is upgrade:
                race.settle()
            restart(race.mounts[0])
            check_freed_by_the_last_exit(jobs, LOCKS)

    check_all(check, zip((crash, upgrade)))


def test_break_between_two_daemons_is_confirmed():
    with racing(LONG_GRACE, "") as race, started(race, scripts_of(LOCKS), "holder", "worker") as jobs:
        with paused_supervisor(race.mounts[0]):
            os.kill(race.mounts[0].daemon(), signal.SIGKILL)
            for label, job in jobs.items():
                break_lock(job, LOCKS[label][0])
        check_freed_by_the_last_exit(jobs, LOCKS)


def test_broken_session_or_host_is_confirmed():
    def check(option):
        with racing("protect", "") as race, started(race, scripts_of(SESSION_LOCKS), "holder", "worker") as jobs:
            takers = [jobs[label].queue_next_holder(name) for label, (name, _) in SESSION_LOCKS.items()]
            session = show(race.mounts[0].path(".holdfast/status"))["session"]
            target = [session] if option == "--session" else [GATED_HOST, "--yes"]
            subprocess.run([program("holdfast"), "break", option, *target, "--cluster", f"127.0.0.1:{race.port}"],
                           check=True, timeout=60, capture_output=True)
            assert [taker.returned() for taker in takers] == [[]] * len(takers)

    check_all(check, zip(("--session", "--host")))


def test_holder_without_a_signal_confirms_by_giving_the_lock_up():
    def check(options, name, acquire, give_up):
        with Job(races[options], giving_up(acquire, give_up)) as job:
            job.pid("idle")
            break_lock(job, name)
            job.wait_lost(name)
            time.sleep(WINDOW_S)
            assert not is_free(job, name), "confirmed while the holder relies on the lock"
            job.proceed()
            wait_for(f"the confirmation of {acquire} by {give_up}", 60, lambda: is_free(job, name))
            assert not job.is_signaled("done")

    unlock, release = "fcntl.flock(fd, fcntl.LOCK_UN)", r"os.write(fd, b'release\n')"
    cases = [("noprotect", "job", acquire, give_up) for acquire, give_up in (
        ("flock('job')", unlock), ("flock('job')", "os.close(fd)"), ("lockf('job')", "os.close(os.dup(fd))"),
        ("lockf('job')", "fcntl.lockf(fd, fcntl.LOCK_UN)"), (WAIT, unlock), (WAIT, release),
        ("lease('job', 'keep')", release))]
    cases += [("noprotect", "job.lock", "lease('job.lock')", "os.unlink(path('job.lock'))"),
              ("protect", "job", "lease('job')", "os.unlink(path('job'))"), ("protect", "job", "lease('job')", release)]
    with racing("noprotect", "") as unprotected, racing("protect", "") as protected:
        races = {"noprotect": unprotected, "protect": protected}
        for case in cases:
            check(*case)


def test_lock_stays_while_a_process_outside_the_job_has_its_descriptor():
    code = """fd = opened('job'); start("fcntl.flock(fd, fcntl.LOCK_EX); await_signal('holder')"); stay('parent')"""
    with racing("protect", "") as race, Job(race, code) as job:
        job.pid("holder")
        break_lock(job, "job")
        job.wait_exited("holder")
        time.sleep(WINDOW_S)
        assert not is_free(job, "job") and not job.is_signaled("parent")
        job.kill()
        wait_for("the confirmation", 60, lambda: is_free(job, "job"))


def test_break_that_overtakes_a_release_is_confirmed():
    def check(acquire, give_up):
        with racing("protect", "") as race, Job(race, giving_up(acquire, give_up)) as job:
            job.pid("idle")
            race.gate.hold(COMMAND)
            job.proceed()
            wait_for(race.gate.held_requests)
            break_lock(job, "job")
            race.gate.release()
            wait_for("the confirmation", 60, lambda: is_free(job, "job"))

    check_all(check, [("flock('job')", "os.close(fd)"), ("flock('job')", "fcntl.flock(fd, fcntl.LOCK_UN)"),
                      ("lease('job', 'keep')", "os.unlink(path('job'))")])

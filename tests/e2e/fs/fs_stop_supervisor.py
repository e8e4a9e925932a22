"""A supervisor that acts for a late daemon spares the same processes as that daemon."""
import contextlib
import itertools
import os
import signal
import time
from pathlib import Path

from cluster import wait_for
from races import SHORT_SESSION, WINDOW_S, check_all, paused, paused_supervisor, racing, syscall
from stopping_jobs import Job, break_lock, next_daemon, seemingly_runnable, status_of

# seconds: 55
OPTIONS = None
PTRACE_SYSCALL = 24
STEPS_MAX = 10000
CLOSE, UNLOCK = "os.close(fd)", "fcntl.flock(fd, fcntl.LOCK_UN)"


def has_pidfd(pid, holder):
    return any(f"Pid:\t{holder}\n" in info.read_text() for info in Path(f"/proc/{pid}/fdinfo").iterdir())


def lists_children(pid, holder):
    return any(os.readlink(fd).endswith(f"/{holder}/children") for fd in Path(f"/proc/{pid}/fd").iterdir())


def examines(pid, other):
    return has_pidfd(pid, other) or any(os.readlink(fd).startswith(f"/proc/{other}/")
                                        for fd in Path(f"/proc/{pid}/fd").iterdir())


def run_until(pid, condition):
    """Let a paused process make one system call at a time, until the condition holds."""
    for _ in range(STEPS_MAX):
        if condition():
            return
        syscall("ptrace", PTRACE_SYSCALL, pid, None, None)
        os.waitpid(pid, 0)
    raise AssertionError("the process has not reached the expected point")


def check_departure(moment, gives_up, crashes):
    """Delay the supervisor in the middle of a turn, while the holder gives up its lock and starts a child."""
    code = (f"fd = flock('job'); worker(); await_signal('idle', signal.SIGUSR1)\ntry: {gives_up}\n"
            "except OSError: pass\nstart('stay(\"later\")'); stay('left')")
    with racing(f"lost=TERM,grace=10m,{SHORT_SESSION}", "") as race, Job(race, code) as job, \
            contextlib.ExitStack() as delay:
        mount = race.mounts[0]
        supervisor, daemon, holder = mount.process.pid, mount.daemon(), job.pid("idle")
        job.pid("worker")
        taker = job.queue_next_holder("job")
        delay.enter_context(paused(supervisor))
        with seemingly_runnable(daemon), paused(daemon):
            run_until(supervisor, {
                "first order": lambda: has_pidfd(supervisor, holder),
                "search": lambda: lists_children(supervisor, holder),
                "poll": lambda: lists_children(supervisor, holder) and job.is_signaled("worker")}[moment])
        job.wait_signaled("worker")
        job.wait_lost("job")
        job.proceed()
        job.pid("left")
        job.pid("later")
        if crashes:
            next_daemon(mount, lambda: (os.kill(daemon, signal.SIGKILL), delay.close()))
        delay.close()
        wait_for("the end of the supervisor's turn", 60, lambda: "sleeping" in status_of(supervisor)["State"])
        assert not job.is_signaled("later")
        os.kill(job.pid("worker"), signal.SIGKILL)
        # Any other member would keep the lock for the whole grace period.
        assert sorted(taker.returned()) == ["idle", "later", "left"]


def test_holder_that_leaves_during_the_supervisors_turn_is_spared_with_its_later_child():
    check_all(check_departure, itertools.product(("first order", "search", "poll"), (CLOSE, UNLOCK), [False]))


def test_departure_outlasts_a_restart_of_the_daemon():
    check_all(check_departure, itertools.product(("first order", "search", "poll"), [CLOSE], [True]))


def test_other_lock_waits_for_the_job_if_the_daemon_dies_before_it_saves_a_departure():
    code = (f"kept = flock('kept'); fd = flock('job'); worker(); await_signal('idle', signal.SIGUSR1); {CLOSE}; "
            "os.close(kept); stay('left')")
    with racing("lost=TERM,grace=10m", "") as race, Job(race, code) as job:
        mount, daemon = race.mounts[0], race.mounts[0].daemon()
        job.pid("idle")
        job.pid("worker")
        taker = job.queue_next_holder("kept")
        break_lock(job, "job")
        job.wait_signaled("worker")
        race.settle()

        def crash_after_departure():
            with paused_supervisor(mount), paused(daemon):
                job.proceed()
                run_until(daemon, lambda: "not killing" in mount.process.text())
                os.kill(daemon, signal.SIGKILL)
        next_daemon(mount, crash_after_departure)
        job.pid("left")
        time.sleep(WINDOW_S)
        os.kill(job.pid("worker"), signal.SIGKILL)
        assert sorted(taker.returned()) == ["idle", "left"]


def test_scheduler_that_has_passed_its_lock_on_and_opened_the_file_again_is_spared():
    code = (f"""fd = flock('job'); start("stay('heir')"); {CLOSE}; opened('job'); worker('other'); """
            "stay('scheduler')")
    with racing(f"lost=KILL,{SHORT_SESSION}", "") as race, Job(race, code) as job:
        for name in "heir", "other", "scheduler":
            job.pid(name)
        daemon = race.mounts[0].daemon()
        with seemingly_runnable(daemon), paused(daemon):
            job.wait_exited("heir")
        race.settle()
        time.sleep(WINDOW_S)
        assert not job.is_signaled("scheduler") and not job.is_signaled("other")


def test_scheduler_that_opens_the_file_again_during_the_supervisors_turn_is_spared():
    """The supervisor's copy of the state does not know the new descriptor, which looks like the locked one."""
    code = (f"""fd = flock('job'); start("stay('heir')"); {CLOSE}; await_signal('idle', signal.SIGUSR1); """
            "opened('job'); stay('scheduler')")
    with racing(f"lost=TERM,grace=10m,{SHORT_SESSION}", "") as race, Job(race, code) as job:
        mount = race.mounts[0]
        supervisor, daemon, scheduler = mount.process.pid, mount.daemon(), job.pid("idle")
        job.pid("heir")
        with paused(supervisor):
            with seemingly_runnable(daemon), paused(daemon):
                run_until(supervisor, lambda: examines(supervisor, scheduler))
            job.wait_signaled("heir")
            job.proceed()
            job.pid("scheduler")
        wait_for("the end of the supervisor's turn", 60, lambda: "sleeping" in status_of(supervisor)["State"])
        assert not job.is_signaled("scheduler")

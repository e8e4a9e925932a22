"""The signal for a lost lease passes from a helper to its parent, but not from a worker to its manager."""
import time

from cluster import wait_for
from mountlib import need_status_of_reaped_processes, wait_renewed
from races import SHORT_TTL_MS, WINDOW_S, check_all, racing
from stopping_jobs import Job, break_lock, crash, started, upgrade

# seconds: 25
OPTIONS = None
LATE_S = 3  # A helper exits within two seconds.
TAKE, RENEW, LINGER, FAIL = "lease('job')", "renew('job')", f"time.sleep({LATE_S})", "os._exit(1)"
GROUP, SESSION, DIE = "os.setpgrp()", "os.setsid()", "os.kill(os.getpid(), signal.SIGKILL)"


def step(*statements, reaps=False):
    return f"step({'; '.join(statements)!r}, {reaps})"


FAILED = step(TAKE, FAIL)
# Whether the parent is signaled, and its statements.
CASES = {
    "helper": (True, step(TAKE)),
    "reaped helper": (True, step(TAKE, reaps=True)),
    "helper that started long before the grant": (True, step(LINGER, TAKE)),
    "failure": (False, FAILED),
    "death by a signal": (False, step(TAKE, DIE)),
    "late exit": (False, step(TAKE, LINGER)),
    "late exit, reaped": (False, step(TAKE, LINGER, reaps=True)),
    "late exit directly after a renewal": (False, step(TAKE, LINGER, RENEW)),
    "other group": (False, step(GROUP, TAKE)),
    "other group with a terminal": (True, "open_terminal()", step(GROUP, TAKE)),
    "failure with a terminal": (False, "open_terminal()", step(GROUP, TAKE, FAIL)),
    "other session with a terminal": (False, "open_terminal()", step(SESSION, TAKE)),
    "two helpers": (True, step(step(TAKE))),
    "failure below a helper": (False, "adopt_orphans()", step(FAILED)),
    "failure above a helper": (False, step(step(TAKE), FAIL)),
    "late exit above a helper": (False, step(step(TAKE), LINGER)),
    "other group above a helper": (False, step(GROUP, step(TAKE))),
    "parent renews": (True, FAILED, RENEW),
    "parent renews by token": (True, FAILED, "renew('job', by_token=True)"),
    "parent renews with touch": (True, FAILED, "os.utime(path('job'))"),
    "helper renews": (True, FAILED, LINGER, step(RENEW)),
    "renewer fails": (False, FAILED, step(RENEW, FAIL)),
    "renewer exits late": (False, FAILED, step(RENEW, LINGER)),
    "renewer fails while the parent holds": (True, step(TAKE), step(RENEW, FAIL)),
    "parent renews for a living holder": (False, "r, w = os.pipe()",
                                          f"start('''{TAKE}; os.write(w, b'.'); stay('holder')''')", "os.read(r, 1)",
                                          "renew('job', by_token=True)"),
    "parent with the flock's descriptor": (True, "fd = opened('job')",
                                           step(GROUP, "fcntl.flock(fd, fcntl.LOCK_EX)", FAIL)),
    "parent with the lease's descriptor": (True, "import socket", "a, b = socket.socketpair()",
                                           step(f"socket.send_fds(a, [b'.'], [{TAKE}])", FAIL),
                                           "socket.recv_fds(b, 1, 1)"),
}


def check_cases(cases, restart=None):
    def check(label):
        for name in "parent", "worker":
            if cases[label][0]:
                wait_for(f"a signal for the {name}", max(0, end - time.monotonic()),
                         lambda: jobs[label].is_signaled(name))
            else:
                assert not jobs[label].is_signaled(name), f"the {name} was signaled"

    with racing("lost=TERM,grace=10m", "") as race:
        # The jobs start one at a time, so that they cannot delay each other's helpers on a slow host.
        scripts = {label: "; ".join(["await_signal('idle', signal.SIGUSR1)", *code, "worker()", "stay('parent')"])
                   for label, (_, *code) in cases.items()}
        with started(race, scripts, "idle") as jobs:
            for label, job in sorted(jobs.items(), key=lambda item: LINGER not in scripts[item[0]]):
                job.proceed()
                job.pid("idle" if LINGER in scripts[label] else "worker")
            for job in jobs.values():
                job.pid("worker")
            race.settle()
            if restart:
                restart(race.mounts[0])
            for job in jobs.values():
                break_lock(job, "job")
                job.wait_lost("job")
            time.sleep(WINDOW_S)
            end = time.monotonic() + 30
            check_all(check, zip(cases))


def test_only_a_helper_passes_the_signal_to_its_parent():
    check_cases(CASES)


def test_next_daemon_distinguishes_helpers_from_workers():
    check_all(lambda restart: check_cases(CASES, restart), zip((crash, upgrade)))


def test_failed_worker_that_is_already_reaped_is_not_a_helper():
    need_status_of_reaped_processes()
    check_cases({end: (False, step(TAKE, end, reaps=True)) for end in (FAIL, DIE)})


def test_time_of_a_helper_counts_from_the_reply():
    with racing("lost=TERM", "") as race:
        race.gate.close()
        with Job(race, step(TAKE) + "; stay('parent')") as job:
            wait_for(lambda: race.gate.withheld)
            time.sleep(LATE_S)
            race.gate.open()
            job.pid("parent")
            break_lock(job, "job")
            job.wait_signaled("parent")


def test_autorenew_keeps_the_lease_of_a_failed_child_but_does_not_signal_its_parent():
    with racing(f"lost=TERM,autorenew,ttl={SHORT_TTL_MS}ms", "") as race, Job(race, FAILED + "; stay('parent')") as job:
        job.pid("parent")
        wait_renewed(job.other.path("job"), str(job.token("job")))
        break_lock(job, "job")
        job.wait_lost("job")
        time.sleep(WINDOW_S)
        assert not job.is_signaled("parent")

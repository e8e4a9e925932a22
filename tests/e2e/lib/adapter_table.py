"""The table that every scheduler adapter must pass: a task's lock ends when the task does, and not before.

Each tests/interop/case_adapter_*.py defines a row, as a subclass of Row, and passes it to run_rows().  The columns are
the methods in COLUMNS.  tests/deploy/newest runs the rows against the newest version of each framework."""
import contextlib
import os
import signal
import time

from cluster import check, equal, wait_for
from frameworks import LIMIT_S, Application
from gateway import PATIENT, Gateway

COLUMNS = ("killed_worker_releases_the_lock", "graceful_stop_keeps_the_lock_until_the_run_ends",
           "late_host_does_not_repeat_the_run", "paused_host_does_not_repeat_the_run",
           "second_service_runs_a_task_of_the_same_name")
# A client's lock that is no longer renewed lasts at least 20 s, so a lock that ends sooner was released.
RELEASE_S = 15
LONG_PERIOD_S = 14 * 86400


class Row:
    """One way to use an adapter.  A subclass defines `name` and command(), and overrides what differs."""

    name = ""
    # Whether a graceful stop lets the run finish.  Otherwise the framework terminates the run.
    stop_waits = True

    def __init__(self, cluster, gateway):
        self.cluster, self.gateway, self.t = cluster, gateway, gateway.test
        self.schedulers = []

    def command(self, app, host, at_least):
        """Write the project to app.root / host, and return the command of its scheduler.

        About once per second, the scheduler either runs `sh work` as the task "report" or prints "task skipped".
        Its locks are in the directory app.name.  A run excludes other runs for at least `at_least` seconds."""
        raise NotImplementedError

    def periodic_command(self, app, host, every):
        """Like command(), for a task that holds its lock for a second and has the period `every`."""
        raise NotImplementedError

    def kill_worker(self, app, host):
        """Kill the processes that execute the current run, but not the scheduler."""
        os.kill(app.task_pid(host), signal.SIGKILL)

    def stop(self, scheduler):
        """Begin a graceful stop."""
        scheduler.signal(signal.SIGTERM)

    def application(self, suffix):
        return Application(self.gateway, f"{self.name}-{suffix}")

    def start(self, app, host, at_least=1):
        return self.launch(app, host, self.command(app, host, at_least))

    def launch(self, app, host, argv):
        url = f"http://{self.gateway.host}:{self.gateway.port}"
        self.schedulers.append(app.start(host, argv, HOLDFAST_URL=url))
        return self.schedulers[-1]

    def start_long_run(self, app):
        """Start a run on host a that lasts until app.long is removed, and return the scheduler."""
        app.long.touch()
        scheduler = self.start(app, "a")
        app.wait_runs(1, "long-runs")
        return scheduler

    def kill_schedulers(self):
        while self.schedulers:
            scheduler = self.schedulers.pop()
            scheduler.expected = True
            with contextlib.suppress(ProcessLookupError):
                os.killpg(scheduler.pid, signal.SIGKILL)
            scheduler.wait(LIMIT_S)

    def killed_worker_releases_the_lock(self):
        app = self.application("killed")
        scheduler = self.start_long_run(app)
        wait_skips(self.start(app, "b"), 2)
        self.kill_worker(app, "a")
        app.wait_runs(2, "long-runs")
        check(scheduler.alive(), f"the scheduler of {app.name} exited with its worker")
        equal(app.runs("overlaps"), [], f"the overlapping runs of {app.name}")

    def graceful_stop_keeps_the_lock_until_the_run_ends(self):
        app = self.application("stopped")
        scheduler, rival = self.start_long_run(app), self.start(app, "b")
        wait_skips(rival, 1)
        tokens = app.tokens()
        check(tokens, f"the run of {app.name} holds no lock")
        scheduler.expected = True
        self.stop(scheduler)
        if self.stop_waits:
            wait_skips(rival, 3)
            equal(app.runs(), ["a"], f"the runs of {app.name} during the stop")
            check(is_running(app.task_pid("a")), f"the stop of {app.name} terminated the run")
            app.long.unlink()
        scheduler.wait(LIMIT_S)
        wait_for(f"the release of the lock of {app.name}", RELEASE_S, lambda: not tokens & app.tokens())
        wait_for(f"a run of {app.name} on the other host", LIMIT_S, lambda: "b" in app.runs())
        equal(app.runs("overlaps"), [], f"the overlapping runs of {app.name}")

    def late_host_does_not_repeat_the_run(self):
        app = self.application("late")
        scheduler = self.start(app, "a", at_least=600)
        app.wait_runs(1)
        wait_skips(scheduler, 1)
        self.stop(scheduler)
        scheduler.wait(LIMIT_S)
        wait_skips(self.start(app, "b", at_least=600), 3)
        equal(app.runs(), ["a"], f"the runs of {app.name} in one period")

    def paused_host_does_not_repeat_the_run(self):
        """After a pause, a scheduler fires again in a period whose run has released its lock.  So does this one."""
        app, first = self.application("paused"), (time.time() - 1) // LONG_PERIOD_S
        scheduler = self.launch(app, "a", self.periodic_command(app, "a", LONG_PERIOD_S))
        app.wait_runs(1)
        wait_for("the end of the run's lock", LIMIT_S, lambda: not app.locks())
        wait_skips(scheduler, 3)
        periods = (time.time() + 1) // LONG_PERIOD_S - first + 1
        check(len(app.runs()) <= periods, f"{app.name} ran {len(app.runs())} times in {periods:g} periods")

    def second_service_runs_a_task_of_the_same_name(self):
        apps = [self.application("shop"), self.application("billing")]
        for app in apps:
            self.start_long_run(app)
        for app in apps:
            check(is_running(app.task_pid("a")), f"the run of {app.name} has ended")
            check(app.tokens(), f"the run of {app.name} holds no lock in its own directory")


def wait_skips(scheduler, count):
    """Wait until the scheduler has skipped `count` more runs."""
    target = scheduler.text().count("task skipped") + count
    wait_for(f"{scheduler.name} to skip runs", LIMIT_S, lambda: scheduler.text().count("task skipped") >= target)


def check_renewals(blocked, *renewed):
    """Check that the lock of the application `blocked`, which was acquired first, is the only one not to be renewed."""
    before = {app: app.expiry() for app in (blocked, *renewed)}
    margin_s = 5  # A renewal moves the expiry by 10 s.
    for app in renewed:
        wait_for(f"a renewal by {app.name}", LIMIT_S, lambda: app.expiry() > before[app] + margin_s)
        equal(app.runs(), ["a"], f"the runs of {app.name}")
    check(blocked.expiry() < before[blocked] + margin_s, f"{blocked.name} renews its lock, so the guide is outdated")


def process_status(pid):
    """Return the fields of /proc/PID/stat that follow the command's name: the state, the parent, and so on."""
    with open(f"/proc/{pid}/stat") as stat:
        return stat.read().rpartition(") ")[2].split()


def is_running(pid):
    try:
        return process_status(pid)[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def run_rows(t, *row_classes):
    """Run each row's columns, and then its own methods whose names start with test_.

    HOLDFAST_TEST_COLUMN selects the methods whose names contain its value."""
    cluster = t.cluster(1).start()
    gateway = Gateway(cluster, options=PATIENT).wait_ready()
    for row_class in row_classes:
        row = row_class(cluster, gateway)
        names = [*COLUMNS, *(name for name in dir(row) if name.startswith("test_"))]
        for name in (name for name in names if os.environ.get("HOLDFAST_TEST_COLUMN", "") in name):
            print(f"{row.name}: {name}", flush=True)
            try:
                getattr(row, name)()
            finally:
                row.kill_schedulers()

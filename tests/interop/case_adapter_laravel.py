#!/usr/bin/python3
"""Laravel's closures, commands and background commands pass the adapters' table, and hold only their own locks."""
# seconds: 30
# sanitized: no
# newest: php-cli php-laravel-framework sudo
import os
import signal
import time

from adapter_table import RELEASE_S, Row, is_running, process_status, run_rows, wait_skips
from cluster import check, equal, run_case, wait_for
from frameworks import LIMIT_S
from laravel import ARTISAN, EXCLUSIVE, TASKS, write_project

QUICK = "$schedule->exec('sh -c \"echo ran >>../quick\"')"


class Laravel(Row):
    """The scheduler repeats schedule:run in one process, as Laravel does for a task that runs every few seconds."""

    kind = ""

    def __init__(self, cluster, gateway):
        super().__init__(cluster, gateway)
        self.name, self.began = f"laravel-{self.kind}", time.time()
        options = "ttl=10m,session_ttl=10m,timeout=60s"
        self.mounts = {host: cluster.mount(self.kind + host, options=f"host={host},{options}") for host in "ab"}

    def write_project(self, app, host, *tasks):
        directory = self.mounts[host].path(app.name)
        os.makedirs(directory, exist_ok=True)
        write_project(app.root / host, directory, *tasks)

    def command(self, app, host, at_least):
        if not (app.root / host / "artisan").exists():
            self.write_project(app, host, TASKS[self.kind])
        return [*ARTISAN, "loop", str(self.began), str(at_least)]

    def project(self, suffix, *tasks):
        """Return an application that has `tasks` on host a, and this row's plain task on host b."""
        app = self.application(suffix)
        self.write_project(app, "a", *tasks)
        self.write_project(app, "b", TASKS[self.kind])
        (app.root / "quick").touch()
        return app

    def artisan(self, app, host, command, now="0:00:00"):
        self.schedulers.append(app.start(host, [*ARTISAN, command], NOW=now))
        return self.schedulers[-1]

    def check_excluded(self, app):
        """Check that host b skips the task while host a's run continues, and runs it afterwards."""
        wait_skips(self.start(app, "b"), 8)  # These span more than one of the scheduler's minutes.
        check(is_running(app.task_pid("a")), f"the run of {app.name} has ended")
        equal(app.runs(), ["a"], f"the runs of {app.name}")
        app.long.unlink()
        wait_for(f"a run of {app.name} on the other host", LIMIT_S, lambda: "b" in app.runs())

    def late_host_does_not_repeat_the_run(self):
        app = self.project("late", TASKS[self.kind])
        # Host b arrives late in the same minute, and then with a schedule:run that began in the previous minute.
        for host, now in zip("abbb", ["0:01:00", "0:01:59", "0:00:00", "0:02:00"]):
            self.artisan(app, host, "schedule:run", now).check_exit()
            wait_released(app)
        equal(app.runs(), ["a", "b"], f"the runs of {app.name} in two minutes")

    def paused_host_does_not_repeat_the_run(self):
        """Host b resumes a schedule:run of the first minute after host a has run the task in two minutes."""
        app = self.project("paused", TASKS[self.kind])
        for host, now in zip("aab", ["0:01:00", "0:02:00", "0:01:00"]):
            self.artisan(app, host, "schedule:run", now).check_exit()
            wait_released(app)
        equal(app.runs(), ["a", "a"], f"the runs of {app.name} in two minutes")

    def test_daemon_that_a_task_started_does_not_keep_the_lock(self):
        app = self.project("daemon", TASKS[self.kind])
        (app.root / "a/work").write_text("sleep 600 >/dev/null 2>&1 &\necho $! >pid\necho a >>../runs\n")
        self.start(app, "a", at_least=600)
        app.wait_runs(1)
        wait_released(app)
        check(is_running(app.task_pid("a")), "the daemon has exited")

    def test_task_whose_hook_throws_releases_the_lock(self):
        for hook in "before", "after":
            app = self.project(hook, f"{TASKS[self.kind]}->{hook}(function () {{ "
                               "file_put_contents('../quick', 'ran'); throw new Exception('the hook failed'); })")
            scheduler = self.start(app, "a", at_least=600)
            app.wait_runs(1, "quick")
            wait_released(app)
            wait_skips(scheduler, 1)
            self.kill_schedulers()

    def test_task_inherits_no_lock_of_an_earlier_task(self):
        app = self.project("inherit", f"{QUICK}{EXCLUSIVE}->runInBackground()",
                           f"$schedule->exec('true'){EXCLUSIVE}->when(false)",
                           f"$schedule->call(fn() => throw new Exception('it failed'))->name('throws'){EXCLUSIVE}",
                           TASKS[self.kind])
        self.write_project(app, "b", f"{QUICK}{EXCLUSIVE}->runInBackground()")
        app.long.touch()
        self.start(app, "a", at_least=600)
        app.wait_runs(1, "long-runs")
        wait_for("the release of all locks but the running task's", RELEASE_S, lambda: len(app.tokens()) == 1)
        self.start(app, "b")
        app.wait_runs(2, "quick")


class Closure(Laravel):
    kind = "callback"


class Command(Laravel):
    kind = "command"

    def test_command_keeps_the_lock_if_its_shell_is_killed(self):
        # The list makes every shell wait for the command instead of replacing itself with it.
        app = self.project("shell", TASKS["command"].replace("sh work", "sh work; true"))
        self.write_project(app, "b", TASKS["command"].replace("sh work", "sh work; true"))
        scheduler = self.start_long_run(app)
        os.kill(int(process_status(app.task_pid("a"))[1]), signal.SIGKILL)
        wait_skips(scheduler, 1)
        scheduler.kill()
        self.check_excluded(app)

    def test_command_of_another_user_keeps_the_lock_without_its_scheduler(self):
        for number in signal.SIGTERM, signal.SIGKILL:
            app = self.project(number.name, TASKS["command"] + "->user('root')")
            scheduler = self.start_long_run(app)
            scheduler.signal(number)
            scheduler.wait(LIMIT_S)
            self.check_excluded(app)
            self.kill_schedulers()

    def test_command_keeps_the_lock_after_schedule_work_is_killed(self):
        app = self.project("work", TASKS["command"])
        app.long.touch()
        scheduler = self.artisan(app, "a", "schedule:work", "0:00:00.5")  # Laravel 8 starts no run at exactly 0:00:00.
        app.wait_runs(1, "long-runs")
        scheduler.kill()
        self.check_excluded(app)


class Background(Laravel):
    kind = "background"

    def test_task_repeats_while_its_scheduler_lives(self):
        app = self.project("repeat", TASKS["background"])
        self.start(app, "a")
        app.wait_runs(3)

    def test_user_is_refused_and_other_tasks_run(self):
        app = self.project("user", TASKS["background"] + "->user('root')", QUICK + EXCLUSIVE)
        scheduler = self.artisan(app, "a", "schedule:run")
        scheduler.wait(LIMIT_S)
        for part in "cannot lock report", "remove runInBackground()":
            check(part in scheduler.text(), f"the error does not contain {part!r}: {scheduler.text()}")
        equal((app.runs(), app.runs("quick")), ([], ["ran"]), "the runs of the refused task and of the next one")

    def test_list_and_clear_cache_do_not_release_the_lock(self):
        app = self.project("clear", TASKS["background"])
        app.long.touch()
        self.artisan(app, "a", "schedule:run").check_exit()
        app.wait_runs(1, "long-runs")
        for command in "schedule:list", "schedule:clear-cache":
            self.artisan(app, "a", command).check_exit()
        self.check_excluded(app)


def wait_released(app):
    wait_for(f"the release of the locks of {app.name}", RELEASE_S, lambda: not app.tokens())


def main(t):
    t.need_fuse()
    t.protects = True
    run_rows(t, Closure, Command, Background)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""The guide's setup for node-cron passes the adapters' table, with inline and with background tasks.

A background task's lock also ends in the cases that node-cron does not report, but never while its process works."""
# seconds: 80
# sanitized: no
# variants: inline background
import os
import signal

from adapter_table import RELEASE_S, Row, check_renewals, is_running, process_status, run_rows, wait_skips
from client_schedulers import AWAITED_WORK, node_cron
from cluster import check, equal, run_case, wait_for
from frameworks import LIMIT_S, inline_code

BLOCKING_WORK = '() => { require("child_process").execSync("exec sh work"); }'
AS_ES_MODULE = """
import cron from "node-cron";
import { createRequire } from "node:module";
const require = createRequire(import.meta.url);
"""
PAUSE_BEFORE_LOCK = """
const lock = Client.prototype.lock;
Client.prototype.lock = function (...parts) {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1500);
  return lock.apply(this, parts);
};
"""
LOG_START = 'task.on("execution:started", () => console.log("task started"));\n'
LOG_END = """
task.on("task:stopped", () => console.log("task stopped"));
task.on("execution:finished", () => console.log("task finished"));
"""


def edit_main(app, old, new):
    main = app.root / "a/main.cjs"
    check(old in main.read_text(), f"the guide's setup does not contain {old!r}; update the test")
    main.write_text(main.read_text().replace(old, new))


def wait_release(app):
    wait_for(f"the release of the lock of {app.name}", RELEASE_S, lambda: not app.locks())


class Inline(Row):
    name = "inline"

    def command(self, app, host, at_least):
        return node_cron(app, app.root / host, at_least)

    def paused_host_does_not_repeat_the_run(self):
        """The scheduler stops after it has decided to run, and resumes when another host's lock would have expired."""
        app = self.application("paused")
        argv = self.command(app, "a", 1)
        edit_main(app, "process.on(", PAUSE_BEFORE_LOCK + "process.on(")
        scheduler = self.launch(app, "a", argv)
        wait_for("the refusal of the late run", LIMIT_S, lambda: "it is so late" in scheduler.text() or app.runs())
        equal(app.runs(), [], "the runs after the pause")

    def test_scheduler_exits_after_the_task_is_stopped_during_a_run(self):
        app = self.application("task-stopped")
        argv = self.command(app, "a", 1)
        edit_main(app, "cron.shutdown()", "task.stop()")
        app.long.touch()
        scheduler = self.launch(app, "a", argv)
        app.wait_runs(1, "long-runs")
        self.stop(scheduler)
        wait_skips(self.start(app, "b"), 2)
        equal(app.runs(), ["a"], "the runs during the stop")
        app.long.unlink()
        scheduler.check_exit()
        wait_for("a run on the other host", RELEASE_S, lambda: "b" in app.runs())

    def test_shutdown_lets_the_running_task_finish(self):
        app = self.application("shutdown")
        argv = self.command(app, "a", 1)
        edit_main(app, "process.on(", LOG_END + "process.on(")
        app.long.touch()
        scheduler = self.launch(app, "a", argv)
        app.wait_runs(1, "long-runs")
        self.stop(scheduler)
        wait_for("the stop of the task", LIMIT_S, lambda: "task stopped" in scheduler.text())
        app.long.unlink()
        scheduler.check_exit()
        check("task finished" in scheduler.text(), "the scheduler exited before its task had finished")
        wait_release(app)

    def test_sigterm_to_every_process_releases_the_lock(self):
        app = self.application("group")
        scheduler = self.start_long_run(app)
        os.killpg(scheduler.pid, signal.SIGTERM)  # As systemd does by default.
        scheduler.check_exit()
        wait_release(app)

    def test_stop_during_the_random_delay_releases_the_lock(self):
        app = self.application("delayed")
        argv = self.command(app, "a", 1)
        edit_main(app, "distributed: true", "distributed: true, maxRandomDelay: 2e9")
        edit_main(app, "process.on(", LOG_START + "process.on(")
        scheduler = self.launch(app, "a", argv)
        wait_for("the start of the delay", LIMIT_S, lambda: "task started" in scheduler.text())
        scheduler.shut_down()
        wait_release(app)
        equal(app.runs(), [], "the runs of the stopped task")


class Background(Inline):
    name = "background"

    def command(self, app, host, at_least, work=AWAITED_WORK, setup=""):
        (app.root / host / "report.cjs").write_text(f"{setup}\nexports.task = {work};\n")
        return node_cron(app, app.root / host, at_least, inline_code("require.resolve"))

    def killed_worker_releases_the_lock(self):
        # node-cron does not restart the task's process, so the scheduler needs other work to stay alive.
        app = self.application("killed")
        argv = self.command(app, "a", 1)
        edit_main(app, "process.on(", "setInterval(() => {}, 1000);\nprocess.on(")
        scheduler, worker = self.launch_long_run(app, argv)
        wait_skips(self.start(app, "b"), 2)
        os.kill(worker, signal.SIGKILL)
        app.wait_runs(2, "long-runs")
        check(scheduler.alive(), "the scheduler exited with its worker")

    def launch_long_run(self, app, argv):
        """Return the scheduler and the ID of the task's process."""
        app.long.touch()
        scheduler = self.launch(app, "a", argv)
        app.wait_runs(1, "long-runs")
        return scheduler, int(process_status(app.task_pid("a"))[1])

    def test_any_exit_of_the_process_releases_the_lock(self):
        # node-cron emits no event for the first two.
        for number in signal.SIGTERM, signal.SIGUSR2, signal.SIGKILL:
            app = self.application(number.name)
            argv = self.command(app, "a", 1, setup='process.on("SIGUSR2", () => process.exit(0));')
            scheduler, worker = self.launch_long_run(app, argv)
            os.kill(worker, number)
            scheduler.check_exit()
            wait_release(app)

    def test_es_module_releases_the_lock_of_a_dead_task(self):
        app = self.application("esm")
        self.command(app, "a", 1)
        edit_main(app, 'const cron = require("node-cron");', "")
        (app.root / "a/main.mjs").write_text(AS_ES_MODULE + (app.root / "a/main.cjs").read_text())
        _, worker = self.launch_long_run(app, ["node", "main.mjs"])
        os.kill(worker, signal.SIGKILL)
        wait_release(app)

    def test_process_that_survives_its_stop_keeps_the_lock(self):
        app = self.application("survivor")
        setup = 'process.on("SIGTERM", () => setImmediate(process.exit));'
        argv = self.command(app, "a", 1, BLOCKING_WORK, setup)
        scheduler, worker = self.launch_long_run(app, argv)
        self.stop(scheduler)
        rival = self.start(app, "b")
        wait_for("node-cron to signal the process", LIMIT_S, lambda: "Stop operation timed out" in scheduler.text())
        wait_skips(rival, 2)
        check(is_running(worker), "the task's process has exited")
        equal(app.runs(), ["a"], "the runs while the process works")
        app.long.unlink()
        scheduler.check_exit()
        wait_for("a run on the other host", LIMIT_S, lambda: "b" in app.runs())

    def test_lock_that_is_granted_too_late_is_released(self):
        app = self.application("slow")
        argv = self.command(app, "a", 1)
        # The first acquisition returns only after node-cron has stopped waiting for it.
        edit_main(app, "process.on(", """
const timedOut = new Promise((resolve) => task.on("execution:skipped", (skip) => {
  if (skip.reason === "coordinator-error") resolve();
}));
const lock = Client.prototype.lock;
Client.prototype.lock = async function (...parts) {
  const granted = await lock.apply(this, parts);
  await timedOut;
  return granted;
};
process.on(""")
        self.launch(app, "a", argv)
        app.wait_runs(1)

    def test_background_task_renews_the_lock_during_a_blocking_call(self):
        blocked, background = self.application("blocked"), self.application("remedy")
        self.launch_long_run(blocked, node_cron(blocked, blocked.root / "a", 1, BLOCKING_WORK))
        self.launch_long_run(background, self.command(background, "a", 1, BLOCKING_WORK))
        check_renewals(blocked, background)


if __name__ == "__main__":
    run_case(lambda t: run_rows(t, {"inline": Inline, "background": Background}[t.arguments[0]]))

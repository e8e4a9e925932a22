#!/usr/bin/python3
"""The guide's setup for node-cron passes the adapters' table, with inline tasks and with tasks in worker threads.

The adapter gets only the members of a task that node-cron declares, and refuses background tasks."""
# seconds: 80
# sanitized: no
# newest: host
# variants: inline worker
import os
import re
import signal

from adapter_table import RELEASE_S, Row, check_renewals, run_rows, wait_skips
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
# Replaces each listed task with a view that throws if the adapter reads a member other than those in the argument.
ONLY_MEMBERS = """
const members = new Set(%s), getTasks = cron.getTasks;
const view = (task) => new Proxy({}, {
  has: (_, member) => { throw new Error(`the adapter probes for ${member}`); },
  get: (_, member) => {
    if (!members.has(member)) throw new Error(`the adapter reads the private member ${member}`);
    return typeof task[member] === "function" ? task[member].bind(task) : task[member];
  },
});
cron.getTasks = () => {
  console.log("tasks listed");
  return new Map([...getTasks()].map(([id, task]) => [id, view(task)]));
};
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

    def test_es_module_runs_the_task(self):
        app = self.application("esm")
        self.command(app, "a", 1)
        edit_main(app, 'const cron = require("node-cron");', "")
        (app.root / "a/main.mjs").write_text(AS_ES_MODULE + (app.root / "a/main.cjs").read_text())
        self.launch(app, "a", ["node", "main.mjs"])
        app.wait_runs(2)

    def test_adapter_uses_only_the_declared_members_of_a_task(self):
        app = self.application("public")
        argv = self.command(app, "a", 1)
        declarations = (app.root / "a/node_modules/node-cron/dist/node-cron.d.ts").read_text()
        interface = re.search(r"^interface ScheduledTask {(.*?)^}", declarations, re.M | re.S)[1]
        edit_main(app, "process.on(", ONLY_MEMBERS % re.findall(r"^ +(\w+)", interface, re.M) + "process.on(")
        scheduler = self.launch(app, "a", argv)
        wait_for("two runs", LIMIT_S, lambda: len(app.runs()) >= 2 or "the adapter " in scheduler.text())
        check("the adapter " not in scheduler.text(), f"the adapter uses a private member: {scheduler.text()}")
        check("tasks listed" in scheduler.text(), "the adapter does not call getTasks(); update the test")


class InWorker(Inline):
    name = "worker"

    def command(self, app, host, at_least, work=AWAITED_WORK):
        (app.root / host / "report.cjs").write_text(f"exports.task = {work};\n")
        task = 'require("./coordinator.cjs").' + inline_code('inWorker(require.resolve(')
        return node_cron(app, app.root / host, at_least, task)

    def launch_long_run(self, app, argv):
        app.long.touch()
        self.launch(app, "a", argv)
        app.wait_runs(1, "long-runs")

    def test_background_task_is_refused(self):
        app = self.application("background")
        (app.root / "a/report.cjs").write_text(f"exports.task = {AWAITED_WORK};\n")
        scheduler = self.launch(app, "a", node_cron(app, app.root / "a", 1, 'require.resolve("./report.cjs")'))
        wait_for("the refusal", LIMIT_S, lambda: "it is a background task" in scheduler.text() or app.runs())
        wait_skips(scheduler, 2)
        equal((app.runs(), app.locks()), ([], []), "the runs and the locks of a background task")
        check("inWorker(" in scheduler.text(), f"the error names no remedy: {scheduler.text()}")
        equal(len(scheduler.children()), 1, "the number of the task's processes")
        scheduler.shut_down()

    def test_any_end_of_the_thread_releases_the_lock(self):
        for name, end, report in (("exit", "process.exit(0)", "task finished"),
                                  ("status", "process.exit(3)", "exited with status 3"),
                                  ("throw", 'throw new Error("no report")', "no report"),
                                  ("timer", "setInterval(() => {}, 1000)", "task finished"),
                                  ("unsettled", "return new Promise(() => {})", "exited with status 13")):
            app = self.application(name)
            argv = self.command(app, "a", 1, f"() => {{ ({BLOCKING_WORK})(); {end}; }}")
            edit_main(app, "process.on(", LOG_END + "process.on(")
            scheduler = self.launch(app, "a", argv)
            app.wait_runs(2)
            check(report in scheduler.text(), f"the log of {app.name} does not contain {report!r}: {scheduler.text()}")
            self.kill_schedulers()

    def test_blocked_thread_keeps_the_lock_after_the_timeout_of_a_shutdown(self):
        app = self.application("survivor")
        argv = self.command(app, "a", 1, BLOCKING_WORK)
        edit_main(app, "cron.shutdown()", 'cron.shutdown(1).then(() => console.log("shutdown returned"))')
        self.launch_long_run(app, argv)
        scheduler = self.schedulers[-1]
        self.stop(scheduler)
        wait_for("the end of the shutdown", LIMIT_S, lambda: "shutdown returned" in scheduler.text())
        wait_skips(self.start(app, "b"), 3)
        equal(app.runs(), ["a"], "the runs while the thread works")
        app.long.unlink()
        scheduler.check_exit()
        wait_for("a run on the other host", RELEASE_S, lambda: "b" in app.runs())

    def test_lock_is_renewed_during_a_blocking_call(self):
        blocked, worker = self.application("blocked"), self.application("remedy")
        self.launch_long_run(blocked, node_cron(blocked, blocked.root / "a", 1, BLOCKING_WORK))
        self.launch_long_run(worker, self.command(worker, "a", 1, BLOCKING_WORK))
        check_renewals(blocked, worker)


if __name__ == "__main__":
    run_case(lambda t: run_rows(t, {"inline": Inline, "worker": InWorker}[t.arguments[0]]))

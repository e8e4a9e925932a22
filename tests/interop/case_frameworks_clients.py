#!/usr/bin/python3
"""The guide's setups for Celery with Django, node-cron and a stand-in for gocron run a task once per period.

The schedulers fire every second and out of phase, so each period has attempts by both hosts at several offsets."""
# seconds: 90
# sanitized: no
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import npm
from client_drivers import GO_MODULE, ROOT, run_go
from cluster import check, equal, run_case, wait_for
from frameworks import FIXTURES, LIMIT_S, Application, kill_group, snippet
from gateway import PATIENT, Gateway

SETTINGS = """
SECRET_KEY = "test"
CELERY_BROKER_URL = "filesystem://"
CELERY_BROKER_TRANSPORT_OPTIONS = {"data_folder_in": "queue", "data_folder_out": "queue"}
"""
CELERY = """
import celery, celery.signals, os
os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
app = celery.Celery()
app.config_from_object("django.conf:settings", namespace="CELERY")

def send_report():
    os.system("exec sh work")

@celery.signals.task_success.connect
def log_skip(result, **_):
    if not result:
        print("task skipped")
"""
NODE = """
const sendReport = () => require("util").promisify(require("child_process").exec)("sh work");
const skewMs = process.cwd().endsWith("b") ? 400 : 0, RealDate = Date;
globalThis.Date = class extends RealDate {
  constructor(...parts) { super(...(parts.length ? parts : [Date.now()])); }
  static now() { return RealDate.now() - skewMs; }
};
%s
task.on("execution:skipped", () => console.log("task skipped"));
"""
GO = """package main
import ("log"; "os/exec"; "time"; "github.com/go-co-op/gocron/v2"; "holdfast.invalid/holdfast")
func sendReport() { exec.Command("sh", "work").Run() }
func main() {
    client, err := holdfast.New(holdfast.Config{})
    if err != nil { log.Fatal(err) }
    %s
    select {}
}
"""
# The adapters must accept a task name that is not a valid path.
TASK_NAME = '"../daily report: https://shop"'


def celery(app, project, at_least):
    (project / "queue").mkdir()
    (project / "settings.py").write_text(SETTINGS + snippet("CELERY_BEAT", {"crontab()": "1"}))
    (project / "tasks.py").write_text(CELERY + snippet("@app.task", {"shop": app.name, "50": str(at_least)}))
    return ["env", f"PYTHONPATH={ROOT}/tools/clients/python", sys.executable, "-B", "-m", "celery", "-A", "tasks",
            "worker", "--beat", "-c", "2", "--without-mingle", "--without-gossip", "--without-heartbeat"]


def node_cron(app, project, at_least):
    modules = project / "node_modules"
    modules.mkdir()
    (modules / "holdfast").symlink_to(ROOT / "tools/clients/node")
    (modules / "node-cron").symlink_to(npm.install(app.t, "frameworks") + "/node_modules/node-cron")
    changes = {"shop": app.name, "50_": f"{at_least}_", '"* ': '"* * ', '"report"': TASK_NAME}
    (project / "main.cjs").write_text(NODE % snippet("node-cron", changes))
    return ["node", "main.cjs"]


def gocron(app, project, at_least):
    changes = {"shop": app.name, "50": str(at_least), '"report"': TASK_NAME}
    (project / "main.go").write_text(GO % snippet("gocron", changes))
    replace = [f"-replace={GO_MODULE}={ROOT}/tools/clients/go",
               f"-replace=github.com/go-co-op/gocron/v2={FIXTURES}/gocron"]
    for command in ["mod", "init", "app"], ["mod", "edit", *replace], ["mod", "tidy"], ["build"]:
        run_go(command, project)
    return ["./app"]


def start(gateway, framework, at_least):
    app = Application(gateway, f"{framework.__name__}{at_least}")
    url = f"http://{gateway.host}:{gateway.port}"
    return app, {host: app.start(host, framework(app, app.root / host, at_least), HOLDFAST_URL=url) for host in "ab"}


def wait_skips(hosts, count):
    """Wait until each host has skipped `count` more runs."""
    targets = {process: process.text().count("task skipped") + count for process in hosts.values()}
    for process, target in targets.items():
        wait_for(f"{process.name} to skip runs", LIMIT_S, lambda: process.text().count("task skipped") >= target)


def finished_run_excludes_the_rest_of_its_period(gateway, framework):
    app, hosts = start(gateway, framework, 600)
    app.wait_runs(1)
    wait_skips(hosts, 3)
    equal(len(app.runs()), 1, f"the number of runs of {app.name}")
    for process in hosts.values():
        kill_group(process)


def task_runs_again_in_later_periods(app, period_s):
    began, before = time.monotonic(), len(app.runs())
    app.wait_runs(before + 4)
    # The first of these runs can have acquired its lock before the measurement.
    check(time.monotonic() - began >= 2 * period_s, f"{app.name} ran more than once per period")


def long_run_excludes_until_killed(app, hosts, period_s):
    app.long.touch()
    app.wait_runs(1, "long-runs")
    wait_skips(hosts, 3 * period_s)
    runs = app.runs("long-runs")
    equal(len(runs), 1, f"the number of concurrent runs of {app.name}")
    kill_group(hosts.pop(runs[0]))
    app.wait_runs(2, "long-runs")
    kill_group(*hosts.values())


def check_framework(gateway, framework):
    finished_run_excludes_the_rest_of_its_period(gateway, framework)
    period_s = 2
    app, hosts = start(gateway, framework, period_s)
    wait_skips(hosts, 1)
    task_runs_again_in_later_periods(app, period_s)
    long_run_excludes_until_killed(app, hosts, period_s)


def main(t):
    gateway = Gateway(t.cluster(1).start(), options=PATIENT).wait_ready()
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda framework: check_framework(gateway, framework), [celery, node_cron, gocron]))


if __name__ == "__main__":
    run_case(main)

"""Projects with the guide's setups for Celery, node-cron and gocron.

Each function writes a project whose scheduler fires every second, and returns the scheduler's command.
tests/deploy/newest provides newer frameworks in $HOLDFAST_TEST_NODE_CRON and $HOLDFAST_TEST_GOCRON_PROXY."""
import os
import sys

import npm
from client_drivers import GO_MODULE, ROOT, run_go
from frameworks import FIXTURES, snippet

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
AWAITED_WORK = '() => require("util").promisify(require("child_process").exec)("exec sh work")'
NODE = """
const sendReport = %s;
const skewMs = process.cwd().endsWith("b") ? 400 : 0, RealDate = Date;
globalThis.Date = class extends RealDate {
  constructor(...parts) { super(...(parts.length ? parts : [Date.now()])); }
  static now() { return RealDate.now() - skewMs; }
};
%s
task.on("execution:skipped", () => console.log("task skipped"));
"""
GO = """package main
import ("context"; "fmt"; "log"; "os"; "os/exec"; "os/signal"; "syscall"; "time")
import ("github.com/go-co-op/gocron/v2"; "holdfast.invalid/holdfast")
func sendReport() { exec.Command("sh", "work").Run() }
type loggingLocker struct{ Locker }
func (l loggingLocker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
    lock, err := l.Locker.Lock(ctx, job)
    if err != nil { fmt.Println("task skipped") }
    return lock, err
}
func main() {
    client, err := holdfast.New(holdfast.Config{})
    if err != nil { log.Fatal(err) }
    stop := make(chan os.Signal, 1)
    signal.Notify(stop, syscall.SIGTERM)
    %s
    <-stop
    if err := scheduler.Shutdown(); err != nil { log.Fatal(err) }
}
"""
# The adapters must accept a task name that is not a valid path.
TASK_NAME = '"../daily report: https://shop"'


def celery(app, project, at_least, every=1):
    changes = {"shop": app.name, "every=60": f"every={every}", "at_least=50": f"at_least={at_least}"}
    (project / "queue").mkdir()
    (project / "settings.py").write_text(SETTINGS + snippet("CELERY_BEAT", {"crontab()": "1"}))
    (project / "tasks.py").write_text(CELERY + snippet("@app.task", changes))
    return ["env", f"PYTHONPATH={ROOT}/tools/clients/python", sys.executable, "-B", "-m", "celery", "-A", "tasks",
            "worker", "--beat", "-c", "2", "--without-mingle", "--without-gossip", "--without-heartbeat"]


def node_cron(app, project, at_least, task=AWAITED_WORK):
    modules = project / "node_modules"
    modules.mkdir()
    (modules / "holdfast").symlink_to(ROOT / "tools/clients/node")
    (modules / "node-cron").symlink_to(os.environ.get("HOLDFAST_TEST_NODE_CRON")
                                       or npm.install(app.t, "frameworks") + "/node_modules/node-cron")
    changes = {"shop": app.name, "50_": f"{at_least}_", '"* ': '"* * ', '"report"': TASK_NAME,
               "distributed: true": "distributed: true, startTimeout: 120_000"}
    (project / "main.cjs").write_text(NODE % (task, snippet("node-cron", changes)))
    return ["node", "main.cjs"]


def gocron(app, project, at_least, every=1):
    changes = {"shop": app.name, "50": str(at_least), "time.Minute": f"{every} * time.Second", '"report"': TASK_NAME,
               '*", false': '* *", true', "(locker)": "(loggingLocker{locker})"}
    (project / "main.go").write_text(GO % snippet("gocron", changes))
    replace = [f"-replace={GO_MODULE}={ROOT}/tools/clients/go"]
    proxy = os.environ.get("HOLDFAST_TEST_GOCRON_PROXY")
    if not proxy:
        replace.append(f"-replace=github.com/go-co-op/gocron/v2={FIXTURES}/gocron")
    for command in ["mod", "init", "app"], ["mod", "edit", *replace], ["build", "-mod=mod"]:
        run_go(command, project, GOPROXY=proxy or "off")
    return ["./app"]

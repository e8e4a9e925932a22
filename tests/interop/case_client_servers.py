#!/usr/bin/python3
"""The clients work under gunicorn, uWSGI and Celery, with a reused process ID, and with another library's agent."""
# seconds: 30
# sanitized: no
import os
import signal
import sys
import urllib.request
from pathlib import Path

from balancers import need
from case_http_tls import TlsGateway, make_certificate
from client_drivers import ROOT, run
from cluster import Process, check, equal, run_case, wait_for
from gateway import PATIENT

WEB = """
import holdfast, os
client = holdfast.Client(timeout=60)
if os.environ.get("LOCK_AT_IMPORT"):
    client.lock("migrate", ttl=600).release()

def application(environ, start_response):
    with client.lock("request", ttl=600, wait=60):
        start_response("200 OK", [])
        return [str(os.getpid()).encode()]
"""
TASKS = """
import celery, holdfast, pathlib, time
here = pathlib.Path(__file__).parent
app = celery.Celery(broker="filesystem://")
app.conf.broker_transport_options = {key: str(here / "queue") for key in ("data_folder_in", "data_folder_out")}
app.conf.broker_transport_options["control_folder"] = str(here / "control")
client = holdfast.Client(timeout=60)

@app.task(name="deploy")
def deploy(owner, token):
    try:
        with client.adopt("deploy", owner, token, ttl=600):
            while not (here / "refused").exists():
                time.sleep(0.05)
        (here / "deployed").touch()
    except holdfast.LockBusy:
        (here / "refused").touch()

@app.task(name="report", bind=True, autoretry_for=(ZeroDivisionError,), default_retry_delay=0)
def report(task):
    if client.run_once("report", lambda lock: 1 / task.request.retries, at_least=600, release_on_failure=True):
        (here / "reported").touch()

if __name__ == "__main__":
    with client.lock("deploy", ttl=600) as lock:
        lock.detach()
    for _ in range(2):
        deploy.delay(lock.owner, lock.token)
    report.delay()
"""
# The child of a process that has exited gets its PID.  The PID is simulated, because its reuse cannot be forced.
REUSED_PID = """
import holdfast, os
client, pid = holdfast.Client(timeout=60), os.getpid()
client.lock("reused", ttl=600).release()
if os.fork() == 0:
    os.getpid = lambda: pid
    with client.lock("reused", ttl=600) as lock:
        lock.set_note("this needs the scheduler thread")
    os._exit(0)
assert os.wait()[1] == 0
"""
FOREIGN_AGENT = """
const assert = require("assert"), https = require("https"), request = https.request;
https.request = (options) => {
  assert.match(options.headers["User-Agent"], /^holdfast-node/);
  return request({ ...options, agent: new https.Agent() });
};
new (require(process.argv[1]).Client)(undefined, { timeout: 60 }).withLock("agent", { ttl: 600 }, () => {});
"""


def replaced_worker_takes_locks(t, env, *argv):
    def worker_pid():
        check(server.alive(), f"{argv[0]} has exited: {server.last_text()}")
        try:
            with urllib.request.urlopen(f"http://{address}/", timeout=60) as response:
                return int(response.read())
        except OSError:
            return None

    address = f"127.0.0.1:{t.free_port('127.0.0.1')}"
    server = Process(t, argv[0], [need(argv[0]), *argv[1:], address], env)
    first = wait_for(f"a worker of {argv}", 90, worker_pid, 0.2)
    os.kill(first, signal.SIGKILL)
    wait_for(f"a new worker of {argv}", 90, lambda: worker_pid() not in (None, first), 0.2)
    server.end()


def celery_adopts_once_and_retries_a_job(t, env):
    Path(t.directory, "queue").mkdir()
    run([sys.executable, "-m", "tasks"], t.directory, **env)
    worker = Process(t, "celery", ["env", "-C", t.directory, sys.executable, "-m", "celery", "-A", "tasks", "worker",
                                   "-c", "3", "--without-mingle", "--without-gossip", "--without-heartbeat"], env)
    for name in "refused", "deployed", "reported":
        wait_for(f"the file {name}", 120, Path(t.directory, name).exists)
    worker.end()


def main(t):
    cert, key = make_certificate(t.directory, "gateway")
    gateway = TlsGateway(t.cluster(1).start(), "tls", (*PATIENT, "--tls-cert", cert, "--tls-key", key))
    gateway.ca = cert
    gateway.wait_ready()
    Path(t.directory, "web.py").write_text(WEB)
    Path(t.directory, "tasks.py").write_text(TASKS)
    env = {"PYTHONPATH": f"{ROOT}/tools/clients/python:{t.directory}", "PYTHONDONTWRITEBYTECODE": "1",
           "HOLDFAST_URL": f"https://localhost:{gateway.port}", "HOLDFAST_CA_FILE": cert}
    early = {**env, "LOCK_AT_IMPORT": "1"}
    uwsgi = "uwsgi_python3", "--master", "--die-on-term", "--need-app", "--module=web"
    for kind in "sync", "gevent":
        replaced_worker_takes_locks(t, early, "gunicorn", "--preload", "-k", kind, "web", "--bind")
    replaced_worker_takes_locks(t, early, *uwsgi, "--enable-threads", "--http-socket")
    replaced_worker_takes_locks(t, env, *uwsgi, "--http-socket")
    # Newer versions of uWSGI enable threads by default.
    server = Process(t, "threadless", [*uwsgi, "--socket", f"{t.directory}/socket"], early)
    wait_for("uWSGI to start or refuse", 90, lambda: not server.alive() or "spawned uWSGI worker" in server.text())
    equal("add the uWSGI option --enable-threads" in server.text(), "threads support is disabled" in server.text(),
          "the client's refusal")
    server.end()
    celery_adopts_once_and_retries_a_job(t, env)
    run([sys.executable, "-c", REUSED_PID], t.directory, **env)
    run(["node", "-e", FOREIGN_AGENT, f"{ROOT}/tools/clients/node"], t.directory, **env)


if __name__ == "__main__":
    run_case(main)

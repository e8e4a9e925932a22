#!/usr/bin/python3
"""Run the real Terraform as docs/guides/terraform-fleetlock.md describes: with its lock at a gateway, and under
`holdfast run`.  The state server either ignores the lock ID of a write, or checks it as GitLab does."""
# seconds: 30
# sanitized: no
import http.server
import json
import os
import shlex
import subprocess
import threading
import urllib.parse

import pages
import programs
from cluster import Skip, check, equal, run_case, wait_for
from gateway import Gateway
from gateway_logins import PASSWORD, basic, let_in

E2E = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e")
GUIDE = "docs/guides/terraform-fleetlock.md"
LOCKING = """
    lock_address   = "http://127.0.0.1:%(gateway)d/terraform/prod"
    unlock_address = "http://127.0.0.1:%(gateway)d/terraform/prod"
"""
MAIN = """
terraform {
  backend "http" {
    address        = "http://127.0.0.1:%(states)d/prod"
    update_method  = "%(method)s"
    %(locking)s
  }
}
resource "terraform_data" "slow" {
  provisioner "local-exec" {
    command = "touch running; while [ ! -e go ]; do sleep 0.1; done"
  }
}
"""


class StateHandler(http.server.BaseHTTPRequestHandler):
    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        state = self.server.kept.get(self.path)
        self.answer(200 if state else 404, state or b"")

    def do_POST(self):
        url = urllib.parse.urlsplit(self.path)
        state = self.rfile.read(int(self.headers["Content-Length"]))
        lock_id = urllib.parse.parse_qs(url.query).get("ID", [None])[0]
        self.server.lock_ids.add(lock_id)
        if self.server.checks_id and lock_id is not None:
            self.answer(409)
            return
        self.server.kept[url.path] = state
        self.answer(200)

    do_PUT = do_POST

    def log_message(self, *_):
        pass


class States(http.server.ThreadingHTTPServer):
    """A state server that grants no locks.

    With checks_id it applies GitLab's rule: the ?ID= of a write must match the server's own lock, so any ID is
    rejected.  Otherwise it ignores the ID, as a WebDAV server does."""

    def __init__(self, checks_id):
        super().__init__(("127.0.0.1", 0), StateHandler)
        self.checks_id = checks_id
        self.kept = {}
        self.lock_ids = set()  # The ID of each write; None for a write without one.
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def configuration(self, gateway=None):
        """Return a main.tf that stores its state here, and locks it at the gateway if one is given."""
        return MAIN % {"states": self.server_port, "method": "POST" if self.checks_id else "PUT",
                       "locking": LOCKING % {"gateway": gateway.port} if gateway else ""}


class Terraform:
    """Runs Terraform in a private directory, without providers or external network access."""

    def __init__(self, t, name, text):
        self.directory = os.path.join(t.directory, name)
        os.makedirs(os.path.join(self.directory, "plugins"))
        with open(os.path.join(self.directory, "main.tf"), "w") as f:
            f.write(text)
        self.env = {k: v for k, v in os.environ.items() if not k.startswith("TF_")}
        self.env |= {"CHECKPOINT_DISABLE": "1", "TF_HTTP_USERNAME": "ann", "TF_HTTP_PASSWORD": PASSWORD,
                     "TF_IN_AUTOMATION": "1", "NO_PROXY": "*"}
        self.run(0, "init", "-plugin-dir=plugins")

    def has(self, name):
        return os.path.exists(os.path.join(self.directory, name))

    def let_finish(self):
        with open(os.path.join(self.directory, "go"), "w"):
            pass

    def start(self, *words, command=("terraform",)):
        return subprocess.Popen([*command, *words, "-no-color"], cwd=self.directory, env=self.env,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def run(self, status, *words):
        p = self.start(*words)
        out = p.communicate(timeout=60)[0]
        equal(p.returncode, status, f"terraform {' '.join(words)}: {out}")
        return " ".join(out.split())  # Terraform wraps lines unpredictably.


def gateway_lock_excludes_other_runs(t, g):
    """With a server that ignores the ID: two concurrent runs, and a run that is killed."""
    states = States(checks_id=False)
    one, two = (Terraform(t, name, states.configuration(g)) for name in ("one", "two"))

    def holder():
        answer = g.get("/locks/terraform/prod", headers=basic("ann"))
        return answer.json if answer.status == 200 else None

    apply = one.start("apply", "-auto-approve")
    wait_for("the apply to start", 60, lambda: one.has("running"))
    held = holder()
    equal(json.loads(held["note"])["Operation"], "OperationTypeApply", f"the holder's operation in {held}")
    out = two.run(1, "apply", "-auto-approve")
    check("already locked: ID=" + held["owner_id"] in out, f"another apply: {out}")
    one.let_finish()
    out = apply.communicate(timeout=60)[0]
    equal(apply.returncode, 0, f"the apply: {out}")
    equal(holder(), None, "it is unlocked")
    check(b"terraform_data" in states.kept["/prod"], "the state is where it belongs")
    equal(states.lock_ids, {held["owner_id"]}, "the lock IDs that the state server received")
    check("No changes" in two.run(0, "plan"), "the other one sees it")
    equal(holder(), None, "the holder after a plan")

    # A killed run leaves its lock held.
    os.remove(os.path.join(one.directory, "go"))
    os.remove(os.path.join(one.directory, "running"))
    apply = one.start("apply", "-auto-approve", "-replace=terraform_data.slow")
    wait_for("the next apply", 60, lambda: one.has("running"))
    apply.kill()
    one.let_finish()
    apply.communicate(timeout=60)
    left = holder()["owner_id"]
    check("already locked: ID=" + left in two.run(1, "plan"), "its lock is left")
    check("successfully unlocked" in two.run(0, "force-unlock", "-force", left), "force-unlock")
    equal(holder(), None, "its lock is free")
    states.shutdown()


def state_is_rejected(t, g):
    """The failure that the guide warns of: the apply makes its changes and then cannot save the state."""
    states = States(checks_id=True)
    terraform = Terraform(t, "rejected", states.configuration(g))
    terraform.let_finish()
    out = terraform.run(1, "apply", "-auto-approve")
    check(terraform.has("running"), f"the resource was created: {out}")
    check(terraform.has("errored.tfstate"), f"the state was left in errored.tfstate: {out}")
    equal(states.kept, {}, "the states on the server")
    states.shutdown()


def holdfast_run_protects_the_state(t, g, mount):
    """The guide's command saves the state on a server that checks the ID, and excludes runs that use the gateway."""
    with open(os.path.join(E2E, "..", "..", GUIDE)) as f:
        example = pages.blocks(GUIDE, f.read())[0].text
    mkdir, run = (shlex.split(line.replace("/locks", mount.dir)) for line in example.splitlines())
    equal(run[:2], ["holdfast", "run"], "the first example of the guide")
    subprocess.run(mkdir, check=True, timeout=60)
    states = States(checks_id=True)
    terraform = Terraform(t, "wrapped", states.configuration())
    other = Terraform(t, "other", states.configuration(g))
    apply = terraform.start("-auto-approve", command=[t.program("holdfast"), *run[1:]])
    wait_for("the apply to start", 60, lambda: terraform.has("running") or apply.poll() is not None)
    check("already locked" in other.run(1, "plan"), "a run that locks at the gateway is excluded")
    terraform.let_finish()
    out = apply.communicate(timeout=60)[0]
    equal(apply.returncode, 0, f"the apply under holdfast run: {out}")
    check(b"terraform_data" in states.kept["/prod"], "the state was saved")
    equal(states.lock_ids, {None}, "the lock IDs that the state server received")
    check("No changes" in other.run(0, "plan"), "the next run gets the lock and sees the state")
    states.shutdown()


def main(t):
    if why := programs.why_without("terraform", package=programs.TERRAFORM):
        raise Skip(why)
    t.need_fuse()
    t.protects = True
    c = t.cluster(1).start()
    g = Gateway(c, options=let_in(t, {"ann": "/terraform"})).wait_ready()
    gateway_lock_excludes_other_runs(t, g)
    state_is_rejected(t, g)
    holdfast_run_protects_the_state(t, g, c.mount("a"))
    equal(g.process.end(), 0, "exit status")


if __name__ == "__main__":
    run_case(main)

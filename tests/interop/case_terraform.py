#!/usr/bin/python3
"""The real Terraform keeps its state on one server and locks it at a gateway: two at once, and one that is killed."""
# seconds: 30
# sanitized: no
import http.server
import json
import os
import subprocess
import sys
import threading

E2E = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e")
sys.path[:0] = [E2E, os.path.join(E2E, "lib")]
import programs  # noqa: E402
from case_fleetlock import PASSWORD, basic, let_in  # noqa: E402
from cluster import Skip, check, equal, run_case, wait_for  # noqa: E402
from gateway import Gateway  # noqa: E402

MAIN = """
terraform {
  backend "http" {
    address        = "http://127.0.0.1:%d/prod"
    lock_address   = "http://127.0.0.1:%d/terraform/prod"
    unlock_address = "http://127.0.0.1:%d/terraform/prod"
  }
}
resource "terraform_data" "slow" {
  provisioner "local-exec" {
    command = "touch running; while [ ! -e go ]; do sleep 0.1; done"
  }
}
"""


class States(http.server.BaseHTTPRequestHandler):
    """The state, kept by somebody who can't lock."""
    kept = {}

    def answer(self, status, body=b""):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_GET(self):
        state = self.kept.get(self.path)
        self.answer(200 if state else 404, state or b"")

    def do_POST(self):
        self.kept[self.path.split("?")[0]] = self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(200)

    def log_message(self, *_):
        pass


class Terraform:
    """The program in a directory of its own.  It needs no provider, and asks nobody on a network."""

    def __init__(self, t, name, text):
        self.directory = os.path.join(t.directory, name)
        os.makedirs(os.path.join(self.directory, "plugins"))
        with open(os.path.join(self.directory, "main.tf"), "w") as f:
            f.write(text)
        self.env = {k: v for k, v in os.environ.items() if not k.startswith("TF_")}
        self.env |= {"CHECKPOINT_DISABLE": "1", "TF_HTTP_USERNAME": "ann", "TF_HTTP_PASSWORD": PASSWORD,
                     "TF_IN_AUTOMATION": "1", "NO_PROXY": "*"}
        self.run(0, "init", "-plugin-dir=plugins")

    def start(self, *words):
        return subprocess.Popen(["terraform", *words, "-no-color"], cwd=self.directory, env=self.env,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def run(self, status, *words):
        p = self.start(*words)
        out = p.communicate(timeout=60)[0]
        equal(p.returncode, status, f"terraform {' '.join(words)}: {out}")
        return " ".join(out.split())  # It breaks lines where it likes.


def program(t, g):
    states = http.server.ThreadingHTTPServer(("127.0.0.1", 0), States)
    threading.Thread(target=states.serve_forever, daemon=True).start()
    one, two = (Terraform(t, name, MAIN % (states.server_port, g.port, g.port)) for name in ("one", "two"))

    def holder():
        answer = g.get("/locks/terraform/prod", headers=basic("ann"))
        return answer.json if answer.status == 200 else None

    apply = one.start("apply", "-auto-approve")
    wait_for("the apply to be under way", 60, lambda: os.path.exists(os.path.join(one.directory, "running")))
    held = holder()
    equal(json.loads(held["note"])["Operation"], "OperationTypeApply", f"who holds it: {held}")
    out = two.run(1, "apply", "-auto-approve")
    check("already locked: ID=" + held["owner_id"] in out, f"another apply: {out}")
    with open(os.path.join(one.directory, "go"), "w"):
        pass
    out = apply.communicate(timeout=60)[0]
    equal(apply.returncode, 0, f"the apply: {out}")
    equal(holder(), None, "it is unlocked")
    check(b"terraform_data" in States.kept["/prod"], "the state is where it belongs")
    check("No changes" in two.run(0, "plan"), "the other one sees it")
    equal(holder(), None, "a plan is over")

    # One that is killed leaves its lock.
    os.remove(os.path.join(one.directory, "go"))
    os.remove(os.path.join(one.directory, "running"))
    apply = one.start("apply", "-auto-approve", "-replace=terraform_data.slow")
    wait_for("the next apply", 60, lambda: os.path.exists(os.path.join(one.directory, "running")))
    apply.kill()
    with open(os.path.join(one.directory, "go"), "w"):
        pass
    apply.communicate(timeout=60)
    left = holder()["owner_id"]
    check("already locked: ID=" + left in two.run(1, "plan"), "its lock is left")
    check("successfully unlocked" in two.run(0, "force-unlock", "-force", left), "force-unlock")
    equal(holder(), None, "its lock is free")
    states.shutdown()


def main(t):
    if why := programs.why_without("terraform", package=programs.TERRAFORM):
        raise Skip(why)
    g = Gateway(t.cluster(1).start(), options=let_in(t, {"ann": "/terraform"})).wait_ready()
    program(t, g)
    equal(g.process.end(), 0, "a clean end")


if __name__ == "__main__":
    run_case(main)

"""Run `holdfast run` with lock names as an ordinary user."""
import os
import shutil
import subprocess

from case_run import SECONDS, Bench
from cluster import check, equal

NOBODY = 65534


class NameBench(Bench):
    """Starts `holdfast run` as an ordinary user in self.home, with the cluster in the environment."""

    def __init__(self, t, tls):
        self.t = t
        os.chmod(t.directory, 0o755)
        self.program = shutil.copy(t.program("holdfast"), t.directory)
        self.cluster = t.cluster(1, tls=tls).start()
        self.cluster.wait_files()  # Tree locks need a raised feature level.
        self.home = os.path.join(t.directory, "home")
        os.mkdir(self.home)
        self.variables = [f"HOLDFAST_CLUSTER={self.cluster.addresses()}"]
        if tls:
            own = shutil.copytree(self.cluster.tls("client/job"), os.path.join(t.directory, "tls"))
            self.variables.append(f"HOLDFAST_TLS={own}")
            if os.geteuid() == 0:
                subprocess.run(["chown", "-R", str(NOBODY), own], check=True, timeout=SECONDS)

    def argv(self, *words, host=None):
        user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"] if os.geteuid() == 0 else []
        return ["env", "-C", self.home, *self.variables, *user, *super().argv(*words)]

    def output(self, *words):
        return self.code(0, *words).stdout.split()

    def busy(self, *words):
        self.code(75, "--wait", "0", *words, "--", "true")

    def refused(self, code, text, *words):
        done = self.code(code, *words, "--", "echo", "ran")
        equal(done.stdout, "", f"output of the refused command {words}")
        check(text in done.stderr, f"{words}: expected {text!r} in {done.stderr!r}")

#!/usr/bin/python3
"""After a policy change, locks of a session stay held.  A lease lasts until its deadline, and its holder then reports
the denial instead of an outage.  So does a job whose certificate is revoked."""
# seconds: 40
import errno
import fcntl
import os
import re
import subprocess
from pathlib import Path

from cluster import check, equal, expect_errno, run_case, wait_for
from jobs import public_copy
from node_policies import policy_for, reload_policy, start_with_policy

CERTIFICATES = "mount/*", "client/job"
OPEN, NARROW, NOTHING = policy_for(["/"], *CERTIFICATES), policy_for(["/other"], *CERTIFICATES), policy_for(["/"])
USER = 60001
TTL = "4s"


class Job:
    """`holdfast run` with a command that exits at the end of its input."""

    def __init__(self, s, route, name, *options):
        self.name, self.log = f"{route}-{name}", Path(s.t.directory, f"{route}-{name}.log")
        target = [self.name, *s.direct] if route == "direct" else [s.m.path(self.name)]
        with self.log.open("w") as log:
            self.process = subprocess.Popen([s.holdfast, "run", *target, "--grace", "2s", *options, "--", "sh", "-c",
                                             "echo started; exec cat"], stdin=subprocess.PIPE, stdout=log, stderr=log,
                                            user=USER if route == "user" else None, cwd="/")

    def wait_started(self):
        wait_for(f"{self.name} to start", 60, lambda: "started" in self.log.read_text())

    def expect(self, status, is_denied):
        code, text = self.process.wait(60), self.log.read_text()
        equal((code, bool(re.search("denied|not authorized", text))), (status, is_denied), f"{self.name}: {text}")
        check("respond" not in text, f"{self.name} blames the cluster: {text}")

    def finish(self, is_denied=False):
        self.process.stdin.close()
        self.expect(0, is_denied)


class Service:
    def __init__(self, t):
        self.t, self.c = t, t.cluster(1, tls=True)
        self.node = start_with_policy(self.c.nodes[1], OPEN)
        self.c.wait_leader()
        self.c.wait_files()
        self.holdfast = public_copy(t, t.program("holdfast"), "holdfast")
        self.direct = ["--cluster", self.c.addresses(), "--tls", self.c.tls("client/job")]
        self.m = self.c.mount("a", options="ttl=10m,timeout=60s,session_ttl=10m,allow_other")
        self.keeper = self.c.mount("b", options=f"ttl={TTL},timeout=60s,session_ttl=10m,autorenew")
        self.manual = self.c.mount("c", options="ttl=6s,timeout=60s,session_ttl=10m")
        os.chmod(self.m.dir, 0o777)

    def jobs(self, name, *options):
        return [Job(self, route, name, *options) for route in ("direct", "root", "user")]

    def is_held(self, name):
        return self.c.cli("show", name, "--timeout", "60s", ok=False).returncode == 0


def expect_logged_denial(mount, name):
    line = wait_for(f"the loss of {name}", 60, lambda: re.search(f"hold lost.*{name}.*", mount.process.text()))[0]
    check("reason=denied why=" in line, f"the mount logs: {line}")


def holds_after_a_policy_change(s, label, policy):
    reload_policy(s.node, OPEN)
    plain = s.jobs(f"{label}-plain", "--ttl", "60s")
    expiring = s.jobs(f"{label}-expiring", "--ttl", TTL, "--at-least", "1s")
    early = s.jobs(f"{label}-early", "--at-least", "10m")
    blocker = s.c.cli_json("acquire", "--ttl", "10m", f"direct-{label}-waiting")["token"]
    waiting = Job(s, "direct", f"{label}-waiting", "--at-least", "10m")
    for job in plain + expiring + early:
        job.wait_started()
    wait_for("the waiter", 60, lambda: s.c.cli_json("show", waiting.name)["waiters"])
    kept, explicit = s.keeper.acquire(f"{label}-kept"), s.m.acquire(f"{label}-explicit")
    token = str(s.m.token(f"{label}-explicit"))
    locked = os.open(s.m.path(f"{label}-flock"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(locked, fcntl.LOCK_EX)
    touched = s.manual.acquire(f"{label}-touched")

    reload_policy(s.node, policy)
    expect_errno(errno.EACCES, lambda: os.utime(touched), "a renewal through the mount")
    name = f"{label}-explicit"
    for target in [name, *s.direct], [name, "--mount", s.m.dir], [s.m.path(name)]:
        done = subprocess.run([s.holdfast, "renew", *target, "--token", token, "--timeout", "60s"],
                              capture_output=True, text=True, timeout=90, check=False)
        equal((done.returncode, "not authorized" in done.stderr), (77, True), f"holdfast renew: {done.stderr}")
    s.c.cli("release", waiting.name, "--token", blocker)
    waiting.expect(77, True)
    check("started" not in waiting.log.read_text() and not s.is_held(waiting.name), "a denied job ran or kept its lock")
    for job in early:
        job.finish(is_denied=True)
        check(s.is_held(job.name), f"{job.name} has not kept its lock for --at-least")

    # A rival gets the lock only after the command has exited.
    s.c.cli("acquire", "--wait", "60s", expiring[0].name)
    check("SIGTERM sent" in expiring[0].log.read_text(), "a rival got the lock before the job was stopped")
    for job in expiring:
        job.expect(79, True)
    expect_logged_denial(s.keeper, f"{label}-kept")
    expect_logged_denial(s.manual, f"{label}-touched")
    for job in plain:
        check(s.is_held(job.name), f"{job.name} has lost its lock")
        job.finish()
        check(not s.is_held(job.name), f"{job.name} has not released its lock")
    check(s.is_held(f"{label}-flock"), "the flock lock is lost")
    for fd in kept, explicit, locked, touched:
        os.close(fd)
    wait_for("the release of the flock lock", 60, lambda: not s.is_held(f"{label}-flock"), 0.1)


def repaired_policy_saves_the_lease_and_an_outage_is_no_denial(s):
    def denials():
        return s.c.cli_json("status")["nodes"][0]["metrics"]["denied"]

    def renewals():
        return s.c.cli_json("status")["nodes"][0]["metrics"]["renewals"]

    reload_policy(s.node, OPEN)
    job = Job(s, "direct", "repaired", "--ttl", "9s", "--at-least", "1s")
    job.wait_started()
    seen = denials()
    reload_policy(s.node, NARROW)
    wait_for("a denied renewal", 60, lambda: denials() > seen, 0.1)
    reload_policy(s.node, OPEN)
    seen = renewals()
    wait_for("two renewals", 60, lambda: renewals() > seen + 1, 0.1)
    s.node.process.stop()
    try:
        equal(job.process.wait(60), 79, "the exit status after an outage")
    finally:
        s.node.process.cont()
    text = job.log.read_text()
    check("did not respond" in text and "denied" not in text, f"the job reports: {text}")


def revoked_certificate_is_named(s):
    jobs = s.jobs("revoked-plain", "--ttl", TTL) + s.jobs("revoked-lease", "--ttl", TTL, "--at-least", "1s")
    finishing = Job(s, "direct", "revoked-finishing", "--ttl", "10m")
    for job in *jobs, finishing:
        job.wait_started()
    s.c.cli("cert", "revoke", "client/job", "mount/host-a", "--force")
    for job in jobs:
        job.expect(79, True)
    finishing.finish(is_denied=True)
    for job in *jobs, finishing:
        check("is revoked" in job.log.read_text(), f"{job.name} reports: {job.log.read_text()}")


def file_mode_is_not_blamed_on_the_policy(s):
    os.chmod(s.m.dir, 0o700)
    done = subprocess.run([s.holdfast, "renew", "job", "--token", "1", "--mount", s.m.dir], user=USER, cwd="/",
                          capture_output=True, text=True, timeout=90, check=False)
    equal((done.returncode, "policy" in done.stderr), (69, False), f"holdfast renew: {done.stderr}")
    os.chmod(s.m.dir, 0o777)


def main(t):
    t.need_root()
    t.need_fuse()
    s = Service(t)
    file_mode_is_not_blamed_on_the_policy(s)
    holds_after_a_policy_change(s, "narrow", NARROW)
    holds_after_a_policy_change(s, "unbound", NOTHING)
    repaired_policy_saves_the_lease_and_an_outage_is_no_denial(s)
    revoked_certificate_is_named(s)


if __name__ == "__main__":
    run_case(main)

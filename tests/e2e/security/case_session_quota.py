#!/usr/bin/python3
"""One user's sessions cannot exclude other users, mounts or administrators, and an administrator can end them."""
# seconds: 8
# sanitized: no
import errno
import fcntl
import json
import os
import select
import shutil
import subprocess

from cluster import check, equal, expect_errno, run_case, wait_for
from run_entries import SocketClient
from wire import decode, one

QUOTA = 3
GREEDY, OTHER = 60001, 60002
PROXY_SESSIONS_MAX = 65536
OPTIONS = "ttl=10m,timeout=60s,session_ttl=10m"
POLICY = {"version": 1,
          "roles": {"breaker": {"allow": [{"verbs": ["read", "acquire", "break"], "paths": ["/"]}]},
                    "admin": {"allow": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]}},
          "bindings": [{"certificate": "client/test", "roles": ["admin"]},
                       {"certificate": "mount/*", "roles": ["breaker"]}]}


def holdfast(mount, uid, *arguments):
    return subprocess.run([os.path.join(mount.cluster.test.directory, "holdfast"), "--timeout", "10m", *arguments],
                          user=uid, group=uid, capture_output=True, text=True, timeout=120, check=False)


def run(mount, uid, name, script="true"):
    return holdfast(mount, uid, "run", "--ttl", "30d", "--wait", "0", mount.path(name), "--", "sh", "-c", script)


def sessions(mount, **wanted):
    with open(mount.path(".holdfast/sessions"), encoding="utf-8") as f:
        rows = [dict(word.split("=", 1) for word in line.split()) for line in f]
    return [row["session"] for row in rows if wanted.items() <= row.items()]


def killed_jobs_exhaust_only_their_own_quota(c, a):
    for uid in GREEDY, 0:
        for i in range(QUOTA):
            run(a, uid, f"job{uid}-{i}", "kill -9 $PPID")
        for refused in run(a, uid, "more"), holdfast(a, uid, "acquire", a.path("more")):
            check(refused.returncode != 0 and f"sessions={QUOTA}" in refused.stderr, refused.stderr)
    equal(run(a, OTHER, "more").returncode, 0, "the job of another user")
    second = c.mount("second", options=f"{OPTIONS},tls={c.tls('mount/host-a')}")
    second.acquire("lease")


def quota_survives_a_snapshot(c, a):
    with c.nodes[1].connect() as client:
        client.request(7, bytes([1 << 3, 6]))  # Admin.COMPACT
    wait_for("a snapshot", 60, lambda: c.nodes[1].status(60)["snapshot_index"] > 1)
    c.nodes[1].kill()
    c.nodes[1].start()
    c.wait_leader()
    check(f"sessions={QUOTA}" in run(a, GREEDY, "more").stderr, "the quota is not enforced after a restart")


def only_an_administrator_ends_a_session(c, a, audit):
    left = sessions(a, user=f"host-a:{GREEDY}")
    equal(len(left), QUOTA, "the sessions of the killed jobs")
    denied = holdfast(a, 0, "--cluster", c.addresses(), "--tls", c.tls("mount/host-a"), "break", "--session", left[0])
    equal(denied.returncode, 77, f"a certificate without the admin right: {denied.stderr}")
    for session in left:
        c.cli("break", "--now", "--session", session)
    equal(c.cli("break", "--session", left[0], ok=False).returncode, 1, "a session that has ended")
    equal(run(a, GREEDY, f"job{GREEDY}-0").returncode, 0, "a job on the lock of an ended session")
    with open(audit, encoding="utf-8") as f:
        wait_for("the audit record", 60, lambda: any("break" in line and left[0] in line for line in f))


def mount_reports_the_loss_and_recovers(c, a):
    fd = os.open(a.path("held"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    c.cli("break", "--now", "--session", c.cli_json("show", "held")["holds"][0]["session_id"])
    poller = select.poll()
    poller.register(fd, select.POLLERR)
    check(poller.poll(60000), "the holder is not notified")
    expect_errno(errno.ESTALE, lambda: os.fsync(fd), "fsync after the session has ended")
    subprocess.run(["flock", "-w", "60", a.path("held"), "true"], check=True)


def expired_sessions_do_not_fill_the_mount(c, a):
    c.nodes[1].kill()
    c.options.clear()
    c.nodes[1].start()
    c.wait_leader()
    opened = 0
    with SocketClient(a) as client:
        for _ in range(PROXY_SESSIONS_MAX // 16):
            for _ in range(64):
                client.send_request(3, client.command_body("session-open", f13=10))
            opened += sum(3 in decode(one(client.receive(), 3, b"")) for _ in range(64))
            if opened > PROXY_SESSIONS_MAX:
                break
    check(opened > PROXY_SESSIONS_MAX, f"only {opened} sessions were opened")
    with SocketClient(a) as client:
        client.open_session()
        equal(client.command("keepalive")["code"], "ok", "a new session")


def main(t):
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    shutil.copy(t.program("holdfast"), t.directory)
    policy, audit = os.path.join(t.directory, "policy.json"), os.path.join(t.directory, "audit")
    with open(policy, "w", encoding="utf-8") as f:
        json.dump(POLICY, f)
    c = t.cluster(1, tls=True, options=["--quota", f"sessions={QUOTA}", "--policy", policy, "--audit", audit]).start()
    a = c.mount("a", options=OPTIONS)
    killed_jobs_exhaust_only_their_own_quota(c, a)
    quota_survives_a_snapshot(c, a)
    only_an_administrator_ends_a_session(c, a, audit)
    mount_reports_the_loss_and_recovers(c, a)
    expired_sessions_do_not_fill_the_mount(c, a)


run_case(main)

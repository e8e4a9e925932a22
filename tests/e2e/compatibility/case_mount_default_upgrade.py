#!/usr/bin/python3
"""A default mount of the previous release gets the new times and rules in a live upgrade, if its nodes allow."""
# seconds: 20
# released: yes
import errno
import os
import subprocess
import time

import released
from cluster import check, equal, expect_errno, run_case, wait_for
from installed_mount import Installation
from mountlib import say
from wire import decode, one

WORK = "echo ready; exec sleep 600"
FLOCK = f'exec flock -F "$0" sh -c "{WORK}"'
KEEP = f'set -C; : >"$0"; set +C; echo keep >"$0"; {WORK}'
CREATE = f'set -C; : >"$0"; {WORK}'


def start_job(m, name, script):
    job = subprocess.Popen(["bash", "-c", script, m.path(name)], stdout=subprocess.PIPE, start_new_session=True)
    equal(job.stdout.readline(), b"ready\n", f"the output of the job '{name}'")
    return job


def finish(jobs, *mounts):
    equal({name: job.poll() for name, job in jobs.items()}, dict.fromkeys(jobs), "the exit status of the jobs")
    for job in jobs.values():
        job.kill()
        job.wait(60)
    for m in mounts:
        equal(m.process.end(), 0, "the exit status of the mount")


def session_times(m):
    status = m.read(".holdfast/status")
    return int(status["session_ttl_ms"]), int(status["session_grace_ms"])


def is_in_use(c, name):
    """Return Hold.is_in_use of the lock's only hold."""
    with c.nodes[1].connect() as client:
        return one(decode(decode(client.query(1, name)[3][0])[11][0]), 35)


def expect_refused(m, name):
    expect_errno(errno.EBUSY, lambda: say(m.path(name), f"release {m.token(name)}"), f"the release of {name}")


def short_session_stops_no_job(t, c):
    """Old nodes cannot add a grace period to the session, so its jobs continue after a loss, as before the upgrade."""
    installed = Installation(t, "short")
    m = installed.mount(c, "session_ttl=5s,timeout=60s")
    job = start_job(m, "short", FLOCK)
    installed.switch(m, "new")
    c.nodes[1].process.freeze()
    wait_for("the loss", 60, lambda: 'lost" path="short"' in m.process.text())
    time.sleep(1)
    c.nodes[1].process.cont()
    finish({"short": job}, m)


def removed_options_are_replaced(t, c):
    installed = Installation(t, "removed")
    m = installed.mount(c, "lost=freeze,grace=0,release=async,session_ttl=10m,timeout=60s")
    job, token = start_job(m, "removed", FLOCK), m.token("removed")
    installed.switch(m, "new")
    status = m.read(".holdfast/status")
    equal((status["lost"], status["configured_grace_ms"], m.token("removed")), ("TERM", "5000", token), "the new state")
    for option in "lost=TERM", "grace=5s", "release=sync":
        check(f"using={option}" in m.process.text(), f"the log does not name {option}")
    finish({"removed": job}, m)


def times_and_marks_follow_the_level(t, c):
    installed, renewing = Installation(t, "default"), Installation(t, "autorenew")
    m, auto = installed.mount(c, "timeout=60s"), renewing.mount(c, "autorenew,timeout=60s")
    other = c.mount("other")
    jobs = {"flock": start_job(m, "flock", FLOCK), "keep": start_job(m, "keep", KEEP),
            "auto": start_job(auto, "auto", CREATE)}
    installed.switch(m, "new")
    renewing.switch(auto, "new")
    for name in "keep", "auto":
        wait_for(f"the longer TTL of {name}", 60, lambda: other.read(name)["ttl_ms"] == "65000")
    equal(session_times(m), (10000, 0), "the session's times with old nodes")
    equal(m.read(".holdfast/status")["protect"], "pending", "the protection with old nodes")
    expect_refused(other, "flock")
    expect_refused(m, "keep")

    equal(c.nodes[1].process.end(), 0, "the exit status of the old node")
    released.start_node(c, c.nodes[1], ["--level-wait", "100ms"])
    released.wait_newest_level(c)
    wait_for("the longer session", 60, lambda: session_times(m) == (45000, 5000))
    equal(m.read(".holdfast/status")["protect"], "yes", "the protection with new nodes")
    for name in jobs:
        wait_for(f"the mark of {name}", 60, lambda: is_in_use(c, name))
        expect_refused(other, name)
    finish(jobs, m, auto, other)


def main(t):
    t.need_root()
    t.need_fuse()
    assert "HOLDFAST_TEST_HIDDEN" in os.environ, "a default mount needs a PID namespace; use tests/cases"
    t.protects = True
    c = t.cluster(1)
    released.start_node(released.with_programs(c, released.programs()), c.nodes[1])
    c.wait_leader()
    released.wait_newest_level(c)
    short_session_stops_no_job(t, c)
    removed_options_are_replaced(t, c)
    times_and_marks_follow_the_level(t, c)


if __name__ == "__main__":
    run_case(main)

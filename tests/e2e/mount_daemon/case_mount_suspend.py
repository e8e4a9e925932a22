#!/usr/bin/python3
"""A suspend of the host ends no lock on a mount of `local`, but does end those of a cluster."""
# seconds: 10
import os
import signal
import struct
import subprocess
import time

from cluster import Mount, check, equal, run_case, wait_for
from simulated_time import HOUR, Clock

WORK = "echo ready; exec sleep 600"
JOBS = {"flock": f'exec flock -F "$0" sh -c "{WORK}"', "keep": f'set -C; : >"$0"; set +C; echo keep >"$0"; {WORK}',
        "run": f'exec "$1" run "$0" -- sh -c "{WORK}"'}


def start_jobs(t, m, clock):
    jobs = {name: subprocess.Popen(["bash", "-c", script, m.path(f"{m.name}-{name}"), t.program("holdfast")],
                                   stdout=subprocess.PIPE, env=os.environ | clock.env, start_new_session=True)
            for name, script in JOBS.items()}
    for name, job in jobs.items():
        equal(job.stdout.readline(), b"ready\n", f"the output of the job '{name}'")
    return jobs


def suspend(clock, seconds):
    """Advance only CLOCK_BOOTTIME."""
    os.pwrite(clock.fd, struct.pack("q", seconds * 10**9), 24)


def check_survive(m, jobs, tokens):
    time.sleep(4)  # Longer than the interval of keepalives, at which every client reads its clock.
    equal({name: job.poll() for name, job in jobs.items()}, dict.fromkeys(jobs), "the exit status of the jobs")
    equal({name: m.token(f"local-{name}") for name in jobs}, tokens, "the tokens")
    remaining_ms = int(m.read(".holdfast/status")["session_remaining_ms"])
    check(0 < remaining_ms <= 45000, f"the session has {remaining_ms} ms left")


def main(t):
    t.need_root()
    t.need_fuse()
    assert "HOLDFAST_TEST_HIDDEN" in os.environ, "a default mount needs a PID namespace; use tests/cases"
    t.protects = True
    c, clock = t.cluster(1).start(), Clock(t)
    local = Mount(c, "local", "local", f"data={t.directory}/data,timeout=60s", env=clock.env)
    remote = c.mount("remote", options="timeout=60s", env=clock.env)
    jobs, remote_jobs = start_jobs(t, local, clock), start_jobs(t, remote, clock)
    tokens = {name: local.token(f"local-{name}") for name in jobs}
    suspend(clock, HOUR)
    check_survive(local, jobs, tokens)
    for job in remote_jobs.values():
        check(job.wait(60) != 0, "a job of the cluster has survived the suspend")

    local.process.signal(signal.SIGUSR2)  # The new program must continue the clock of the saved deadlines.
    wait_for("the live upgrade", 60, lambda: local.read(".holdfast/status")["restarts"] != "0")
    suspend(clock, 2 * HOUR)
    check_survive(local, jobs, tokens)
    for job in jobs.values():
        job.terminate()
        job.wait(60)
    equal(local.process.end(), 0, "the exit status of the mount")


if __name__ == "__main__":
    run_case(main)

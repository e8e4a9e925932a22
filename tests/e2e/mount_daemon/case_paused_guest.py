"""A job gets no grace period if its lock has moved while the clocks of its virtual machine were paused."""
import fcntl
import os
import subprocess

from cluster import equal, run_case
from simulated_time import HOUR, Clock

# seconds: 15
ACQUIRES = {"flock": 'exec 9<>"$0/.wait=0/flock"', "lease": 'set -C; exec 9>"$0/lease"; echo keep >&9'}


def main(t):
    t.need_fuse()
    assert "HOLDFAST_TEST_HIDDEN" in os.environ, "lost= needs a PID namespace; use tests/cases"
    clock = Clock(t)
    c = t.cluster(1)
    c.nodes[1].start(clock.env)
    c.wait_leader()
    guest = c.mount("guest", options="lost=TERM,grace=10m,session_ttl=30s,ttl=30s")
    jobs = {name: subprocess.Popen(["sh", "-c", f'trap "" TERM; {acquire}; echo; exec sleep 600', guest.dir],
                                   stdout=subprocess.PIPE, start_new_session=True)
            for name, acquire in ACQUIRES.items()}
    for job in jobs.values():
        job.stdout.readline()
    guest.process.stop()
    clock.skip_to(clock.now() + HOUR)
    other = c.mount("other", options="timeout=2m")
    for name in jobs:
        with open(other.path(name), "a") as rival:
            fcntl.flock(rival, fcntl.LOCK_EX)
    guest.process.cont()
    for name, job in jobs.items():
        equal(job.wait(90), -9, f"the exit status of the holder of the {name}")


if __name__ == "__main__":
    run_case(main)

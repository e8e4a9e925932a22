#!/usr/bin/python3
"""The locks of a killed `holdfast run` do not keep its user's next job from running."""
# seconds: 16
import subprocess

from cluster import equal, run_case, wait_for

QUOTA = 4


def main(t):
    c = t.cluster(1, options=("--quota", f"holds={QUOTA}")).start()
    c.wait_files()

    def n_locks():
        return len(c.cli_json("ls")["locks"])

    argv = [t.program("holdfast"), "run", "--cluster", c.addresses(), "--timeout", "60s"]
    with subprocess.Popen([*argv, *(f"first/{i}" for i in range(QUOTA)), "--", "cat"], stdin=subprocess.PIPE) as job:
        wait_for("the first job's locks", 60, lambda: n_locks() == QUOTA)
        job.kill()
    wait_for("the first job's session to expire", 60, lambda: n_locks() == 0, pause=0.2)
    equal(subprocess.run([*argv, "second/0", "--", "true"], check=False).returncode, 0, "the next job's exit status")


if __name__ == "__main__":
    run_case(main)

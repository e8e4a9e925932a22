#!/usr/bin/python3
"""On nodes below feature level 11, holdfast run still refuses a symbolic link and frees the lock of a killed job."""
# seconds: 5
# released: yes
# sanitized: no
import os
import subprocess

from case_run import SECONDS, flock_free
from cluster import check, equal, run_case, wait_for
from released import programs, start_node, wait_newest_level, with_programs


def main(t):
    t.need_fuse()
    c = t.cluster(1)
    old = with_programs(c, programs())
    start_node(old, c.nodes[1])
    c.wait_leader()
    wait_newest_level(old)
    m = c.mount("a")
    run = [t.program("holdfast"), "run", "--ttl", "1h"]

    os.symlink("report", m.path("latest"))
    for words in [], ["--at-least", "1h"]:
        done = subprocess.run([*run, *words, m.path("latest"), "--", "echo", "ran"], capture_output=True, text=True,
                              timeout=SECONDS, check=False)
        check((done.returncode, done.stdout) == (1, "") and "lock the target, report" in done.stderr, str(done))
        equal(c.cli_json("ls")["locks"], [], "the locks after the refusal")

    with subprocess.Popen([*run, m.path("job"), "--", "sh", "-c", "echo; sleep 1000"], stdout=subprocess.PIPE) as p:
        p.stdout.readline()
        p.kill()
    wait_for("the guard to release the lock", SECONDS, lambda: flock_free(m, "job"))


if __name__ == "__main__":
    run_case(main)

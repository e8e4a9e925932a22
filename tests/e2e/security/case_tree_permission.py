#!/usr/bin/python3
"""Permission for a tree lock depends on a directory that a user has created, and not on a running job."""
# seconds: 4
import os
import subprocess

from cluster import equal, run_case
from jobs import as_user, public_copy


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1, tls=True).start()
    c.wait_files()
    m, cli = c.mount("a"), public_copy(t, t.program("holdfast"), "holdfast")

    def lock_tree(name):
        argv = as_user(4711, cli, "run", "--mount", m.dir, "--ttl=5m", "--wait=0", "--tree", name, "--", "true")
        return subprocess.run(argv, cwd="/", timeout=90, check=False).returncode

    equal(lock_tree("jobs"), 0, "exit status without a job")
    c.cli("acquire", "jobs/a", "--ttl=10m")
    equal(lock_tree("jobs"), 75, "exit status during a job")
    os.mkdir(m.path("shared"))
    os.chmod(m.path("shared"), 0o1777)
    equal(lock_tree("shared"), 77, "exit status for another user's sticky directory")


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""After a live upgrade from 0.9.0, a mount forgets the unused names that it has restored, and keeps its locks."""
# seconds: 5
# released: yes
import fcntl
import os
import shutil

import released
from cluster import Mount, Test, equal, run_case
from jobs import install
from remembered_names import N_NAMES, n_remembered, use_names, wait_until_bounded
from stopping_jobs import upgrade


def main(t: Test) -> None:
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    program = shutil.copy(os.path.join(released.programs(released.RELEASES["0.9.0"]), "mount.holdfast"), t.directory)
    # With `dirwatch`, version 0.9.0 evicts no name.
    options = "dirwatch,session_ttl=10m,timeout=60s"
    m = Mount(released.with_programs(c, t.directory), "installed", c.addresses(), options)
    held = os.open(m.path("held"), os.O_CREAT)
    fcntl.flock(held, fcntl.LOCK_EX)
    use_names(m)
    equal(n_remembered(m), N_NAMES, "the number of names that version 0.9.0 has saved")
    install(t.program("mount.holdfast"), program)
    upgrade(m)
    wait_until_bounded(m)
    os.fsync(held)
    os.close(held)


if __name__ == "__main__":
    run_case(main)

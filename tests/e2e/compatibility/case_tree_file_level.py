#!/usr/bin/python3
"""Mounts refuse tree locks until the cluster's feature level supports them.  A tree lock excludes a 0.1.0 mount like
any other lock, but is invisible to it."""
# seconds: 4
# released: yes
# sanitized: no
import errno
import os

import released
from cluster import check, equal, expect_errno, run_case, wait_for

TREE = "deploy/.holdfast"


def old_mount_does_not_list_the_tree_lock(old):
    """A name that is listed and can't be looked up would make `ls -l`, find and others fail."""
    equal(os.listdir(old.path("deploy")), [], "what an older mount shows")
    check(old.try_acquire("deploy/job") is None, "it gets a lock in there")


def main(t):
    t.need_root()
    t.need_fuse()
    old = released.programs(released.RELEASES["0.1.0"])
    c = t.cluster(1, options=["--level-wait", "100ms"])
    os.mkdir(c.nodes[1].data)
    with open(os.path.join(c.nodes[1].data, "level-held"), "w", encoding="utf-8"):
        pass
    c.start()
    m = c.mount("a")
    os.mkdir(m.path("deploy"))
    expect_errno(errno.EPERM, lambda: m.acquire(TREE), "O_EXCL")
    expect_errno(errno.EPERM, lambda: os.open(m.path(TREE), os.O_CREAT), "O_CREAT")
    expect_errno(errno.EPERM, lambda: os.symlink("text", m.path(TREE)), "symlink")
    expect_errno(errno.ENOENT, lambda: os.stat(m.path(TREE)), "stat")
    equal(c.cli_json("status")["level"], 0, "level")
    c.cli("cluster", "level", "--release")

    def works():
        try:
            os.close(m.acquire(TREE))
            return True
        except PermissionError:
            return False

    wait_for("the name to be one", 60, works)
    equal(os.listdir(m.path("deploy")), [".holdfast"], "what is there")
    old_mount_does_not_list_the_tree_lock(released.with_programs(c, old).mount("old"))


run_case(main)

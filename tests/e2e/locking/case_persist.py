#!/usr/bin/python3
"""With the option persist, names outlive their creator.  A mount warns when a program needs persist."""
# seconds: 3
import errno
import os
import re

from cluster import check, equal, expect_errno, run_case, wait_for
from two_hosts import expect_locked, mount_pair, run_checks, start_cluster, try_lock

CREATE_NAMES = ("os.mkdir('deploy.lock'); os.mkdir('service'); os.symlink('target', 'symlink')\n"
                "os.write(os.open('pid', os.O_CREAT | os.O_EXCL | os.O_WRONLY), b'4242'); os.link('pid', 'record')")
NAMES = ["deploy.lock", "pid", "record", "service", "symlink"]


def names_outlive_creator(a, b):
    creator = a.start(CREATE_NAMES + "\nfcntl.flock(os.open('pid', os.O_RDWR), fcntl.LOCK_EX)")
    fd = b.open("pid")
    expect_locked(fd, "flock while the creator lives")
    creator.kill()
    b.wait_free("pid")
    equal(b.names(), NAMES, "the names after the creator was killed")
    equal([name for name in NAMES if name != "symlink" and b.has_token(name)], [], "names that are leases")
    check("token" not in b.report("symlink"), "the symbolic link is a lease")
    equal((b.read("record"), os.readlink(b.path("symlink"))), (b"4242", "target"), "contents and link target")
    try_lock(fd)


def later_step_removes_lock(a, b):
    a.run(CREATE_NAMES)
    expect_errno(errno.EEXIST, lambda: os.mkdir(b.path("deploy.lock")), "mkdir")
    expect_errno(errno.EEXIST, lambda: b.create("pid"), "O_EXCL")
    expect_errno(errno.EEXIST, lambda: os.symlink("other", b.path("symlink")), "symlink")
    b.flock("service/volume")
    b.run("os.rmdir('deploy.lock'); os.unlink('pid'); os.unlink('record'); os.unlink('symlink')")
    equal(a.names(), ["service"], "the remaining names")


def names_are_not_locks(a, b):
    a.mkdir("tree")
    a.create("tree/job")
    b.close(b.flock("tree/job"))
    b.release_by_name("tree/job", b.acquire_by_name("tree/job"))
    b.flock("tree/.holdfast")
    a.create("tree/other")


def warnings(host, option):
    """Return the mount's warnings that name the option.  Paths in the log may contain the same word."""
    lines = host.mount.process.text().splitlines()
    return [line for line in lines if re.search(r"\bwarn", line, re.I) and re.search(rf"[ ,]{option}\b", line)]


def creator_exits_at_once(a, b):
    equal(warnings(a, "persist"), [], "warnings at the start")

    # The warning depends on the creator's lifetime, so a slow machine may need more than one creator.
    def warned():
        a.run("os.mkdir('deploy.lock')")
        wait_for("the lock to be released", 60, lambda: b.names() == [])
        return warnings(a, "persist")

    wait_for("a warning that names persist", 60, warned)


def main(t):
    c = start_cluster(t)
    run_checks((mount_pair(c, "persist"), [names_outlive_creator, later_step_removes_lock, names_are_not_locks]),
               (mount_pair(c, "files"), [creator_exits_at_once]))


if __name__ == "__main__":
    run_case(main)

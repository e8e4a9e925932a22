#!/usr/bin/python3
"""Operations that need file identity are refused below level 4, and where a mount of 0.2.0 would make them unsafe."""
# seconds: 5
# released: yes
import contextlib
import errno
import fcntl
import os

import released
from cluster import check, equal, expect_errno, run_case, wait_for
from two_hosts import LIMITS, expect_locked, mount_pair, run_checks, try_lock, wait_level


def directory_rename_is_refused(a, _):
    a.mkdir("old")
    expect_errno(errno.EOPNOTSUPP, lambda: a.rename("old", "new"), "rename of a directory")


def hard_link_is_refused(a, _):
    a.write("one", b"text")
    expect_errno(errno.EOPNOTSUPP, lambda: a.link("one", "two"), "link of an ordinary file")


def locked_file_cannot_be_renamed(a, _):
    a.write("job", b"text")
    a.flock("job")
    expect_errno(errno.EBUSY, lambda: a.rename("job", "other"), "rename of a locked file")


def renamed_file_cannot_be_locked(a, b):
    a.write("new", b"text")
    fd = b.open("new")
    a.rename("new", "taken")
    expect_errno(errno.ESTALE, lambda: fcntl.flock(fd, fcntl.LOCK_EX), "flock of a renamed file")


def persist_is_refused(_, b):
    expect_errno(errno.EOPNOTSUPP, lambda: b.create("job"), "O_EXCL")
    expect_errno(errno.EOPNOTSUPP, lambda: os.symlink("text", b.path("job")), "symlink")
    expect_errno(errno.EOPNOTSUPP, lambda: os.mkdir(b.path("job.lock")), "mkdir")


def old_mount_cannot_write_successor(new, old):
    new.write("owner", b"first")
    fd = old.open("owner")
    new.rename("owner", "moved")
    new.write("owner", b"second")
    expect_errno(errno.ESTALE, lambda: os.pwrite(fd, b"STALE", 0), "write to a renamed file")
    equal((new.read("moved"), new.read("owner")), (b"first", b"second"), "both files")


def old_mount_cannot_lock_other_name(new, old):
    new.write("one", b"text")
    new.link("one", "two")
    new.flock("one")
    fd = old.open("two")
    expect_locked(fd, "flock through the other name")
    expect_errno(errno.ENOLCK, lambda: fcntl.flock(fd, fcntl.LOCK_EX), "blocking flock through the other name")


def old_waiter_prevents_rename(new, old):
    new.write("job", b"text")
    held = new.flock("job")
    waiter = old.queue("job", old.open("job"))
    expect_errno(errno.EBUSY, lambda: new.rename("job", "other"), "rename of a file that an old mount awaits")
    new.close(held)
    waiter.result(60)


def link_of_old_mount_survives_expiry(new, old):
    new.write("one", b"text")
    old.link("one", "two")
    old.unlink("one")
    with contextlib.suppress(OSError):  # ESTALE if the response arrives after the new TTL has elapsed.
        os.setxattr(old.path("two"), "user.holdfast.ttl_ms", b"300")
    new.wait_free("two")
    equal(new.read("two"), b"text", "the contents after the lease has expired")


def second_descriptor_unlocks_after_a_leased_directory_gets_its_id(a, b):
    for directory in ("plain", "restarted"):
        name = f"{directory}/job"
        os.mkdir(b.path(directory))
        held = a.open(name, os.O_CREAT | os.O_RDWR)
        try_lock(held, fcntl.lockf)
        second, rival = a.open(name), b.open(name)
        if directory == "restarted":
            check(a.mount.kill_daemon(), "the mount has no daemon")
        expect_locked(rival, "a lock before the unlock")
        fcntl.lockf(second, fcntl.LOCK_UN)
        try_lock(rival)


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1, options=["--level-wait", "100ms"])
    previous = released.with_programs(c, released.programs(released.RELEASES["0.2.0"]))
    node = released.start_node(previous, c.nodes[1])
    c.wait_leader()
    wait_level(c, 3)
    default, files = mount_pair(c), mount_pair(c, "files")
    below = [directory_rename_is_refused, hard_link_is_refused, locked_file_cannot_be_renamed,
             renamed_file_cannot_be_locked]
    run_checks((default, below), (files, below),
               ([default[0], files[1]], [second_descriptor_unlocks_after_a_leased_directory_gets_its_id]))
    persist = c.mount("persist", options=f"{LIMITS},persist")
    run_checks(([default[1], persist], [persist_is_refused]))

    equal(node.process.end(), 0, "exit status of the old node")
    released.start_node(c, node)
    c.wait_leader()
    wait_level(c, 4)
    new = c.mount("new", options=f"{LIMITS},host=new")
    old = previous.mount("old", options=f"{LIMITS},host=old")
    run_checks(([new, old], [directory_rename_is_refused, old_mount_cannot_write_successor,
                             old_mount_cannot_lock_other_name, old_waiter_prevents_rename,
                             link_of_old_mount_survives_expiry]))
    equal(old.unmount(), 0, "exit status of the old mount")
    os.mkdir(new.path("before"))
    wait_for("a directory rename without the old mount", 60, lambda: try_rename(default[0], "before", "after"))


def try_rename(mount, old, new):
    try:
        os.rename(mount.path(old), mount.path(new))
    except OSError as e:
        if e.errno != errno.EOPNOTSUPP:
            raise
        return False
    return True


if __name__ == "__main__":
    run_case(main)

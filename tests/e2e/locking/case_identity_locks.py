#!/usr/bin/python3
"""A file has one lock, whatever rename, link and unlink do to its names."""
# seconds: 3
import errno
import fcntl
import os

from cluster import check, equal, expect_errno, run_case
from two_hosts import expect_locked, mount_pair, run_checks, start_cluster, try_lock


def waiter_follows_rename(a, b):
    a.write("state", b"start")
    held = a.flock("state")
    waiter = b.queue("state", b.open("state"))
    a.rename("state", "done")
    equal(b.report("done")["waiters"], "1", "waiters under the new name")
    check(not waiter.done(), "the waiter returned while the file was locked")
    a.close(held)
    waiter.result(60)
    expect_locked(a.open("done"), "flock after the handoff")


def descriptor_follows_remote_rename(a, b):
    for lock in (fcntl.flock, fcntl.lockf):
        a.write("new", b"job")
        early = b.open("new")
        a.rename("new", lock.__name__)
        try_lock(a.open(lock.__name__), lock)
        expect_locked(early, f"{lock.__name__} of a descriptor opened before the rename", lock)


def renamed_twice(a, _):
    a.write("new", b"job")
    first, second = a.open("new"), a.open("new")
    try_lock(first)
    a.rename("new", "running")
    a.rename("running", "closing")
    expect_locked(second, "flock of the second descriptor")
    fcntl.flock(first, fcntl.LOCK_UN)
    try_lock(second)


def remote_lock_prevents_rename(a, b):
    a.write("job", b"x")
    a.flock("job")
    expect_errno(errno.EBUSY, lambda: b.rename("job", "other"), "rename of a file locked on another mount")


def hard_links_share_a_lock(a, b):
    a.write("one", b"text")
    a.link("one", "two")
    held = b.flock("one")
    second = a.open("two")
    expect_locked(second, "flock through the other name")
    equal(os.fstat(second).st_ino, os.fstat(held).st_ino, "the inode of the other name")
    fcntl.flock(held, fcntl.LOCK_UN)
    try_lock(second)


def tree_lock_covers_hard_link(a, b):
    a.mkdir("tree")
    a.write("outside", b"text")
    a.link("outside", "tree/inside")
    tree, outside = a.flock("tree/.holdfast"), b.open("outside")
    expect_locked(outside, "flock of a file with a name in a locked tree")
    fcntl.flock(tree, fcntl.LOCK_UN)
    try_lock(outside)
    expect_locked(tree, "flock of a tree with a name of a locked file")


def holder_by_name_pins_hard_link(a, b):
    a.write("one", b"text")
    a.link("one", "two")
    token = a.acquire_by_name("one")
    expect_locked(b.open("two", os.O_RDONLY), "flock through the other name")
    expect_errno((errno.EBUSY, errno.EPERM), lambda: b.unlink("two"), "unlink of the other name")
    a.release_by_name("one", token)
    b.unlink("two")


def close_of_removed_file_keeps_successor_locked(a, b):
    a.write("lock", b"old")
    old = a.open("lock")
    b.unlink("lock")
    new = a.open("lock", os.O_CREAT | os.O_RDWR)
    try_lock(new, fcntl.lockf)
    a.close(old)
    expect_locked(b.open("lock", os.O_CREAT | os.O_RDWR), "lockf of the successor", fcntl.lockf)
    os.fsync(new)


def removed_file_cannot_be_locked(a, b):
    a.write("job", b"text")
    fd = a.open("job")
    b.unlink("job")
    expect_errno(errno.ESTALE, lambda: fcntl.flock(fd, fcntl.LOCK_EX), "flock of a removed file")
    expect_locked(fd, "a non-blocking flock of a removed file")
    equal(b.names(), [], "the directory")


def removed_file_keeps_its_lock(a, b):
    held, other = a.flock("job"), b.open("job")
    b.unlink("job")
    equal(a.names(), [], "the directory")
    b.flock("job")
    expect_locked(other, "flock of the removed file")
    fcntl.flock(held, fcntl.LOCK_UN)
    try_lock(other)


def unlock_does_not_restore_a_name(a, b):
    a.create("job", b"4242\n")
    fd = b.open("job", os.O_RDONLY)
    waiter = b.queue("job", fd, fcntl.LOCK_SH)
    a.unlink("job")
    waiter.result(60)
    fcntl.flock(fd, fcntl.LOCK_UN)
    b.close(fd)
    equal(b.names(), [], "the directory")
    a.create("job")


def main(t):
    c = start_cluster(t)
    both = [waiter_follows_rename, descriptor_follows_remote_rename, renamed_twice, remote_lock_prevents_rename,
            hard_links_share_a_lock, tree_lock_covers_hard_link, holder_by_name_pins_hard_link,
            close_of_removed_file_keeps_successor_locked, unlock_does_not_restore_a_name]
    run_checks((mount_pair(c), [*both, removed_file_cannot_be_locked]),
               (mount_pair(c, "files"), [*both, removed_file_keeps_its_lock]))


if __name__ == "__main__":
    run_case(main)

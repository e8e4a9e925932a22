#!/usr/bin/python3
"""Contents and attributes belong to a file, and a descriptor never reaches the successor of its name."""
# seconds: 5
import datetime
import errno
import fcntl
import os
import time

from cluster import check, equal, expect_errno, run_case, wait_for
from two_hosts import mount_pair, run_checks, start_cluster, try_lock


def hard_link_outlives_the_original_name(a, b):
    a.write("old", b"precious")
    a.run("os.link('old', 'new'); os.unlink('old')")
    check("token" not in b.report("new"), "the new name is a lease")
    equal((b.names(), b.read("new")), (["new"], b"precious"), "names and contents")


def old_descriptor_cannot_write_successor(a, b):
    a.write("owner", b"first")
    old = a.open("owner")
    inode = os.fstat(old).st_ino
    b.unlink("owner")
    b.write("owner", b"second")
    check(os.stat(a.path("owner")).st_ino != inode, "the successor has the inode number of the removed file")
    expect_errno(errno.ESTALE, lambda: os.pwrite(old, b"STALE", 0), "write to a removed file")
    expect_errno(errno.ESTALE, lambda: os.ftruncate(old, 0), "ftruncate of a removed file")
    equal(b.read("owner"), b"second", "the successor")


def removed_name_stays_removed(a, b):
    fd = a.open("pid", os.O_CREAT | os.O_WRONLY)
    os.write(fd, b"4242\n")
    b.unlink("pid")
    expect_errno(errno.ENOENT, lambda: os.stat(a.path("pid")), "stat on the creator's host")
    wait_for("st_nlink 0", 60, lambda: os.fstat(fd).st_nlink == 0)  # The kernel caches attributes briefly.
    a.close(fd)
    equal((a.names(), b.names()), ([], []), "the directory after close")


def successor_of_open_file_is_writable(a, b):
    a.write("pid", b"first")
    a.open("pid", os.O_RDONLY)
    a.unlink("pid")
    a.write("pid", b"second")
    equal(b.read("pid"), b"second", "the successor")


def replaced_file_stays_readable(a, b):
    a.write("leader", b"db1\n")
    fd = b.open("leader", os.O_RDONLY)
    start = os.read(fd, 2)
    a.write("tmp", b"db2.example.org:5432\n")
    a.rename("tmp", "leader")
    equal(start + os.read(fd, 4096), b"db1\n", "the contents of the replaced file")


def removed_file_stays_readable(a, b):
    a.write("claim", b"host-a 4711\n")
    fd = b.open("claim", os.O_RDONLY)
    a.unlink("claim")
    equal(os.read(fd, 4096), b"host-a 4711\n", "the contents of the removed file")


def append_beyond_limit_fails_with_efbig(a, _):
    a.write("full", b"x" * 16384)
    fd = a.open("full", os.O_WRONLY | os.O_APPEND)
    expect_errno(errno.EFBIG, lambda: os.write(fd, b"y"), "append beyond 16 KiB")


def locking_keeps_mtime(a, _):
    a.create("write.lock")
    before = os.stat(a.path("write.lock")).st_mtime_ns
    wait_for("the clock to pass the mtime", 60, lambda: time.time_ns() > before + 50_000_000)
    try_lock(a.open("write.lock", os.O_WRONLY), fcntl.lockf)
    equal(os.stat(a.path("write.lock")).st_mtime_ns, before, "the mtime after lockf")


def inode_numbers_fit_a_double(a, b):
    a.create("lease")
    a.flock("flocked")
    a.write("file", b"text")
    a.mkdir("directory")
    os.mkdir(a.path("job.lock"))
    os.symlink("text", a.path("symlink"))
    numbers = {os.lstat(b.path(name)).st_ino for name in b.names()}
    equal(len(numbers), 6, "distinct inode numbers")
    check(max(numbers) < 2**53, f"inode number {max(numbers)} is not below 2^53")


def new_file_exists_immediately(a, b):
    fd = a.open("running", os.O_CREAT | os.O_WRONLY)
    equal(os.stat(b.path("running")).st_ino, os.fstat(fd).st_ino, "the inode on the other host")


def text_outlives_api_lease(a, b):
    token = a.acquire_by_name("job")
    a.write("job", b"done\n")
    a.release_by_name("job", token)
    equal(b.read("job"), b"done\n", "the contents after the release")


def holder_writes_after_api_lease(a, b):
    a.write("state", b"first\n")
    token = a.acquire_by_name("state")
    fd = b.open("state", os.O_WRONLY | os.O_APPEND)
    waiter = b.queue("state", fd)
    a.release_by_name("state", token)
    waiter.result(60)
    os.write(fd, b"second\n")
    equal(a.read("state"), b"first\nsecond\n", "the contents")


def renewal_keeps_mtime(a, _):
    a.create("simple.lock")
    before = os.stat(a.path("simple.lock")).st_mtime_ns
    first_expiry = expiry(a.report("simple.lock"))
    wait_for("an automatic renewal", 60, lambda: expiry(a.report("simple.lock")) > first_expiry + 1, 0.1)
    equal(os.stat(a.path("simple.lock")).st_mtime_ns, before, "the mtime after a renewal")


def expiry(report):
    return datetime.datetime.fromisoformat(report["expires"]).timestamp()


def main(t):
    c = start_cluster(t)
    both = [hard_link_outlives_the_original_name, old_descriptor_cannot_write_successor, removed_name_stays_removed,
            successor_of_open_file_is_writable, replaced_file_stays_readable, removed_file_stays_readable,
            append_beyond_limit_fails_with_efbig,
            locking_keeps_mtime, inode_numbers_fit_a_double]
    files = [new_file_exists_immediately, text_outlives_api_lease, holder_writes_after_api_lease]
    renewing = c.mount("renewing", options="files,ttl=9s,timeout=60s")
    run_checks((mount_pair(c), both), (mount_pair(c, "files"), both + files), ([renewing] * 2, [renewal_keeps_mtime]))


if __name__ == "__main__":
    run_case(main)

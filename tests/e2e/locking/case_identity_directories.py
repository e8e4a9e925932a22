#!/usr/bin/python3
"""Directories keep their identity across a rename on any host, and lock directories protect their entries."""
# seconds: 4
import errno
import fcntl
import os
import subprocess

from cluster import equal, expect_errno, run_case, wait_for
from lock_files import CREATE
from two_hosts import expect_locked, finish, mount_pair, run_checks, start_cluster


def rotate(host):
    host.rename("current", "previous")
    host.mkdir("current")


def renamed_directory_has_one_lock(a, b):
    a.mkdir("current")
    b.names("current")
    rotate(a)
    a.flock("previous/job")
    expect_errno(errno.EAGAIN, lambda: b.flock("previous/job"), "flock on the other host")
    equal(a.names("current"), [], "the new directory")


def renamed_directory_is_usable(a, b):
    a.mkdir("old")
    a.write("old/file", b"text")
    b.read("old/file")
    a.rename("old", "new")
    equal(b.read("new/file"), b"text", "the file under its new path")
    b.flock("new/job")
    expect_locked(a.open("new/job"), "flock on the renaming host")


def descriptor_follows_rename(a, b):
    a.mkdir("current")
    directory = b.open("current", os.O_RDONLY | os.O_DIRECTORY)
    rotate(a)
    b.flock("job", directory)
    equal((a.names("previous"), a.names("current")), (["job"], []), "the renamed and the new directory")
    equal(os.listdir(directory), ["job"], "the listing through the descriptor")
    expect_locked(a.open("previous/job"), "flock by the new path")


def working_directory_follows_rename(a, b):
    a.mkdir("current")
    before = os.getcwd()
    os.chdir(b.path("current"))
    try:
        rotate(a)
        os.close(os.open("job", os.O_CREAT | os.O_EXCL))
    finally:
        os.chdir(before)
    expect_errno(errno.EEXIST, lambda: a.create("previous/job"), "O_EXCL by the new path")
    equal(a.names("current"), [], "the new directory")


def removed_directory_is_not_its_successor(a, b):
    a.mkdir("jobs")
    directory = b.open("jobs", os.O_RDONLY | os.O_DIRECTORY)
    os.rmdir(a.path("jobs"))
    a.mkdir("jobs")
    expect_errno((errno.ENOENT, errno.ESTALE), lambda: fcntl.flock(b.open("job", CREATE, directory), fcntl.LOCK_EX),
                 "flock in a removed directory")
    wait_for("st_nlink 0", 60, lambda: os.fstat(directory).st_nlink == 0)  # The kernel caches attributes briefly.
    equal(a.names("jobs"), [], "the successor")


def holder_by_name_prevents_rename(a, b):
    a.mkdir("jobs")
    token = a.acquire_by_name("jobs/nightly")
    expect_errno(errno.EBUSY, lambda: b.rename("jobs", "old"), "rename above an API lease")
    a.release_by_name("jobs/nightly", token)
    b.rename("jobs", "old")


def directory_times_can_be_set(a, b):
    os.mkdir(a.path("job.lockdir"))
    a.write("job.lockdir/pid", b"4242\n")
    os.utime(a.path("job.lockdir"), (1_600_000_000, 1_600_000_000))
    equal(os.stat(b.path("job.lockdir")).st_mtime, 1_600_000_000, "the mtime on the other host")
    os.utime(a.path("job.lockdir"))
    wait_for("the mtime of touch", 60, lambda: os.stat(b.path("job.lockdir")).st_mtime > 1_700_000_000)


def lock_directory_protects_entries(a, b):
    os.mkdir(a.path("job.lock"))
    a.write("job.lock/pid", b"4242\n")
    expect_errno(errno.EPERM, lambda: b.unlink("job.lock/pid"), "unlink by another host")
    expect_errno(errno.EPERM, lambda: b.rename("job.lock/pid", "stolen"), "rename by another host")
    equal(b.read("job.lock/pid"), b"4242\n", "the entry")
    a.unlink("job.lock/pid")
    os.rmdir(a.path("job.lock"))


def implicit_directories_can_be_removed(a, _):
    for directory in ("top/one/two", "top/three/four"):
        token = a.acquire_by_name(f"{directory}/job")
        os.makedirs(a.path(f"{directory}/a/b/c/d/e/f/g"))
        os.chmod(a.path(f"{directory}/a/b/c/d/e/f/g"), 0o755)
        a.release_by_name(f"{directory}/job", token)
    done = subprocess.run(["rm", "-rf", a.path("top")], capture_output=True, text=True, timeout=60, check=False)
    equal((done.returncode, done.stderr, a.names()), (0, "", []), "status, errors and remaining names of rm -rf")


def lock_directory_ends_after_last_unlock(a, b):
    holder = a.start("os.mkdir('job.lock')")
    locker = a.start("fcntl.flock(os.open('job.lock/state', os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)")
    holder.kill()
    wait_for("the lease to end", 60, lambda: not b.has_token("job.lock"))
    expect_errno(errno.ENOENT, lambda: b.write("job.lock/new", b"text"), "a new file after the lease has ended")
    finish(locker)
    wait_for("the lock directory to disappear", 60, lambda: b.names() == [])
    os.mkdir(b.path("job.lock"))


def mkdir_in_locked_tree(a, b):
    a.mkdir("tree")
    a.flock("tree/.holdfast")
    os.mkdir(b.path("tree/sub"))
    os.rmdir(a.path("tree/sub"))  # A lease of the other host could not be removed.


def main(t):
    c = start_cluster(t)
    both = [renamed_directory_has_one_lock, renamed_directory_is_usable, descriptor_follows_rename,
            working_directory_follows_rename, removed_directory_is_not_its_successor, holder_by_name_prevents_rename,
            directory_times_can_be_set, lock_directory_protects_entries, implicit_directories_can_be_removed,
            mkdir_in_locked_tree]
    run_checks((mount_pair(c), both), (mount_pair(c, "files"), [*both, lock_directory_ends_after_last_unlock]))


if __name__ == "__main__":
    run_case(main)

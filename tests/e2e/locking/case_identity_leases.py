#!/usr/bin/python3
"""A renamed lock keeps its holder, and the token of a name never decreases."""
# seconds: 3
import errno
import fcntl
import os

from cluster import check, equal, expect_errno, run_case, wait_for
from two_hosts import expect_locked, finish, mount_pair, run_checks, start_cluster, try_lock


def token_rises_with_rename(a, b):
    b.create("tmp.b")
    a.create("tmp.a")
    a.rename("tmp.a", "job.lock")
    first = a.token("job.lock")
    a.unlink("job.lock")
    b.rename("tmp.b", "job.lock")
    check(b.token("job.lock") > first, "the second holder's token is not higher")
    equal(int(a.report("job.lock")["token"]), b.token("job.lock"), "the token on the other host")


def token_rises_with_directory_rename(a, b):
    a.mkdir("old")
    a.create("old/job")
    b.create("later")
    a.rename("old", "new")
    check(b.token("new/job") > b.token("later"), "the moved lease has no new token")


def token_rises_with_link(a, b):
    a.write("one", b"text")
    fd = a.flock("one")
    b.create("later")
    a.link("one", "two")
    check(int(os.getxattr(fd, "user.holdfast.token")) > b.token("later"), "the linked file has no new token")


def old_tokens_stay_valid(a, b):
    a.create("first", b"renew\n")  # Otherwise the rename turns the lease into a file.
    tokens = [a.token("first")]
    for old, new in (("first", "second"), ("second", "job")):
        a.rename(old, new)
        tokens.append(a.token(new))
    equal(tokens, sorted(set(tokens)), "the tokens after each rename")
    for minutes, token in enumerate(tokens, 20):
        b.write("job", b"renew %dm %d" % (minutes, token))
        equal(int(b.report("job")["ttl_ms"]), minutes * 60_000, f"the TTL after a renewal with token {token}")
    b.release_by_name("job", tokens[0])
    b.create("job")


def descriptor_reports_the_new_token(a, b):
    a.create("job")
    first = a.token("job")
    fd = b.open("job", os.O_CREAT | os.O_RDWR)
    a.unlink("job")
    try_lock(fd)
    check(int(os.getxattr(fd, "user.holdfast.token")) > first, "the descriptor shows an old token")


def start_renaming_holder(host):
    return host.start("import ctypes\n"
                      "os.close(os.open('tmp', os.O_CREAT | os.O_EXCL, 0o644))\n"
                      "AT_FDCWD, RENAME_NOREPLACE = -100, 1\n"
                      "assert ctypes.CDLL(None).renameat2(AT_FDCWD, b'tmp', AT_FDCWD, b'job', RENAME_NOREPLACE) == 0")


def renamed_lock_ends_with_killed_holder(a, b):
    holder = start_renaming_holder(a)
    expect_locked(b.open("job"), "flock while the holder lives")
    holder.kill()
    wait_for("the name to disappear", 60, lambda: b.names() == [])
    b.create("job")


def renamed_lock_stays_after_exit(a, b):
    finish(start_renaming_holder(a))
    b.wait_free("job")
    equal(b.names(), ["job"], "the directory")


def plain_rename_publishes_a_file(a, b):
    a.create("tmp", b"text")
    a.rename("tmp", "record")
    b.flock("record")
    equal(b.read("record"), b"text", "the contents")


def holder_replaces_its_lock_file(a, b):
    a.create("pid", b"starting\n")
    token = a.token("pid")
    a.create("pid.new", b"running\n")
    a.rename("pid.new", "pid")
    equal((b.names(), b.read("pid"), b.token("pid")), (["pid"], b"running\n", token), "names, contents and token")
    expect_errno(errno.EPERM, lambda: b.unlink("pid"), "unlink by another host")
    a.unlink("pid")
    b.create("pid")


def refused_chmod_keeps_the_lock(a, b):
    path = a.path("job")
    fd = os.open(path, os.O_CREAT | os.O_EXCL | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    other = os.open(b.path("job"), os.O_RDWR)
    os.unlink(path)
    expect_errno(errno.ESTALE, lambda: os.fchmod(fd, 0o600), "chmod of a removed file")
    os.fsync(fd)
    expect_errno(errno.EAGAIN, lambda: fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB), "flock on the other host")
    fcntl.flock(fd, fcntl.LOCK_UN)
    fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.close(fd)
    os.close(other)


def main(t):
    c = start_cluster(t)
    both = [token_rises_with_directory_rename, token_rises_with_link, descriptor_reports_the_new_token,
            plain_rename_publishes_a_file]
    run_checks((mount_pair(c), [*both, token_rises_with_rename, old_tokens_stay_valid]),
               (mount_pair(c, "files"), [*both, renamed_lock_ends_with_killed_holder, renamed_lock_stays_after_exit,
                                         holder_replaces_its_lock_file, refused_chmod_keeps_the_lock]))


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""Tree locks through a directory's .holdfast file, on two hosts: both see the holder, all waiters share one queue, and
the lock survives the same faults as other locks and is released with its holder's mount."""
# seconds: 7
# sanitized: no
import errno
import fcntl
import os
import subprocess
import time

import inotify
from cluster import check, equal, expect_errno, run_case, unmount, wait_for

TREE = "deploy/.holdfast"
OPTIONS = "dirwatch,ttl=10m,timeout=60s,session_ttl=10m,host="
SHORT_TTL_S = 5


def open_lock(m, name=TREE):
    return os.open(m.path(name), os.O_RDWR | os.O_CREAT, 0o644)


def is_free(m, name="deploy/web/job"):
    """Return whether the lock can be acquired."""
    fd = open_lock(m, name)
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    except BlockingIOError:
        return False
    finally:
        os.close(fd)


def shown(m):
    """Return a mount's view of the lock without the remaining time.  Each mount numbers flocked files separately."""
    st = os.stat(m.path(TREE))
    report = m.read(TREE)
    del report["remaining_ms"], report["expires"]
    equal(next(e.inode() for e in os.scandir(m.path("deploy")) if e.name == ".holdfast"), st.st_ino, "its number")
    return st.st_ino if report["ttl_ms"] != "0" else None, st.st_mode, st.st_mtime_ns, report


def o_excl_acquires_the_tree(a, b):
    """Creating .holdfast with O_EXCL acquires the tree as a lease."""
    watch = inotify.Inotify()
    watch.watch(b.path("deploy"), inotify.CREATE | inotify.DELETE)
    fd = a.acquire(TREE)
    watch.wait(inotify.CREATE, ".holdfast")
    itself = watch.watch(b.path(TREE), inotify.DELETE_SELF)
    os.write(fd, b"version 7")
    equal(shown(a), shown(b), "what the two hosts show")
    equal((b.read(TREE)["host"], b.read(TREE)["note"]), ("one", "version 7"), "the holder's host and note")
    for name in TREE, "deploy/web/job", "deploy/web/.holdfast", "deploy/web/job.lock":
        check(b.try_acquire(name) is None, f"{name} in the tree")
    expect_errno(errno.EEXIST, lambda: os.mkdir(b.path("deploy/web/job.lock")), "mkdir in the tree")
    expect_errno(errno.ENOENT, lambda: os.stat(b.path("deploy/web/job")), "stat of who was refused")
    check(not is_free(b) and is_free(b, "elsewhere"), "flock")
    expect_errno(errno.EPERM, lambda: os.unlink(b.path(TREE)), "rm on another host")
    check(a.kill_daemon(), "the mount has no daemon")
    os.write(fd, b"renew")  # ESTALE if it was lost.
    with open(b.path(TREE), "w", encoding="utf-8") as f:
        f.write(f"release {b.read(TREE)['token']}")
    check(is_free(b) and b.read(TREE) is None and os.listdir(b.path("deploy")) == ["web"], "released by its token")
    watch.wait(inotify.DELETE, ".holdfast")
    watch.wait(inotify.DELETE_SELF, wd=itself)
    expect_errno(errno.ESTALE, lambda: os.fsync(fd), "its holder's descriptor")
    os.close(fd)


def flock_waits_for_locks_inside(a, b):
    """flock of .holdfast waits until no lock is held inside the directory."""
    below = open_lock(b, "deploy/web/job")
    fcntl.flock(below, fcntl.LOCK_EX)
    command = ["flock", a.path(TREE), "sh", "-c", "echo locked; read line"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as first:
        wait_for("it to wait", 60, lambda: a.cluster.cli_json("status")["waiters"] == 1)
        check(a.kill_daemon(), "the mount has no daemon")
        os.close(below)
        equal(first.stdout.readline(), "locked\n", "the tree")
        check(a.kill_daemon(), "the mount has no daemon")
        equal(shown(a), shown(b), "what the two hosts show")
        other = open_lock(b)
        expect_errno(errno.EAGAIN, lambda: fcntl.flock(other, fcntl.LOCK_SH | fcntl.LOCK_NB), "flock -s -n")
        first.communicate("\n", timeout=60)
    fcntl.flock(other, fcntl.LOCK_SH)
    shared = open_lock(a)
    fcntl.flock(shared, fcntl.LOCK_SH | fcntl.LOCK_NB)
    equal(a.read(TREE)["mode"], "shared", "mode")
    os.close(other)
    os.close(shared)
    check(is_free(b) and is_free(a), "free as soon as it is closed")


def tree_lock_is_released_with_its_mount(b):
    """A tree lock does not outlive its holder's mount indefinitely."""
    os.mkdir(b.path("other"))
    began = time.monotonic()  # Before the session is opened, so both TTLs count from a later time.
    a = b.cluster.mount("three", options=f"ttl={SHORT_TTL_S}s,session_ttl={SHORT_TTL_S}s,timeout=60s,host=three")
    fd = open_lock(a)
    fcntl.flock(fd, fcntl.LOCK_EX)
    a.acquire("other/.holdfast")
    a.kill()

    def expired():
        free = [is_free(b), is_free(b, "other/job")]
        check(not any(free) or time.monotonic() - began >= SHORT_TTL_S, f"free before the TTL: {free}")
        return all(free)

    wait_for("both to end", 60, expired, 0.2)
    unmount(a.dir, lazily=True)
    a.options = OPTIONS + "three"
    a.start()
    os.close(a.acquire(TREE))
    check(not is_free(b), "after it was mounted again")


def main(t):
    t.need_root()
    t.need_fuse()
    cluster = t.cluster(1).start()
    a, b = (cluster.mount(name, options=OPTIONS + name) for name in ("one", "two"))
    wait_for("the level of tree locks", 60, lambda: cluster.cli_json("status")["level"] >= 3, 0.1)
    os.makedirs(a.path("deploy/web"))
    o_excl_acquires_the_tree(a, b)
    flock_waits_for_locks_inside(a, b)
    tree_lock_is_released_with_its_mount(b)


run_case(main)

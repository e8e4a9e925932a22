#!/usr/bin/python3
"""Watchers see the locks of an expired session end once, and return if the session resumes."""
# seconds: 12
import fcntl
import os
import select

import inotify
from cluster import Process, check, equal, run_case, wait_for
from two_hosts import expect_locked, try_lock, wait_level

SECONDS = 60


def events_of(mount, watcher, name):
    """Return the names of all events of a lock so far.  A later event proves that none is in flight."""
    marker = f"marker-{len(watcher.text())}"

    def has_marker():
        os.close(mount.acquire(marker))
        os.unlink(mount.path(marker))
        return marker in watcher.text()

    wait_for("an event", SECONDS, has_marker)
    lines = [line.split() for line in watcher.text().splitlines()]
    return [word.removeprefix("event=") for words in lines if f"path={name}" in words
            for word in words if word.startswith("event=")]


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    wait_level(c, 8)
    a = c.mount("a", options="timeout=60s,session_ttl=4s")
    b = c.mount("b", options="timeout=60s,session_ttl=10m,dirwatch")
    watcher = Process(t, "events", [t.program("holdfast"), "events", "--cluster", c.addresses()])
    events_of(b, watcher, "job")
    with inotify.Inotify() as directory:
        directory.watch(b.path(""), inotify.CREATE | inotify.DELETE)
        held = os.open(a.path("job"), os.O_CREAT | os.O_RDWR)
        fcntl.flock(held, fcntl.LOCK_EX)
        directory.wait(inotify.CREATE, "job")
        token = b.token("job")
        other = os.open(b.path("job"), os.O_RDWR)
        os.read(other, 4096)
        poller = select.poll()
        poller.register(other, select.POLLIN)
        equal(poller.poll(0), [], "poll before the expiry")

        a.process.stop()
        directory.wait(inotify.DELETE, "job")
        check(poller.poll(SECONDS * 1000), "poll does not report the expiry")
        check("job" not in os.listdir(b.path("")), "the expired lock is listed")
        equal(c.wait_leader().status(SECONDS)["holds"], 0, "the number of holds")

        a.process.cont()
        directory.wait(inotify.CREATE, "job")
        equal(b.token("job"), token, "the token after the resume")
        expect_locked(other, "flock after the resume")
        wait_for("the mount to resume", SECONDS, lambda: a.read(".holdfast/status")["session_state"] == "open")
        os.fsync(held)

        a.process.stop()
        directory.wait(inotify.DELETE, "job")
    try_lock(other)
    a.process.cont()
    equal(events_of(b, watcher, "job"), ["granted", "ended", "granted", "ended", "granted"], "the events")
    watcher.kill()
    os.close(other)
    os.close(held)


if __name__ == "__main__":
    run_case(main)

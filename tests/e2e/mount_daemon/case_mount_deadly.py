#!/usr/bin/python3
"""A request that crashes every daemon, either on arrival or when it reaches the cluster, fails with EIO.  Other
processes only see a pause and keep their locks."""
# seconds: 5
# sanitized: no
import os
import re
import threading
import time

from cluster import check, equal, expect_errno, run_case, wait_for
from errno import EIO
from inotify import CREATE, Inotify


class Innocent(threading.Thread):
    """Looks up a missing file repeatedly until it is stopped."""

    def __init__(self, path):
        super().__init__(daemon=True)
        self.path = path
        self.enough = False
        self.n = 0
        self.error = None
        self.start()

    def run(self):
        while not self.enough and self.error is None:
            try:
                os.stat(self.path)
            except FileNotFoundError:
                self.n += 1
            except OSError as e:
                self.error = e
            time.sleep(0.002)


def write(path, text):
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)


def replayed_unlink_spares_a_new_file(t, c):
    """The daemon crashes while replaying a remote unlink for inotify watchers.  The next daemon must not remove a new
    file of the same name."""
    until = t.directory + "/until"
    os.mkfifo(until)
    a = c.mount("watched", options="dirwatch", env={
        "LD_PRELOAD": t.program("deathio.so"), "DEATHIO_UNLINK": "again", "DEATHIO_UNTIL": until})
    b = c.mount("b")
    with Inotify() as watch:
        watch.watch(a.dir, CREATE)
        write(b.path("again"), "old")
        watch.wait(CREATE)
        daemon = a.daemon()
        os.unlink(b.path("again"))
        with open(until, "w", encoding="utf-8"):  # Blocks until the daemon opens the FIFO.
            write(b.path("again"), "new")
        wait_for("another daemon", 60, lambda: a.daemon() not in (None, daemon))
        os.listdir(a.dir)
        with open(b.path("again"), encoding="utf-8") as f:
            equal(f.read(), "new", "the other file")


def main(t):
    t.need_fuse()
    t.faults = True
    c = t.cluster(1).start()
    c.wait_files()
    replayed_unlink_spares_a_new_file(t, c)
    a = c.mount("a", options="ttl=10m,timeout=60s,session_ttl=10m", env={
        "LD_PRELOAD": t.program("deathio.so"), "DEATHIO_READ": "kills-at-once", "DEATHIO_WRITE": "kills-later"})
    held = a.acquire("held")
    innocents = [Innocent(a.path("none")) for _ in range(4)]
    for name in ("kills-at-once", "kills-later"):
        expect_errno(EIO, lambda n=name: os.stat(a.path(n)), name)
    before = [i.n for i in innocents]
    wait_for("the other callers to continue", 60, lambda: all(i.n > n or i.error for i, n in zip(innocents, before)))
    for i in innocents:
        i.enough = True
        i.join()
        check(i.error is None, f"an unrelated caller failed: {i.error}")
    equal(a.try_acquire("held"), None, "what is held")
    os.write(held, b"release")
    os.close(held)
    equal(len(re.findall(r" times=\d+ opcode=\d+ ", a.process.text())), 2, "log lines for failed requests")


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""The daemon is killed while its inotify thread waits for a directory's inode lock, which a pending request holds.  The
daemon cannot be reaped until that request completes, so the next daemon must serve it without a visible error."""
# seconds: 5
import contextlib
import os
import signal
import threading
import time

from cluster import check, equal, run_case, wait_for
from inotify import CREATE, Inotify

OPTIONS = "ttl=10m,timeout=60s,session_ttl=10m"
PATIENCE_S = 60


class Maker(threading.Thread):
    """Creates and removes a file in a loop."""

    def __init__(self, path):
        super().__init__(daemon=True)
        self.path = path
        self.enough = False
        self.n = 0
        self.error = None
        self.start()

    def run(self):
        try:
            while not self.enough:
                os.close(os.open(self.path, os.O_CREAT | os.O_EXCL | os.O_RDWR, 0o644))
                os.unlink(self.path)
                self.n += 1
        except OSError as e:
            self.error = e


def states(pid):
    """{thread: its state}"""
    found = {}
    try:
        threads = os.listdir(f"/proc/{pid}/task")
    except (FileNotFoundError, ProcessLookupError):
        return found
    for tid in threads:
        # The thread may have exited.
        with contextlib.suppress(OSError), open(f"/proc/{pid}/task/{tid}/stat", encoding="utf-8") as f:
            found[int(tid)] = f.read().rsplit(")", 1)[1].split()[0]
    return found


def sits_in_mount(pid):
    return any(state == "D" for tid, state in states(pid).items() if tid != pid)


def stop_node_under(mount, node):
    """Stop the node at a moment when this blocks a thread of the mount's daemon.  Return the daemon's pid."""
    def is_caught():
        node.process.stop()
        for _ in range(5):  # Let the requests in flight complete.
            time.sleep(0.01)
            if sits_in_mount(mount.daemon()):
                return mount.daemon()
        node.process.cont()
        time.sleep(0.01)
        return None

    return wait_for("a thread that waits for a directory", PATIENCE_S, is_caught)


def main(t):
    t.need_fuse()
    c = t.cluster(1).start()
    a = c.mount("a", options=f"{OPTIONS},dirwatch")
    b = c.mount("b", options=OPTIONS)
    watcher = Inotify()
    watcher.watch(a.dir, CREATE)
    makers = [Maker(m.path(f"{m.name}{i}")) for m in (a, b) for i in range(3)]
    kills = blocked = 0
    while blocked < 4:
        check(kills < 40, f"only {blocked} of {kills} kills left a thread blocked in the mount")
        pid = stop_node_under(a, c.nodes[1])
        os.kill(pid, signal.SIGKILL)
        wait_for("its end", PATIENCE_S, lambda p=pid: states(p).get(p, "Z") == "Z")
        kills += 1
        # A reply that was in flight can unblock the thread just before the kill.  The other checks apply either way.
        blocked += sits_in_mount(pid)
        c.nodes[1].process.cont()
        before = [maker.n for maker in makers]
        wait_for("all callers to resume", PATIENCE_S, lambda n=before: all(
            maker.n > old or maker.error for maker, old in zip(makers, n)))
    for maker in makers:
        maker.enough = True
        maker.join(PATIENCE_S)
        check(maker.error is None and not maker.is_alive(), f"{maker.path}: {maker.error or 'hangs'}")
    os.close(b.acquire("seen"))
    watcher.wait(CREATE, "seen", seconds=PATIENCE_S)
    equal(a.process.text().count("signal=KILL"), kills, "kills in the supervisor's log")


if __name__ == "__main__":
    run_case(main)

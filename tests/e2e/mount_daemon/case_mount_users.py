#!/usr/bin/python3
"""With TLS, an ordinary user's jobs survive every kind of daemon restart.

Jobs under `holdfast run` keep their locks and their places in the queue, and processes keep their locks, open
files and watches.  One user's jobs cannot use up the mount's socket.
"""
# seconds: 30
import contextlib
import fcntl
import os
import resource
import select
import signal
import socket
import subprocess
import time

from service_manager import Manager
from cluster import Mount, Process, check, equal, run_case, wait_for
from inotify import CREATE, Inotify
from jobs import (OTHER_USER, USER, Queue, as_user, public_copy, replace_daemon, stop_daemon,
                  wait_for_keepalives)
from leader import STABLE_LEADER

OPTIONS = "ttl=10m,timeout=60s,session_ttl=10m"


@contextlib.contextmanager
def acting_as(uid):
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)


class Files:
    """An ordinary user's locks, open file and watches."""

    def __init__(self, t, m):
        self.m = m
        with acting_as(USER):
            self.fds = {name: os.open(m.path(name), os.O_CREAT | os.O_RDWR) for name in ("flock", "range", "file")}
            self.fds.update(lease=m.acquire("lease"), kept=m.acquire("kept"))
            fcntl.flock(self.fds["flock"], fcntl.LOCK_EX)
            fcntl.lockf(self.fds["range"], fcntl.LOCK_EX, 10, 0)
            os.write(self.fds["kept"], b"keep")
            os.write(self.fds["file"], b"before ")
            self.polled = os.open(m.path("lease"), os.O_RDONLY)
            self.watch = Inotify()
            self.watch.watch(m.dir, CREATE)
        self.waiter = Process(t, "flock-waiter", as_user(USER, "flock", m.path("flock"), "true"))
        wait_for("the flock waiter to be queued", 60, lambda: m.read("flock")["waiters"] == "1")

    def finish(self, other):
        m, fds = self.m, self.fds
        os.close(other.acquire("remote"))
        self.watch.wait(CREATE, "remote", seconds=60)
        check(self.waiter.alive(), "the flock waiter returned while the lock was held")
        with acting_as(USER):
            for fd in fds.values():
                os.fsync(fd)  # Fails with ESTALE if the lock was lost.
            os.write(fds["file"], b"and after")
            while os.read(self.polled, 4096):
                pass
            os.write(fds["lease"], b"release")
            check(select.select([self.polled], [], [], 60)[0], "poll did not report the release")
            for fd in (*fds.values(), self.polled):
                os.close(fd)
        equal(self.waiter.wait(60), 0, "exit status of the flock waiter")
        with open(m.path("file"), "rb") as f:
            equal(f.read(), b"before and after", "the file that was open for writing")


def socket_inode(m):
    return os.stat(os.getxattr(m.dir, "user.holdfast.socket")).st_ino


def crash_and_connect(m):
    """Between two daemons, the socket still accepts connections."""
    path, daemon = os.getxattr(m.dir, "user.holdfast.socket"), m.daemon()
    m.process.signal(signal.SIGSTOP)
    os.kill(daemon, signal.SIGKILL)
    try:
        wait_for("the daemon to exit", 60, lambda: m.daemon() is None)
        with socket.socket(socket.AF_UNIX) as s:
            s.connect(path)
    finally:
        m.process.signal(signal.SIGCONT)


def take_over(m):
    old = m.process
    m.spawn()
    wait_for("the takeover", 60, lambda: m.read(".holdfast/status")["pid"] == str(m.process.pid))
    equal(old.end(), 0, "exit status of the previous supervisor")


def restart_in_every_way(t, c, cli):
    m, other = c.mount("a", options=f"{OPTIONS},take_over,dirwatch"), c.mount("b")
    queues = [Queue(t, cli, m, USER, "user", 3), Queue(t, cli, m, 0, "root", 1)]
    files = Files(t, m)
    inode = socket_inode(m)
    for action in (m.kill_daemon, lambda: crash_and_connect(m), lambda: m.process.signal(signal.SIGUSR2),
                   lambda: take_over(m), lambda: stop_daemon(m)):
        replace_daemon(m, action)
        equal(socket_inode(m), inode, "inode of the socket")
        wait_for_keepalives(c)
        for queue in queues:
            queue.check_held()
    for queue in queues:
        queue.finish()
    files.finish(other)


def restart_the_service(t, c, cli):
    """systemd does not keep the socket, so the jobs have to retry it."""
    m = c.mount("service", options=OPTIONS)
    equal(m.unmount(), 0, "exit status of the mount")
    manager = Manager(t, m.process.popen.args)
    try:
        manager.start()
        manager.receive_until("READY".__eq__)
        queue = Queue(t, cli, m, USER, "service", 2)
        manager.stop_for_a_restart()
        time.sleep(0.3)  # Not a condition: it gives the jobs time to be refused by the socket and the nodes.
        manager.start()
        manager.receive_until(lambda _: not manager.kept)
        wait_for_keepalives(c)
        queue.check_held()
        queue.finish()
    finally:
        manager.process.terminate()
        manager.process.wait(60)


def restart_a_local_mount(t, c, cli):
    """The node restarts together with the daemon."""
    m = Mount(c, "local", "local", f"{OPTIONS},data={t.directory}/local")
    queue = Queue(t, cli, m, USER, "local", 2)
    for action in (m.kill_daemon, lambda: stop_daemon(m)):
        replace_daemon(m, action)
        queue.check_held()
    queue.finish()


def fill_the_socket(t, c, cli):
    """A user at the quota is refused, other users are not, and all jobs fit again after a restart."""
    leader = c.wait_leader()  # Listed last, so that a job's connection to a follower takes the last free slot.
    m = c.mount("small", sorted(c.nodes, key=lambda i: c.nodes[i] is leader), OPTIONS)
    resource.prlimit(m.process.pid, resource.RLIMIT_NOFILE, (128, 128))
    replace_daemon(m, m.kill_daemon)
    queue = Queue(t, cli, m, USER, "busy", 128 // 8 - 1)

    def run(uid, timeout):
        return subprocess.run(as_user(uid, cli, "run", "--timeout", timeout, m.path("free"), "--", "true"),
                              capture_output=True, text=True, timeout=90, check=False)
    wait_for("a refusal that names the quota", 60, lambda: "per-user quota of 16" in run(USER, "500ms").stderr)
    equal(run(OTHER_USER, "60s").returncode, 0, "exit status of another user's job")
    replace_daemon(m, m.kill_daemon)
    wait_for_keepalives(c)
    queue.check_held()
    queue.finish()


def main(t):
    t.need_root()
    t.need_fuse()
    cli = public_copy(t, t.program("holdfast"), "holdfast")
    c = t.cluster(3, tls=True, options=STABLE_LEADER).start()
    c.wait_files()
    restart_in_every_way(t, c, cli)
    restart_the_service(t, c, cli)
    restart_a_local_mount(t, c, cli)
    fill_the_socket(t, c, cli)


if __name__ == "__main__":
    run_case(main)

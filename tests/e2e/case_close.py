#!/usr/bin/python3
"""What close() or the end of a process unlocks is free on another mount at once, and no sooner."""
# seconds: 10
import errno
import fcntl
import os
import signal
import struct
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from case_run import realtime  # noqa: E402
from cluster import check, equal, run_case  # noqa: E402

ROUNDS = 150  # Of each kind.
EX, SH, NB, UN = fcntl.LOCK_EX, fcntl.LOCK_SH, fcntl.LOCK_NB, fcntl.LOCK_UN


def ofd(fd, how):
    kind = fcntl.F_UNLCK if how & UN else fcntl.F_WRLCK if how & EX else fcntl.F_RDLCK
    fcntl.fcntl(fd, fcntl.F_OFD_SETLK if how & (NB | UN) else fcntl.F_OFD_SETLKW,
                struct.pack("hhqqi4x", kind, os.SEEK_SET, 0, 0, 0))


KINDS = {"flock": fcntl.flock, "fcntl": fcntl.lockf, "ofd": ofd}


def opened(mount, name):
    return os.open(mount.path(name), os.O_CREAT | os.O_RDWR, 0o666)


class Neighbour:
    """A process on another mount, which tries to lock a file as soon as it is told to."""

    def __init__(self, mount, name, lock):
        to_it, self.say = os.pipe()
        self.hear, from_it = os.pipe()
        self.pid = os.fork()
        if self.pid != 0:
            os.close(to_it)
            os.close(from_it)
            return
        os.close(self.say)
        fd = opened(mount, name)
        while os.read(to_it, 1):
            os.write(from_it, self.attempt(fd, lock))
        os._exit(0)

    @staticmethod
    def attempt(fd, lock):
        try:
            lock(fd, EX | NB)
            lock(fd, UN)
            return b"1"
        except OSError as e:
            return b"0" if e.errno in (errno.EAGAIN, errno.EACCES) else b"?"

    def gets_it(self):
        os.write(self.say, b"x")
        return {b"1": True, b"0": False}[os.read(self.hear, 1)]

    def end(self):
        os.close(self.say)
        os.close(self.hear)
        equal(os.waitpid(self.pid, 0)[1], 0, "status of the neighbour")


def by_close(a, other, name, lock):
    late = 0
    for _ in range(ROUNDS):
        fd = opened(a, name)
        lock(fd, EX)
        os.close(fd)
        late += not other.gets_it()
    equal(late, 0, f"{name}: refused after close()")


def by_last_close(a, other, name, lock):
    """An open file with two descriptors is closed with the second of them."""
    for _ in range(10):
        fd = opened(a, name)
        copy = os.dup(fd)
        lock(fd, EX)
        os.close(fd)
        check(not other.gets_it(), f"{name}: two holders")
        os.close(copy)
        check(other.gets_it(), f"{name}: refused after the last close()")


def by_death(a, other, name, lock):
    """By exit() and by a signal; its parent is told."""
    for i in range(20):
        to_us, ready = os.pipe()
        pid = os.fork()
        if pid == 0:
            lock(opened(a, name), EX)
            os.write(ready, b"x")
            if i % 2:
                os._exit(0)
            signal.pause()
        os.close(ready)
        os.read(to_us, 1)
        os.close(to_us)
        if i % 2 == 0:
            check(not other.gets_it(), f"{name}: two holders")
            os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)
        check(other.gets_it(), f"{name}: refused after its holder's end")


def by_all(a, b, other, name, lock):
    """Of several who share it, one after the other goes."""
    for _ in range(10):
        files = [opened(mount, name) for mount in (a, b, a)]
        for fd in files:
            lock(fd, SH)
        for fd in files:
            check(not other.gets_it(), f"{name}: somebody else has it, too")
            os.close(fd)
        check(other.gets_it(), f"{name}: refused after all have closed it")


def main(t):
    t.need_root()
    t.need_fuse()
    cluster = t.cluster(3).start()
    a, b, c = (cluster.mount(name, options=f"timeout=60s,session_ttl=10m,host=host-{name}") for name in "abc")
    # A nonblocking request waits only 200 ms for the holder's mount to report that the file was closed.
    realtime(*(node.process.pid for node in cluster.nodes.values()), *(mount.daemon() for mount in (a, b, c)))
    for name, lock in KINDS.items():
        other = Neighbour(c, name, lock)
        by_close(a, other, name, lock)
        by_death(a, other, name, lock)
        if name != "fcntl":  # Any close() of the file drops the process's.
            by_last_close(a, other, name, lock)
            by_all(a, b, other, name, lock)
        other.end()


run_case(main)

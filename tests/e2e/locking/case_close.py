#!/usr/bin/python3
"""A lock is free on another mount as soon as its holder closes the file or exits, and not before."""
# seconds: 10
import errno
import fcntl
import os
import signal
import struct

from cluster import check, equal, run_case
from scheduling import give_service_weight

ROUNDS = 150  # Per kind of lock.
EX, SH, NB, UN = fcntl.LOCK_EX, fcntl.LOCK_SH, fcntl.LOCK_NB, fcntl.LOCK_UN


def ofd(fd, how):
    kind = fcntl.F_UNLCK if how & UN else fcntl.F_WRLCK if how & EX else fcntl.F_RDLCK
    fcntl.fcntl(fd, fcntl.F_OFD_SETLK if how & (NB | UN) else fcntl.F_OFD_SETLKW,
                struct.pack("hhqqi4x", kind, os.SEEK_SET, 0, 0, 0))


KINDS = {"flock": fcntl.flock, "fcntl": fcntl.lockf, "ofd": ofd}


def opened(mount, name):
    return os.open(mount.path(name), os.O_CREAT | os.O_RDWR, 0o666)


class Neighbour:
    """A process on another mount that tries to lock a file on request."""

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


def close_releases_the_lock(a, other, name, lock):
    late = 0
    for _ in range(ROUNDS):
        fd = opened(a, name)
        lock(fd, EX)
        os.close(fd)
        late += not other.gets_it()
    equal(late, 0, f"{name}: refused after close()")


def only_the_last_close_releases(a, other, name, lock):
    """If two descriptors share an open file, only the second close releases its lock."""
    for _ in range(10):
        fd = opened(a, name)
        copy = os.dup(fd)
        lock(fd, EX)
        os.close(fd)
        check(not other.gets_it(), f"{name}: two holders")
        os.close(copy)
        check(other.gets_it(), f"{name}: refused after the last close()")


def process_exit_releases_the_lock(a, other, name, lock):
    """The lock is free when the parent learns that the holder has exited or was killed."""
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


def last_shared_holder_frees_the_lock(a, b, other, name, lock):
    """A shared lock becomes free when the last holder releases it."""
    for _ in range(10):
        files = [opened(mount, name) for mount in (a, b, a)]
        for fd in files:
            lock(fd, SH)
        for fd in files:
            check(not other.gets_it(), f"{name}: two holders")
            os.close(fd)
        check(other.gets_it(), f"{name}: refused after all have closed it")


def main(t):
    t.need_root()
    t.need_fuse()
    cluster = t.cluster(3).start()
    a, b, c = (cluster.mount(name, options=f"timeout=60s,session_ttl=10m,host=host-{name}") for name in "abc")
    # A nonblocking request waits only 200 ms for the holder's mount to report that the file was closed.
    give_service_weight(*(node.process.pid for node in cluster.nodes.values()), *(m.daemon() for m in (a, b, c)))
    for name, lock in KINDS.items():
        other = Neighbour(c, name, lock)
        close_releases_the_lock(a, other, name, lock)
        process_exit_releases_the_lock(a, other, name, lock)
        if name != "fcntl":  # Any close() of the file releases the process's fcntl lock.
            only_the_last_close_releases(a, other, name, lock)
            last_shared_holder_frees_the_lock(a, b, other, name, lock)
        other.end()


run_case(main)

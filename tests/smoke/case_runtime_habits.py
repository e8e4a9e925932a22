#!/usr/bin/python3
"""A lease has the TTL and note that its holder wrote, under random combinations of the habits of language runtimes."""
import contextlib
import errno
import fcntl
import os
import re

from cluster import Failed, equal, expect_errno, run_case
from seed import rng

N_LEASES = 40
LOCKS = [None, (fcntl.flock, fcntl.LOCK_SH | fcntl.LOCK_NB), (fcntl.flock, fcntl.LOCK_EX), (fcntl.lockf, fcntl.LOCK_EX)]
NOTES = ["web102:8080", "4711", "report of the night", "k8s-7", "caf\u00e9"]
# Patterns for the pieces that a runtime writes: everything, lines, formatted arguments, words, bytes.
DIVISIONS = [rb".+", rb"[^\n]*\n|[^\n]+", rb"\d+|\D+", rb"\s|\S+", rb"."]


class Holder:
    def __init__(self, random, path):
        self.random, self.path = random, path
        self.expected = {"ttl_ms": "600000", "note": ""}
        self.calls = []

    def call(self, function, *args):
        self.calls.append(f"{function.__name__}{args}")
        return function(*args)

    def maybe(self, function, *args):
        if self.random.random() < 0.3:
            self.call(function, *args)

    @contextlib.contextmanager
    def opened(self, flags=0):
        flags |= os.O_CREAT | os.O_RDWR | self.random.choice((0, os.O_TRUNC, os.O_APPEND))
        fd, lock = self.call(os.open, self.path, flags), self.random.choice(LOCKS)
        try:
            if lock:
                self.call(lock[0], fd, lock[1])
            self.maybe(os.ftruncate, fd, 0)
            yield fd
            if lock:
                self.maybe(lock[0], fd, fcntl.LOCK_UN)
        finally:
            self.call(os.close, fd)

    def write(self, fd, lines):
        end = self.random.choice(("\n", "\r\n"))
        text = self.random.choice(("", "\ufeff")) + end.join(lines) + self.random.choice(("", end))
        for piece in re.findall(self.random.choice(DIVISIONS), text.encode(), re.S):
            equal(self.call(os.write, fd, piece), len(piece), "the bytes written")

    def renew(self, flags=0):
        lines = ["renew"]
        if self.random.random() < 0.7:
            minutes, seconds = self.random.randrange(10, 60), self.random.randrange(60)
            self.expected["ttl_ms"] = ms = str((60 * minutes + seconds) * 1000)
            lines = ["renew " + self.random.choice((f"{ms[:-3]}s", f"{ms}ms", f"{minutes}m{seconds}s"))]
        if self.random.random() < 0.5:
            self.expected["note"] = self.random.choice(NOTES)
            lines.insert(self.random.randrange(2), self.expected["note"])
        with self.opened(flags) as fd:
            self.write(fd, lines)
            self.maybe(os.fsync, fd)
            self.maybe(os.fchmod, fd, 0o666)
        self.maybe(os.chmod, self.path, 0o664)

    def send(self, line):
        with self.opened() as fd:
            self.write(fd, [line])


def check_lease(holder, other, name):
    holder.renew(os.O_EXCL)
    holder.expected["token"] = other.read(name)["token"]
    for _ in range(3):
        report = other.read(name)
        equal({key: report.get(key) for key in holder.expected}, holder.expected, "the report")
        with open(other.path(name)) as contender:
            expect_errno(errno.EAGAIN, lambda: fcntl.flock(contender, fcntl.LOCK_SH | fcntl.LOCK_NB), "another flock")
        holder.renew()
    if holder.random.random() < 0.5:
        holder.send("release")
    else:
        with open(other.path(name), "w") as f:
            f.write("release " + holder.expected["token"])
    try:
        holder.send("renew 900s")
    except OSError as error:
        if error.errno not in (errno.ESTALE, errno.ENOENT):
            raise
    else:
        raise Failed("a renewal succeeded after the release")
    with open(other.path(name), "a") as contender:  # Waits until the cluster has seen the holder's close.
        fcntl.flock(contender, fcntl.LOCK_EX)
        fcntl.flock(contender, fcntl.LOCK_UN)
    os.close(other.acquire(name))


def main(t):
    t.need_fuse()
    c = t.cluster(1).start()
    c.wait_files()
    a, b = (c.mount(name, options=f"host={name},ttl=10m,session_ttl=10m,timeout=60s") for name in "ab")
    random = rng("runtime_habits")
    for name in (f"job{i}" for i in range(N_LEASES)):
        holder = Holder(random, a.path(name))
        try:
            check_lease(holder, b, name)
        except Exception:
            print("the holder's last calls:", *holder.calls[-40:], sep="\n  ")
            raise


if __name__ == "__main__":
    run_case(main)

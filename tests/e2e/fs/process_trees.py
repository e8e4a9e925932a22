"""Random process trees around a lock.  `python3 process_trees.py SEED LOCK LOG` runs one.

Each process appends "ROLE PID" to LOG when it has started its children.  A role is "member" or "bystander".  The tree
is a daemon, a login session below it, and in that session the holder and a later sibling.  The holder may also lock
LOCK.2, and open its locks twice.  Instead of exiting, it may close its descriptor and become a bystander."""
import ctypes
import fcntl
import os
import random
import signal
import sys
import threading
import time

NOBODY = 65534
WAYS = ("flock", "fcntl", "lease", "closed lease", "helper's flock", "helper's lease", "leftover lease")
SECOND_WAYS = (None, "flock", "fcntl", "lease")
HOLDER_FDS = []  # The descriptors that the holder's children close.


class Plan:
    """The choices of one process.  An orphan is out of reach without the descriptor, or if its parent had threads."""

    def __init__(self, rng, depth, has_descriptor, is_orphan=False):
        self.closes = has_descriptor and not is_orphan and rng.random() < 0.5
        has_descriptor = has_descriptor and not self.closes
        self.leaves = False
        self.changes = rng.choice(("nothing", "group", "session", "user"))
        self.from_thread = not is_orphan and rng.random() < 0.4
        self.on_sigterm = rng.choice(("dies", "dies", "ignores", "forks"))
        may_exit = has_descriptor and depth > 0  # A child then keeps the lock.
        self.end = rng.choice(("waits", "waits", "ends its main thread", "exits" if may_exit else "waits"))
        self.children = [Plan(rng, depth - 1, has_descriptor, self.end == "exits")
                         for _ in range(rng.randint(1, 2) if depth > 0 else 0)]

    def count(self):
        return 1 + sum(child.count() for child in self.children)


def plan(seed):
    """Return how the lock is taken, the holder's plan, and the number of lines in the log."""
    rng = random.Random(seed)
    way = rng.choice(WAYS)
    holder = Plan(rng, rng.randint(1, 2), way not in ("closed lease", "helper's lease"), is_orphan=True)
    if way != "flock" and holder.end == "exits":  # The other locks end with their holder.
        holder.end = "waits"
    stays = holder.end != "exits" and way != "leftover lease"
    holder.second_way = rng.choice(SECOND_WAYS) if stays else None
    holder.opens_twice = stays and rng.random() < 0.5
    holder.leaves = holder.end == "exits" and rng.random() < 0.6
    return way, holder, 1 if way == "leftover lease" else 4 + holder.count() + holder.leaves


def idle():
    while True:
        time.sleep(600)


def report(role):
    os.write(LOG, f"{role} {os.getpid()}\n".encode())


def fork(function, *arguments):
    pid = os.fork()
    if pid == 0:
        try:
            function(*arguments)
        except BaseException:
            sys.excepthook(*sys.exc_info())
        os._exit(0)
    return pid


def live(role):
    report(role)
    idle()


def start(child, fd):
    """Start a child, possibly from a thread that then stays."""
    started = threading.Event()
    if not child.from_thread:
        fork(descendant, child, fd)
        return
    threading.Thread(target=lambda: (fork(descendant, child, fd), started.set(), idle()), daemon=True).start()
    started.wait()


def descendant(own, fd):
    while HOLDER_FDS:
        os.close(HOLDER_FDS.pop())
    member(own, fd)


def member(own, fd):
    if own.closes:
        os.close(fd)
    {"nothing": int, "group": os.setpgrp, "session": os.setsid, "user": lambda: os.setuid(NOBODY)}[own.changes]()
    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    for child in own.children:
        start(child, fd)
    if own.leaves:
        os.close(fd)
        fork(live, "bystander")
        live("bystander")
    signal.signal(signal.SIGTERM, {"dies": signal.SIG_DFL, "ignores": signal.SIG_IGN,
                                   "forks": lambda *_: fork(live, "member")}[own.on_sigterm])
    if own.end == "ends its main thread":
        threading.Thread(target=idle).start()
    report("member" if own.end != "exits" else "exited")
    if own.end == "exits":
        os._exit(0)
    if own.end == "ends its main thread":
        ctypes.CDLL(None).pthread_exit(None)
    idle()


def acquire(way, lock):
    if way == "helper's lease":
        os.waitpid(fork(os.open, lock, os.O_CREAT | os.O_EXCL), 0)
    fd = os.open(lock, os.O_CREAT | os.O_RDWR | (os.O_EXCL if way in ("lease", "closed lease") else 0))
    if way == "helper's flock":
        os.waitpid(fork(fcntl.flock, fd, fcntl.LOCK_EX), 0)
    elif "lease" in way:
        os.write(fd, b"keep\n")
    else:
        (fcntl.flock if way == "flock" else fcntl.lockf)(fd, fcntl.LOCK_EX)
    if way in ("closed lease", "helper's lease"):
        os.close(fd)
    return fd


def hold(way, own, lock):
    fork(live, "bystander")
    fd = acquire(way, lock)
    if own.second_way:
        HOLDER_FDS.append(acquire(own.second_way, lock + ".2"))
    if own.opens_twice:
        HOLDER_FDS.append(os.open(lock, os.O_RDONLY))
        if own.second_way:
            HOLDER_FDS.append(os.open(lock + ".2", os.O_RDONLY))
    os.write(LOCKED[1], b".")
    member(own, fd)


def log_in(way, holder, lock):
    os.setsid()
    if way == "leftover lease":
        os.open(lock, os.O_CREAT | os.O_EXCL)
        return
    fork(hold, way, holder, lock)
    os.read(LOCKED[0], 1)
    fork(live, "bystander")
    live("bystander")


if __name__ == "__main__":
    LOG, LOCKED = os.open(sys.argv[3], os.O_WRONLY | os.O_APPEND), os.pipe()
    WAY, HOLDER, _ = plan(int(sys.argv[1]))
    LOGIN = fork(log_in, WAY, HOLDER, sys.argv[2])
    if WAY == "leftover lease":
        os.waitpid(LOGIN, 0)
    live("bystander")

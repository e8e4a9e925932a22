#!/usr/bin/python3
"""Concurrent locks, writes, renames, links and removals on three kinds of mount are linearizable.

Processes and threads use the same three names, while a relay delays, drops and cuts the traffic of the mounts.  Each
round has a new directory, and tests/linear/file_model.py checks its history.

    case_concurrent.py BUILDDIR [ROUNDS]

A lock may be lost only if its mount reports a lost session. The test does not cover leases, shared locks or blocking
calls. For a longer search, set HOLDFAST_TEST_SEED, and run it under tests/isolate with 10000 rounds.
"""
# seconds: 37
# quiet: yes
import contextlib
import errno
import fcntl
import multiprocessing
import os
import re
import struct
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import check, run_case, wait_for
from faulty_relay import start_behind_relay
from progress import check_progress
from seed import rng
from file_model import UNKNOWN, Call, History, describe, find_unexplained

ROUNDS = 80
NAMES = "abc"
SESSION_TTL_S, TIMEOUT_S = 1, 3
MOUNTS = {"host-default": "", "host-files": ",files", "host-persist": ",files,persist"}
# Each process with its mount and its number of threads.  On a default mount, locks give rights to a whole process.
PROCESSES = [("host-default", 1), ("host-default", 1), ("host-files", 2), ("host-persist", 2)]


def set_flock(fd, locks):
    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB if locks else fcntl.LOCK_UN)


def set_ofd_lock(fd, locks):
    """An open file description lock on the whole file behaves like an flock lock."""
    fcntl.fcntl(fd, fcntl.F_OFD_SETLK, struct.pack("hhqqq", fcntl.F_WRLCK if locks else fcntl.F_UNLCK, 0, 0, 0, 0))


class Actor:
    """One thread, which makes random calls and records them."""

    def __init__(self, mount, directory, number, random):
        self.mount, self.directory, self.random = mount, directory, random
        self.next_number = number * 100 + 1  # Makes descriptors and texts unique.
        self.calls = []

    def path(self, name):
        return os.path.join(self.directory, name)

    def record(self, kind, function, *arguments, **members):
        """Make a call.  Return: its return value, or None after an error."""
        time.sleep(self.random.choice((0, 0, 0.001, 0.004)))
        call = Call(kind, self.mount, os.getpid(), start_ns=time.monotonic_ns(), **members)
        value = None
        try:
            value = function(*arguments) or 0
        except OSError as e:
            call.result = errno.errorcode[e.errno]
        call.end_ns = time.monotonic_ns()
        self.calls.append(call)
        return value

    def take_number(self):
        self.next_number += 1
        return self.next_number

    def change_name(self):
        name, to = self.random.sample(NAMES, 2)
        kind = self.random.choice(("rename", "link", "unlink") + ("create",) * 3 * (self.mount == "host-persist"))
        if kind == "create":
            self.record(kind, lambda: os.close(os.open(self.path(name), os.O_CREAT | os.O_EXCL, 0o644)), name=name)
        elif kind == "unlink":
            self.record(kind, os.unlink, self.path(name), name=name)
        else:
            self.record(kind, getattr(os, kind), self.path(name), self.path(to), name=name, to=to)

    def append(self, fd, descriptor, is_fenced):
        text = f"<{self.take_number()}>"
        self.record("append", os.write, fd, text.encode(), descriptor=descriptor, text=text, is_fenced=is_fenced)

    def read(self, fd, descriptor):
        if text := self.record("read", os.pread, fd, 4096, 0, descriptor=descriptor):
            self.calls[-1].text = text.decode()

    def use_lock(self, fd, descriptor):
        set_lock = self.random.choice((set_flock, set_ofd_lock))
        if self.record("flock", set_lock, fd, True, descriptor=descriptor) is None:
            return
        self.append(fd, descriptor, True)
        if self.random.random() < 0.3:
            self.change_name()
            self.append(fd, descriptor, True)
        self.record("fsync", os.fsync, fd, descriptor=descriptor)
        self.record("unlock", set_lock, fd, False, descriptor=descriptor)

    def use_file(self, name, use):
        descriptor = self.take_number()
        fd = self.record("open", os.open, self.path(name), os.O_RDWR | os.O_APPEND, name=name, descriptor=descriptor)
        if fd is not None:
            use(fd, descriptor)
            with contextlib.suppress(OSError):  # The lock may have been lost.
                os.close(fd)

    def run(self):
        uses = [self.use_lock] * 3
        if self.mount != "host-default":  # There, an empty lock reads as its report, and only its holder can write.
            uses += [self.read, lambda fd, descriptor: self.append(fd, descriptor, False)]
        for _ in range(3):
            if self.random.random() < 0.3:
                self.change_name()
            else:
                self.use_file(self.random.choice(NAMES), self.random.choice(uses))
        return self.calls


def serve(pipe):
    """Run each list of actors that arrives, one thread for each, and send back their calls."""
    while actors := pipe.recv():
        with ThreadPoolExecutor(len(actors)) as pool:
            pipe.send([call for calls in pool.map(Actor.run, actors) for call in calls])


def session_losses(mount):
    with open(mount.path(".holdfast/metrics"), encoding="utf-8") as f:
        return re.findall(r'session_events_total{event="(?:lost|ended)"} (\d+)', f.read())


def retry(function, *arguments):
    """Call a function until the mount has recovered from the last fault."""
    def attempt():
        try:
            function(*arguments)
        except OSError as e:
            if e.errno not in (errno.EAGAIN, errno.ETIMEDOUT):
                raise
            return False
        return True

    wait_for("the mount to recover", 120, attempt)


def populate(directory, files):
    os.makedirs(directory, exist_ok=True)
    for name, text in files.items():
        with open(os.path.join(directory, name), "w", encoding="utf-8") as f:
            f.write(text)


def inject_faults(relay, random):
    time.sleep(random.uniform(0, 0.02))
    is_partition = random.random() < 0.15
    for _ in range(1 if is_partition else 3):
        seconds = SESSION_TTL_S * random.uniform(1, 1.6) if is_partition else random.uniform(0, 0.02)
        relay.stall(random.choice(list(MOUNTS)), random.choice(([True], [False], [True, False])), seconds,
                    random.random() < 0.15)


def run_round(number, mounts, relay, pipes):
    """Return the history of one round."""
    random = rng(number)
    files = {name: f"<{name}>" for name in random.sample(NAMES, 2)}
    directories = {host: mount.path(f"round{number}") for host, mount in mounts.items()}
    retry(populate, directories["host-persist"], files)
    for mount in mounts.values():
        retry(os.listdir, mount.path(f"round{number}"))
    before = {host: session_losses(mount) for host, mount in mounts.items()}
    for index, (pipe, (host, n_threads)) in enumerate(zip(pipes, PROCESSES)):
        pipe.send([Actor(host, directories[host], 2 * index + thread, rng((number, index, thread)))
                   for thread in range(n_threads)])
    inject_faults(relay, random)
    calls = [call for pipe in pipes for call in pipe.recv()]
    reader = Actor("host-persist", directories["host-persist"], 2 * len(pipes), random)
    for name in NAMES:
        reader.use_file(name, reader.read)
    lost = {host for host, mount in mounts.items() if session_losses(mount) != before[host]}
    return History(files, calls + reader.calls, {"host-default"}, lost)


def check_round(number, history):
    early = [call for call in history.calls if call.result == UNKNOWN and call.mount not in history.lost_sessions and
             call.end_ns - call.start_ns < TIMEOUT_S * 0.99e9]
    check(not early, f"round {number}: a call timed out early\n{describe(history, early and early[0])}")
    unexplained = find_unexplained(history)
    check(unexplained is None, f"round {number} is not linearizable\n{describe(history, unexplained)}")


def main(t):
    t.need_root()
    t.need_fuse()
    pipes = []
    for _ in PROCESSES:  # Fork before the relay's thread exists.
        ours, theirs = multiprocessing.Pipe()
        multiprocessing.get_context("fork").Process(target=serve, args=(theirs,), daemon=True).start()
        pipes.append(ours)
    c, relay = start_behind_relay(t, MOUNTS)
    mounts = {host: c.mount(host, options=f"host={host},session_ttl={SESSION_TTL_S}s,timeout={TIMEOUT_S}s{options}")
              for host, options in MOUNTS.items()}
    c.wait_files()
    succeeded = set()
    for number in range(int(t.arguments[0]) if t.arguments else ROUNDS):
        history = run_round(number, mounts, relay, pipes)
        check_round(number, history)
        succeeded |= {call.kind for call in history.calls if call.result == "ok"}
    check(len(succeeded) == 10, f"only these kinds of calls have succeeded: {sorted(succeeded)}")
    check_progress(c, [f"round{n}/{name}" for n in range(number + 1)[-5:] for name in NAMES])


if __name__ == "__main__":
    run_case(main)

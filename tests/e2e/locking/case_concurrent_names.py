#!/usr/bin/python3
"""A name on default mounts has one holder at a time, and only that holder's writes reach its file.

Four users on two mounts compete for one name with flock, fcntl and leases, while a relay delays and drops their
traffic.  A holder writes and links the file, and then unlocks, removes or renames it, or lets its lease expire.  Only
holders make changes and no session expires, so each error needs a cause in the history.

    case_concurrent_names.py BUILDDIR [ROUNDS]"""
# seconds: 26
import errno
import fcntl
import itertools
import multiprocessing
import os
import time
from dataclasses import dataclass, field

from cluster import Failed, check, equal, run_case
from faulty_relay import start_behind_relay
from progress import check_progress
from seed import rng

ROUNDS, ATTEMPTS = 40, 5
NAME, ALIAS = "job", "alias"
HOSTS = ("host-a", "host-b")
UIDS = (0, 1001, 1002, 1003)
PATIENT = "ttl=10m,session_ttl=10m,timeout=10m"
HANG_S = 120
LOCK_ENDINGS = ("close", "unlock", "unlink", "rename", "link and unlink")
LEASE_ENDINGS = ("release", "expire")


@dataclass
class Attempt:
    """The life of one descriptor."""
    tag: str
    start_ns: int
    end_ns: int = 0
    granted_ns: int = 0
    confirmed_ns: int = 0  # The start of the last successful fsync while the descriptor held NAME.
    ending: str = ""
    causes: list[tuple[str, ...]] = field(default_factory=list)  # For each, a concurrent attempt has such an ending.
    log: list[str] = field(default_factory=list)
    failure: str = ""


MOVED = ("rename", "link and unlink")
REMOVED = ("unlink", *LEASE_ENDINGS)
ANY = ("", *LOCK_ENDINGS, *LEASE_ENDINGS)


class Actor:
    """Makes one attempt in the working directory.  `observed` is that directory on a mount with `files`."""

    def __init__(self, observed, tag, random):
        self.observed, self.random = observed, random
        self.attempt = Attempt(tag, time.monotonic_ns())
        self.fd = None

    def call(self, function, *arguments, results=("ok",)):
        """Return "ok" or the name of the errno, which must be one of `results`."""
        time.sleep(self.random.choice((0, 0, 0.001, 0.003)))
        start, result = time.monotonic(), "ok"
        try:
            function(*arguments)
        except OSError as e:
            result = errno.errorcode[e.errno]
        self.attempt.log.append(f"{start:.4f} to {time.monotonic():.4f} {self.attempt.tag} "
                                f"{function.__name__}{arguments}: {result}")
        check(result in results, f"{function.__name__} returned {result} instead of {' or '.join(results)}")
        return result

    def open(self, name, flags):
        self.fd = os.open(name, os.O_RDWR | os.O_APPEND | flags, 0o666)

    def write(self, *results):
        return self.call(os.write, self.fd, f"<{self.attempt.tag}>".encode(), results=results)

    def confirm(self):
        before = time.monotonic_ns()
        os.fsync(self.fd)
        self.attempt.confirmed_ns = before

    def observe(self, name):
        return open(os.open(name, os.O_RDONLY, dir_fd=self.observed), encoding="utf-8")

    def contents(self, name):
        with self.observe(name) as f:
            return f.read()

    def lock_as_other_owner(self, name):
        with self.observe(name) as f:
            fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)

    def report(self):
        return self.contents(f"../.holdfast/locks/{os.path.basename(os.getcwd())}/{NAME}").splitlines()

    def holds_name(self):
        try:
            return f"pid={os.getpid()}" in self.report()
        except FileNotFoundError:
            return False

    def use_lease(self):
        attempt = self.attempt
        if self.call(self.open, NAME, os.O_CREAT | os.O_EXCL, results=("ok", "EEXIST")) != "ok":
            return
        attempt.granted_ns = time.monotonic_ns()
        self.write("ok")
        self.call(self.confirm)
        check(f"note=<{attempt.tag}>" in self.report(), "the lease does not have its holder's note")
        attempt.ending = self.random.choice(LEASE_ENDINGS)
        if attempt.ending == "release":
            self.call(os.unlink, NAME)
        else:
            self.call(os.write, self.fd, b"renew 20ms", results=("ok", "ESTALE"))
            while self.call(self.confirm, results=("ok", "ESTALE")) == "ok" or self.holds_name():
                check(time.monotonic_ns() - attempt.start_ns < HANG_S * 1e9, "the lease does not expire")
        self.write("ESTALE")

    def use_lock(self):
        attempt, choice = self.attempt, self.random.choice
        if self.call(self.open, ALIAS, 0, results=("ok", "ENOENT")) != "ok":
            self.call(self.open, NAME, os.O_CREAT)
        lock, flags = choice((fcntl.flock, fcntl.lockf)), choice((0, 0, fcntl.LOCK_NB))
        result = self.call(lock, self.fd, fcntl.LOCK_EX | flags, results=("ok", "ESTALE", *["EAGAIN"] * bool(flags)))
        attempt.granted_ns = time.monotonic_ns()
        if result != "ok" or not self.holds_name():
            attempt.causes.append({"ok": MOVED, "ESTALE": ("unlink",), "EAGAIN": ANY}[result])
            return
        self.call(self.confirm)
        text = self.contents(NAME)
        if choice((True, False)):
            if self.write("ok", "ESTALE") == "ok":
                text += f"<{attempt.tag}>"
            else:
                attempt.causes.append(("unlink",))
        # A descriptor of a removed file holds only the name, and so cannot remove one of several names.
        may_link = os.fstat(self.fd).st_nlink > 0
        if may_link and choice((True, False, False)):
            self.call(os.link, NAME, ALIAS)
            self.call(os.unlink, ALIAS)
        self.call(self.lock_as_other_owner, NAME, results=("EAGAIN",))
        equal(self.contents(NAME), text, "contents of the locked file")
        self.call(self.confirm)
        attempt.ending = choice([end for end in (*LOCK_ENDINGS, "unlink") if may_link or end != "link and unlink"])
        self.end_lock(lock, text)

    def end_lock(self, lock, text):
        attempt = self.attempt
        if attempt.ending == "unlock":
            self.call(lock, self.fd, fcntl.LOCK_UN)
        elif attempt.ending == "unlink":
            self.call(os.unlink, NAME)
            self.write("ESTALE")
        elif attempt.ending in MOVED:
            if attempt.ending == "rename":
                result = self.call(os.rename, NAME, attempt.tag, results=("ok", "EBUSY"))
            else:
                self.call(os.link, NAME, attempt.tag)
                result = self.call(os.unlink, NAME, results=("ok", "EBUSY"))
            if result == "EBUSY":  # The name is locked through a descriptor of a removed file.
                attempt.causes.append(REMOVED)
                if attempt.ending == "link and unlink":  # The next holder expects NAME to be the only name.
                    self.call(os.unlink, attempt.tag)
                return
            self.call(self.lock_as_other_owner, attempt.tag, results=("EAGAIN",))
            self.call(os.fsync, self.fd)
            equal(self.contents(attempt.tag), text, "contents under the new name")

    def run(self):
        try:
            self.random.choice((self.use_lease, self.use_lock, self.use_lock))()
        except (Failed, OSError) as e:
            self.attempt.failure = str(e)
        if self.fd is not None:
            os.close(self.fd)
        self.attempt.end_ns = time.monotonic_ns()
        return self.attempt


def serve(pipe, uid):
    """Run each round that arrives, and send back its attempts."""
    while True:
        number, host, directory, observed_directory = pipe.recv()
        os.chdir(directory)
        observed = os.open(observed_directory, os.O_PATH)
        os.seteuid(uid)
        attempts = [Actor(observed, f"{host}.{uid}.{n}", rng((number, uid, n))).run() for n in range(ATTEMPTS)]
        os.seteuid(0)
        os.close(observed)
        os.chdir("/")
        pipe.send(attempts)


def find_faults(attempts):
    for attempt in attempts:
        if attempt.failure:
            yield f"{attempt.tag}: {attempt.failure}"
        endings = {other.ending for other in attempts
                   if other is not attempt and other.start_ns < attempt.end_ns and attempt.start_ns < other.end_ns}
        for cause in attempt.causes:
            if endings.isdisjoint(cause):
                yield f"{attempt.tag}: a result requires a concurrent attempt that ends with one of {cause}"
    holders = sorted((attempt for attempt in attempts if attempt.confirmed_ns), key=lambda a: a.granted_ns)
    for first, second in itertools.pairwise(holders):
        if second.granted_ns < first.confirmed_ns:
            yield f"{first.tag} and {second.tag} held the lock at the same time"


def run_round(number, mounts, observer, relay, pipes):
    random, directory = rng(number), f"round{number}"
    os.mkdir(observer.path(directory))
    for pipe, host in zip(pipes, itertools.cycle(HOSTS)):
        pipe.send((number, host, mounts[host].path(directory), observer.path(directory)))
    for _ in range(6):
        relay.stall(random.choice(HOSTS), random.choice(([True], [False], [True, False])), random.uniform(0, 0.02),
                    random.random() < 0.03)
    check(all(pipe.poll(HANG_S) for pipe in pipes), f"round {number}: a call does not return")
    attempts = [attempt for pipe in pipes for attempt in pipe.recv()]
    faults = [f"round {number}: {fault}" for fault in find_faults(attempts)]
    check(not faults, "\n".join((*faults, *sorted(line for attempt in attempts for line in attempt.log))))
    return attempts


def main(t):
    t.need_root()
    t.need_fuse()
    os.umask(0)
    pipes = []
    for uid in UIDS:  # Fork before the relay's thread exists.
        ours, theirs = multiprocessing.Pipe()
        multiprocessing.get_context("fork").Process(target=serve, args=(theirs, uid), daemon=True).start()
        pipes.append(ours)
    c, relay = start_behind_relay(t, (*HOSTS, "host-observer"))
    mounts = {host: c.mount(host, options=f"host={host},{PATIENT}") for host in HOSTS}
    observer = c.mount("observer", options=f"host=host-observer,{PATIENT},files,persist")
    c.wait_files()
    rounds = range(int(t.arguments[0]) if t.arguments else ROUNDS)
    endings = {attempt.ending for number in rounds for attempt in run_round(number, mounts, observer, relay, pipes)}
    equal(endings, set(ANY), "endings that have occurred")
    check_progress(c, [f"round{number}/{name}" for number in rounds[-5:] for name in (NAME, ALIAS)])


if __name__ == "__main__":
    run_case(main)

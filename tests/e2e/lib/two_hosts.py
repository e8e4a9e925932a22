"""Run independent checks on two mounts of one cluster, each check in a directory of its own."""
import contextlib
import errno
import fcntl
import os
import subprocess
import sys
import threading
import traceback
from concurrent.futures import Future

from cluster import Failed, check, equal, expect_errno, wait_for

LIMITS = "ttl=10m,session_ttl=10m,timeout=60s"


class Host:
    """One mount's view of a check's directory.  Descriptors and processes end with the check."""

    def __init__(self, mount, directory):
        self.mount = mount
        self.directory = directory
        self.fds = set()
        self.processes = []

    def lock_name(self, name):
        return f"{self.directory}/{name}"

    def path(self, name=""):
        return self.mount.path(self.lock_name(name))

    def open(self, name, flags=os.O_RDWR, dir_fd=None):
        fd = os.open(self.path(name) if dir_fd is None else name, flags, 0o644, dir_fd=dir_fd)
        self.fds.add(fd)
        return fd

    def close(self, fd):
        self.fds.remove(fd)
        os.close(fd)

    def flock(self, name, dir_fd=None):
        """Create the file if necessary and lock it without waiting.  Return the descriptor."""
        fd = self.open(name, os.O_CREAT | os.O_RDWR, dir_fd)
        try_lock(fd)
        return fd

    def create(self, name, contents=b""):
        """Create a name with O_EXCL and close it."""
        with open(self.path(name), "xb") as f:
            f.write(contents)

    def write(self, name, contents):
        with open(self.path(name), "wb") as f:
            f.write(contents)

    def read(self, name):
        with open(self.path(name), "rb") as f:
            return f.read()

    def mkdir(self, name):
        """Create an ordinary directory.  With -o files it is a lease until its mode is set."""
        os.mkdir(self.path(name))
        os.chmod(self.path(name), 0o755)

    def rename(self, old, new):
        os.rename(self.path(old), self.path(new))

    def link(self, old, new):
        os.link(self.path(old), self.path(new))

    def unlink(self, name):
        os.unlink(self.path(name))

    def names(self, name=""):
        return sorted(os.listdir(self.path(name)))

    def report(self, name):
        """Return the fields of the lock's report; empty if the lock is free."""
        return self.mount.read(".holdfast/locks/" + self.lock_name(name)) or {}

    def token(self, name):
        return int(os.getxattr(self.path(name), "user.holdfast.token"))

    def has_token(self, name):
        try:
            self.token(name)
        except OSError as e:
            if e.errno != errno.ENODATA:
                raise
            return False
        return True

    def wait_free(self, name):
        wait_for(f"{name} to be unlocked", 60, lambda: "token" not in self.report(name))

    def queue(self, name, fd, operation=fcntl.LOCK_EX, position=1):
        """Call flock in a thread.  Return its future once the request is in the cluster's queue."""
        future = Future()

        def wait():
            try:
                future.set_result(fcntl.flock(fd, operation))
            except OSError as e:
                future.set_exception(e)

        threading.Thread(target=wait, daemon=True).start()
        wait_for(f"a waiter for {name}", 60, lambda: future.done() or self.report(name).get("waiters") == str(position))
        check(not future.done(), f"flock of {name} did not wait")
        return future

    def start(self, code):
        """Run Python code in this directory, in a new session.  The process then lives until its stdin is closed."""
        script = f"import fcntl, os, sys\n{code}\nprint('ready', flush=True)\nsys.stdin.read()"
        process = subprocess.Popen([sys.executable, "-c", script], cwd=self.path(), stdin=subprocess.PIPE,
                                   stdout=subprocess.PIPE, text=True, start_new_session=True)
        self.processes.append(process)
        equal(process.stdout.readline(), "ready\n", f"the output of {code!r}")
        return process

    def run(self, code):
        """Like start(), but the process exits at once, and no other process inherits its leases."""
        finish(self.start(code))

    def acquire_by_name(self, name):
        """Take an API lease, as HTTP clients and `holdfast run --at-least` do.  Return its token."""
        return int(self.mount.cluster.cli("acquire", self.lock_name(name), "--ttl", "10m").stdout)

    def release_by_name(self, name, token):
        self.mount.cluster.cli("release", self.lock_name(name), "--token", token)

    def clean_up(self):
        for process in self.processes:
            process.kill()
            process.wait(60)
        for fd in self.fds:
            with contextlib.suppress(OSError):  # The file may have been removed.
                os.close(fd)


def finish(process):
    process.stdin.close()
    equal(process.wait(60), 0, "exit status of the helper")


def try_lock(fd, lock=fcntl.flock):
    lock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)


def expect_locked(fd, what, lock=fcntl.flock):
    expect_errno(errno.EAGAIN, lambda: try_lock(fd, lock), what)


def wait_level(cluster, level):
    wait_for(f"level {level}", 60, lambda: cluster.cli_json("status")["level"] >= level, 0.1)


def mount_pair(cluster, option=""):
    """Mount the cluster on two hosts, with one additional option."""
    names = [f"{option or 'default'}-{side}" for side in "ab"]
    return [cluster.mount(name, options=",".join(filter(None, (LIMITS, f"host={name}", option)))) for name in names]


def run_checks(*groups):
    """Run each group, a pair of mounts and a list of functions of two hosts.  Report all failures together."""
    failures = []
    for mounts, functions in groups:
        for function in functions:
            directory = f"{function.__name__}-{mounts[0].name}"
            hosts = [Host(mount, directory) for mount in mounts]
            try:
                os.mkdir(mounts[0].path(directory))
                os.chmod(mounts[0].path(directory), 0o755)
                function(*hosts)
            except (Failed, OSError) as e:
                frames = traceback.extract_tb(e.__traceback__)
                lines = [frame.lineno for frame in frames if frame.name == function.__name__]
                failures.append(f"{directory}, line {lines[0] if lines else '?'}: {e!s} ({type(e).__name__})")
            finally:
                for host in hosts:
                    host.clean_up()
    check(not failures, "\n".join(["", *failures]))


def start_cluster(t):
    """Start one node and wait until it supports file identity."""
    t.need_root()
    t.need_fuse()
    cluster = t.cluster(1).start()
    wait_level(cluster, 4)
    return cluster

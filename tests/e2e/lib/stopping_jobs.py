"""Scripted jobs, and the events that make a mount stop them.

A starved daemon is simulated: it is paused while /proc shows it as runnable.
"""
import contextlib
import fcntl
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

import job_script
from cluster import wait_for


def status_of(pid):
    """Return the fields of /proc/PID/status, or none if the process is gone."""
    try:
        return dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    except (FileNotFoundError, ProcessLookupError):
        return {}


def is_pending(status, number):
    return bool((int(status["ShdPnd"], 16) | int(status["SigPnd"], 16)) >> number - 1 & 1)


def is_working(pid):
    """Return false if the process runs no more of its code: each thread is exiting, or has SIGKILL pending."""
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        for thread in os.listdir(f"/proc/{pid}/task"):
            status = status_of(f"{pid}/task/{thread}")
            if "VmSize" in status and not is_pending(status, signal.SIGKILL):
                return True
    return False


class Job(contextlib.ExitStack):
    """Runs code with job_script.py in a new session, on the gated mount of a races.Race.

    The job has a directory of its own, or that of the job `alongside`."""

    def __init__(self, race, code, alongside=None):
        super().__init__()
        assert "HOLDFAST_TEST_HIDDEN" in os.environ, "lost= needs a PID namespace; use tests/cases"
        self.race = race
        self.host, self.other = (alongside.host, alongside.other) if alongside else race.hosts()
        self.log = Path(self.enter_context(tempfile.NamedTemporaryFile()).name)
        self.root = subprocess.Popen([sys.executable, "-IS", job_script.__file__, self.host.path(), self.log, code],
                                     start_new_session=True)
        self.callback(self.root.wait)
        self.callback(self.kill)

    def pids(self):
        return {name: int(pid) for name, pid in map(str.split, self.log.read_text().splitlines())}

    def pid(self, name):
        """Wait until a process has reported this name, and return its ID."""
        return wait_for(f"the process '{name}'", 60, lambda: self.pids().get(name))

    def proceed(self):
        """Resume the process that has called await_signal("idle", signal.SIGUSR1)."""
        os.kill(self.pid("idle"), signal.SIGUSR1)

    def kill(self):
        for pid in -self.root.pid, *self.pids().values():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def is_signaled(self, name):
        """Return whether a process has SIGTERM pending, or has been killed."""
        status = status_of(self.pid(name))
        return not is_working(self.pid(name)) or is_pending(status, signal.SIGTERM)

    def wait_signaled(self, name):
        wait_for(f"a signal for '{name}'", 60, lambda: self.is_signaled(name))

    def wait_exited(self, name):
        wait_for(f"'{name}' to exit", 60, lambda: not is_working(self.pid(name)))

    def n_losses(self, lock):
        """Return how often the mount has logged the loss of a lock."""
        return self.host.mount.process.text().count(f'lost" path="{self.host.lock_name(lock)}"')

    def wait_lost(self, lock):
        wait_for(f"the loss of '{lock}' in the log", 60, lambda: self.n_losses(lock))

    def token(self, lock):
        """Return the lock's token in the cluster, or None if the lock is free."""
        with self.race.client() as client:
            return next(iter(client.tokens(self.host.lock_name(lock))), None)

    def command(self, op, lock):
        """Send a command with the lock's token from another client."""
        with self.race.client() as client:
            client.open_session()
            result = client.command(op, [self.host.lock_name(lock)], f8=self.token(lock))
        assert result["code"] == "ok", result

    def queue_next_holder(self, lock):
        """Wait for a lock on the other mount.  The thread's result names the processes that run at the grant."""
        def take():
            fcntl.flock(self.other.open(lock, os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)
            return [name for name, pid in self.pids().items() if is_working(pid)]
        return self.race.queue(take)


@contextlib.contextmanager
def started(race, scripts, *names):
    """Yield a Job for each entry of the dictionary `scripts`, when each has reported these names."""
    with contextlib.ExitStack() as stack:
        jobs = {label: stack.enter_context(Job(race, code)) for label, code in scripts.items()}
        for job in jobs.values():
            for name in names:
                job.pid(name)
        try:
            yield jobs
        except Exception:
            print({job.host.directory: (label, job.pids()) for label, job in jobs.items()})
            print(race.mounts[0].process.text()[-4000:])
            raise


def break_lock(job, lock):
    job.command("break", lock)


def release_by_token(job, lock):
    job.command("release", lock)


def expire(job, lock):
    """Make a lease expire soon.  A process in another session renews it, because a renewer can become the holder."""
    subprocess.run(["sh", "-c", f'echo renew 300ms {job.token(lock)} >"$0"', job.host.path(lock)],
                   start_new_session=True, check=False)


def next_daemon(mount, action):
    """Call action(), and wait until another daemon serves the mount."""
    before = mount.daemon()
    action()
    wait_for("the next daemon", 60, lambda: not is_working(before) and mount.daemon() not in (before, None))
    os.statvfs(mount.dir)


@contextlib.contextmanager
def seemingly_runnable(pid):
    """Make /proc show a daemon as runnable, so that its supervisor does not replace it."""
    path = f"/proc/{pid}/task/{pid}/stat"
    with tempfile.NamedTemporaryFile("w") as stat:
        name, _, fields = Path(path).read_text().rpartition(") ")
        stat.write(f"{name}) R{fields[1:]}")
        stat.flush()
        subprocess.run(["mount", "--bind", stat.name, path], check=True)
        try:
            yield
        finally:
            subprocess.run(["umount", "--lazy", "--quiet", path], check=False)  # The process may be gone.


def crash(mount):
    next_daemon(mount, mount.kill_daemon)


def upgrade(mount):
    next_daemon(mount, lambda: mount.process.signal(signal.SIGUSR2))


@contextlib.contextmanager
def systemd(script):
    """Make new mounts believe that systemd runs, and that this script is systemctl."""
    path = os.environ["PATH"]
    assert "HOLDFAST_TEST_HIDDEN" in os.environ, "this test changes /run; use tests/cases"
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "systemctl").write_text(f"#!/bin/sh\n{script}\n")
        Path(directory, "systemctl").chmod(0o755)
        os.makedirs("/run/systemd/system")
        os.environ["PATH"] = f"{directory}:{path}"
        try:
            yield
        finally:
            os.environ["PATH"] = path
            shutil.rmtree("/run/systemd")

"""Run one example of example_table.py in its own directory, and observe its lock from another host."""
import contextlib
import errno
import os
import re
import select
import shutil
import signal
import subprocess
from pathlib import Path

from cluster import check, equal, wait_for
from example_table import DRIVERS, ITEMS, SERVICE

LIMIT_S = 120


class Trial:
    def __init__(self, cluster, example, column):
        self.cluster, self.example = cluster, example
        self.name = f"{example.name}-{column}"
        self.lock = f"{self.name}/{example.lock}"
        self.observer = cluster.mounts["observer"]
        self.directory = Path(cluster.test.directory, self.name)
        self.process = self.control = None
        self.directory.mkdir()
        os.mkdir(self.observer.path(self.name))
        os.chmod(self.observer.path(self.name), 0o777)
        # Writing an executable here could fail its start with ETXTBSY, because other threads fork.
        self.link("work", "../work")

    @staticmethod
    def set_up(t):
        os.chmod(t.directory, 0o755)
        shutil.copy(DRIVERS / "work", t.directory)
        shutil.copy(t.program("holdfast"), t.directory)  # Other users may be unable to enter the checkout.

    def link(self, name, target):
        (self.directory / name).unlink(missing_ok=True)
        (self.directory / name).symlink_to(target)

    def start(self, command=None, variant="", wait="10m", user=None, unmounted=None, pauses=True):
        """Start the example on a variant of its mount.  If `pauses` is true, its work waits for finish()."""
        self.stop()
        self.link("mount", unmounted or self.cluster.mounts[self.example.mount + variant].dir)
        self.link("locks", unmounted or f"mount/{self.name}")
        self.link("wait", f"locks/.wait={wait}")
        self.set_pausing(pauses)
        t, gateway = self.cluster.test, self.cluster.gateway
        closed = unmounted and f"127.0.0.1:{t.free_port('127.0.0.1')}"
        env = dict(os.environ, PATH=f"{t.directory}:{os.environ['PATH']}", LOCK=self.lock,
                   WAIT_S="600" if wait == "10m" and not closed and variant != "-outage" else "1",
                   NODES=closed or self.cluster.addresses(),
                   HOLDFAST_URL="http://" + (closed or f"{gateway.host}:{gateway.port}"))
        with open(self.directory / "output", "a") as output:
            output.truncate(0)
            os.fchmod(output.fileno(), 0o666)
            # A test that runs in the background would pass on an ignored SIGINT.
            self.process = subprocess.Popen(["env", "--default-signal=INT", *(command or self.example.command)],
                                            env=env, cwd=self.directory, user=user, group=user, start_new_session=True,
                                            stdin=subprocess.PIPE, stdout=output, stderr=output, bufsize=0)
        if self.example.kind == ITEMS:
            self.send_line()

    def stop(self):
        if self.control:
            self.control.close()
        if self.process:
            if self.process.poll() is None:
                os.killpg(self.process.pid, signal.SIGKILL)
            self.process.stdin.close()
            self.process.wait(LIMIT_S)

    def set_pausing(self, pauses):
        control = self.directory / "control"
        control.unlink(missing_ok=True)
        (os.mkfifo if pauses else Path.touch)(control)

    def send_line(self):
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.write(b"\n")

    def output(self):
        return (self.directory / "output").read_text()

    def lines(self, words):
        """Return the rest of each line of output that starts with one of the words."""
        return re.findall(rf"^(?:{words})\b ?(.*)\n", self.output(), re.M)

    def wait_line(self, word):
        wait_for(f"the line '{word}'", LIMIT_S, lambda: self.lines(word))

    def starts(self):
        return len(self.lines("begin|processed"))

    def has_returned(self):
        return self.process.poll() is not None or bool(self.lines("idle"))

    def open_control(self):
        try:
            return open(os.open(self.directory / "control", os.O_WRONLY | os.O_NONBLOCK), "wb", buffering=0)
        except OSError as error:
            if error.errno != errno.ENXIO:
                raise
            return None

    def wait_working(self):
        wait_for("the work to start", LIMIT_S, lambda: self.starts() or self.has_returned())
        check(self.starts(), "the work did not start")
        if self.example.kind == ITEMS:
            self.control = self.process.stdin
        else:
            self.control = wait_for("the work to open its FIFO", LIMIT_S, self.open_control)
            self.set_pausing(False)
        check(self.is_held(), "the work runs without the lock")

    def is_working(self):
        poller = select.poll()
        poller.register(self.control, select.POLLERR)
        return not poller.poll(0)

    def finish(self, order=b""):
        with contextlib.suppress(BrokenPipeError):
            self.control.write(order)
        self.control.close()

    def succeeds(self):
        """Wait for the example to return, and return whether it reports success."""
        wait_for("the example to return", LIMIT_S, self.has_returned)
        if self.example.kind != SERVICE:
            return self.process.wait(LIMIT_S) == 0
        equal(self.process.poll(), None, "the exit status of the service")
        return not self.lines("error")

    def check_refused(self):
        wait_for("the example to fail", LIMIT_S, lambda: self.starts() or self.has_returned())
        equal(self.starts(), 0, "starts of the work without the lock")
        check(not self.succeeds(), "the example reports success without the lock")

    @contextlib.contextmanager
    def busy(self):
        # A descriptor of this process would be copied by the forks of its other threads.
        argv = ["flock", self.observer.path(self.lock), "sh", "-c", "echo; exec cat"]
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            check(holder.stdout.readline(), "the other host did not get the lock")
            yield

    def report(self):
        return self.observer.read(f".holdfast/locks/{self.lock}") or {}

    def is_held(self):
        return "token" in self.report()

    def wait_queued(self, waiters=1):
        wait_for("the example to wait", LIMIT_S,
                 lambda: self.starts() or self.has_returned() or self.report()["waiters"] == str(waiters), 0.1)
        equal((self.starts(), self.has_returned()), (0, False), "starts and return while the lock is busy")

    def wait_free(self, event=None):
        path = self.observer.path(self.lock)
        if event in self.example.expires or (event and self.example.lingers):
            report = self.report()
            check("token" in report, "the lease ended before its TTL")
            if not self.example.uses_files:
                self.cluster.cli("break", "--now", self.lock, "--token", report["token"])
            else:
                # The mount must not renew the shortened lease, which may expire before the response arrives.
                with contextlib.suppress(TimeoutError):
                    (self.directory / "locks" / self.example.lock).write_text(f"renew 500ms {report['token']}\n")
        if self.example.lock == ".holdfast":  # A tree lock's file always exists.
            wait_for("the lock to end", LIMIT_S, lambda: not self.is_held(), 0.1)
        else:
            wait_for("the lock and its file to disappear", LIMIT_S, lambda: not os.path.lexists(path), 0.1)

"""A daemon that is short of descriptors or cannot read /proc keeps the locks that it has granted.

It refuses locks that it could not keep, and never mistakes a failed system call for the exit of a holder."""
import contextlib
import errno
import fcntl
import os
import resource
import signal
import subprocess
import tempfile

from cluster import wait_for as wait_until
from daemon_crash import kill
from mountlib import (BUILD, NOBODY, Helper, Mount, Node, check_kept, fails, in_child, is_running,
                      need_status_of_reaped_processes, read_files, say, show, take)

# seconds: 20
OPTIONS = None
LIMIT = 256


class FaultyMount(Mount):
    """A mount with a low descriptor limit, in whose daemon failproc.c injects errors."""

    def argv(self):
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        return ["prlimit", f"--nofile={LIMIT}", "env", f"LD_PRELOAD={BUILD}/tests/e2e/failproc.so",
                f"FAILPROC={self.base}/failproc", f"ASAN_OPTIONS={asan}", *super().argv()]

    @contextlib.contextmanager
    def failing(self, error, what="all"):
        os.symlink(f"{error} {what}", self.base + "/failproc")
        try:
            yield
        finally:
            os.unlink(self.base + "/failproc")

    @contextlib.contextmanager
    def without_free_descriptors(self):
        pid = self.daemon()
        used = {int(fd) for fd in os.listdir(f"/proc/{pid}/fd")}
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (min(set(range(LIMIT)) - used), LIMIT))
        yield
        resource.prlimit(pid, resource.RLIMIT_NOFILE, (LIMIT, LIMIT))

    def pidfds(self):
        """Return the pid behind each pidfd of the daemon; -1 for a process that has been reaped."""
        return [int(text.split("\nPid:")[1].split()[0])
                for text in read_files(f"/proc/{self.daemon()}/fdinfo/*").values() if "\nPid:" in text]


@contextlib.contextmanager
def holders():
    """Yield a function that starts a process which takes a lease.  That returns None if the lease is refused."""
    started = []

    def start(path, uid=0):
        process = subprocess.Popen(["bash", "-c", 'set -C; : > "$0" && echo && exec sleep 600', path], user=uid,
                                   stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, start_new_session=True)
        started.append(process)
        with process.stdout:
            return process if process.stdout.readline() else None

    try:
        yield start
    finally:
        for process in started:
            process.kill()
            process.wait()


@contextlib.contextmanager
def node_address():
    with tempfile.TemporaryDirectory(prefix="holdfast-fs-") as base, contextlib.closing(Node(base)) as node:
        node.wait_ready()
        yield node.address


def wait_released(path):
    wait_until(lambda: not os.path.lexists(path))


def test_exited_helpers_use_no_descriptors():
    with FaultyMount("files") as m, Helper(session=True) as script:
        script.ok(f"for i in $(seq {2 * LIMIT}); do mktemp {m.dir}/tmp.XXXXXX || exit; done > /dev/null")
        assert len(os.listdir(m.dir)) >= 2 * LIMIT
        wait_until(lambda: -1 not in m.pidfds())


def test_exited_ancestors_use_no_descriptors():
    with FaultyMount("autorenew") as m, Helper(session=True) as script:
        path = m.path("job")
        pid = int(script.ok(f"""sh -c '(set -C; : > {path}; exec sleep 600) >&- 2>&- & echo $!
                                       until [ -e {path} ]; do sleep 0.01; done'""".replace("\n", ";")))
        try:
            wait_until(lambda: -1 not in m.pidfds())
            assert pid in m.pidfds()
        finally:
            os.kill(pid, signal.SIGKILL)
        need_status_of_reaped_processes()
        wait_released(path)


def test_one_user_cannot_use_up_the_descriptors():
    with FaultyMount("autorenew,allow_other") as m, holders() as start:
        os.chmod(m.dir, 0o1777)
        granted = [p for p in (start(m.path(f"greedy{i}"), NOBODY) for i in range(LIMIT // 2)) if p is not None]
        assert LIMIT // 6 < len(granted) <= LIMIT * 2 // 9, len(granted)
        assert f"uid={NOBODY} " in m.process.text() and "share" in m.process.text()

        def is_refused():
            with fails("ENOSPC"):
                take(m.path("refused"))

        in_child(is_refused, uid=NOBODY)
        assert not os.path.lexists(m.path("refused"))
        others = [start(m.path(f"other{uid}"), uid) for uid in range(1000, 1010)]
        assert None not in others
        kill(m)
        for name in ("greedy0", f"greedy{len(granted) - 1}", "other1009"):
            check_kept(m.path(name))
        for i, process in enumerate(granted):
            process.kill()
            wait_released(m.path(f"greedy{i}"))
        assert start(m.path("again"), NOBODY) is not None


def test_lease_that_cannot_be_kept_is_refused():
    with FaultyMount("autorenew") as m, holders() as start:
        path = m.path("job")
        # The last fault hides only the holder's parent, which would inherit the lease.
        for error, what in ((errno.EMFILE, "pidfd"), (errno.ENOMEM, "pidfd"), (errno.ENOMEM, "/proc/"),
                            (errno.ENFILE, "all"), (errno.EIO, "/proc/"), (errno.EACCES, "/proc/"),
                            (errno.ENOMEM, f"/proc/{os.getpid()}/status")):
            kill(m)  # Empties the cache of processes.
            with m.failing(error, what):
                assert start(path) is None, (error, what)
            assert not os.path.lexists(path)
        assert "lease refused" in m.process.text()
        assert start(path) is not None


def test_restart_keeps_leases_of_holders_that_cannot_be_inspected():
    with FaultyMount("autorenew") as m, holders() as start:
        path = m.path("job")
        for error, what in ((errno.EMFILE, "pidfd"), (errno.ENOMEM, "all")):
            holder = start(path)
            with m.failing(error, what):
                kill(m)
                check_kept(path)
                holder.kill()
                holder.wait()
                wait_released(path)


def test_script_inherits_after_a_failed_restore():
    with FaultyMount("autorenew") as m, Helper(session=True) as script:
        path = m.path("job")
        script.ok(f"(set -C; : > {path}; until [ -e {m.base}/exit ]; do sleep 0.01; done) &")
        wait_until(lambda: os.path.lexists(path))
        with m.failing(errno.ENOMEM):
            kill(m)
            token = show(path)["token"]
            script.ok(f"touch {m.base}/exit; wait")
            check_kept(path)
        wait_until(lambda: script.process.pid in m.pidfds())  # The daemon opens a pidfd as soon as it can.
        assert show(path)["token"] == token
        script.process.kill()
        wait_released(path)


def test_failed_check_does_not_pass_authority_to_the_parent():
    with FaultyMount() as m, holders() as start:
        path = m.path("job")
        holder = start(path)
        kill(m)
        with m.failing(errno.ENOMEM, f"/proc/{holder.pid}/"), fails("EPERM"):
            os.unlink(path)


def test_lost_signal_without_free_descriptors():
    """The node is a separate process, because an embedded store stops when it cannot open a file."""
    with node_address() as address, FaultyMount("lost=TERM", address) as m, holders() as start:
        path = m.path("job")
        holder = start(path)
        kill(m)  # Empties the cache of processes.
        token = show(path)["token"]
        with m.without_free_descriptors():
            say(path, "release " + token)
            assert holder.wait(60) == -signal.SIGTERM


def test_lost_signal_is_retried():
    with FaultyMount("lost=TERM") as m, holders() as start:
        path = m.path("job")
        holder = start(path)
        with m.failing(errno.ENOMEM):
            say(path, "release " + show(path)["token"])
            wait_until(lambda: "cannot signal" in m.process.text())
            assert is_running(holder.pid)
        assert holder.wait(60) == -signal.SIGTERM


def test_lock_whose_loss_could_not_be_signaled_is_refused():
    with FaultyMount("lost=TERM") as m, open(m.path("job"), "a", encoding="utf-8") as f:
        with m.failing(errno.ENOMEM):
            for call in (fcntl.flock, fcntl.lockf):
                with fails("EAGAIN"):
                    call(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
                with fails("ENOLCK"):
                    call(f, fcntl.LOCK_EX)
        fcntl.flock(f, fcntl.LOCK_EX)
        with m.failing(errno.ENOMEM):
            fcntl.flock(f, fcntl.LOCK_UN)

"""Large tasks stay within the mount's limits on a turn, on queries in flight and on a saved record."""
import contextlib
import errno
import fcntl
import os
import select
import threading
import time
from pathlib import Path

from blocking_calls import Call
from cluster import expect_errno, wait_for
from daemon_crash import kill
from file_readers import number_in, opened
from fs_control import control
from gate import COMMAND, gated
from lock_files import CREATE
from race_steps import Shell, hosts_with_files
from races import WINDOW_S, outcome, racing
from wire import OP, field, one

# seconds: 8
OPTIONS = None
QUERIES_MAX = 32


@contextlib.contextmanager
def idle_threads(count):
    done = threading.Event()
    threads = [threading.Thread(target=done.wait) for _ in range(count)]
    try:
        for thread in threads:
            thread.start()
        yield
    finally:
        done.set()


def test_blocked_change_fails_although_it_resumes_before_the_search_reaches_its_thread():
    with racing("files,dircache=60s") as race:
        a, b = hosts_with_files(race)
        with Shell(a) as other:
            a.flock("lock")
            directory = a.open("", os.O_RDONLY)
            race.gate.hold(COMMAND)
            other.send(": > unrelated")
            wait_for(race.gate.held_requests)
            rename = Call(lambda: os.rename("new", "data", src_dir_fd=directory, dst_dir_fd=directory))
            wait_for(lambda: ") D " in Path(f"/proc/self/task/{rename.native_id}/stat").read_text("utf-8"))
            with idle_threads(2000):  # The search begins with the newest thread.
                race.break_lock(a, "lock")
                race.gate.deliver()
                assert outcome(rename) != "ok" and b.read("data") == b"start"


def test_unlink_releases_many_locks_in_batches_and_continues_after_a_crash():
    n_locks = 600
    with gated("dircache=60s") as (m, other, gate), contextlib.ExitStack() as stack:
        os.mkdir(m.path("d"))  # The kernel locks this directory during the unlink.
        for _ in range(n_locks):
            fcntl.flock(stack.enter_context(opened(m.path("d/shared"), CREATE)), fcntl.LOCK_SH)
        gate.pause_queries("")  # Between two batches, the mount sends a query without a path.
        unlink = Call(os.unlink, m.path("d/shared"))
        wait_for(lambda: len(gate.paused) > 0 or not unlink.is_alive())
        assert 0 < number_in(control(m, "status"), "flock") < n_locks
        kill(m)
        gate.resume()
        assert outcome(unlink) == "ok"
        assert number_in(control(m, "status"), "flock") == 0
        fcntl.flock(stack.enter_context(opened(other.path("d/shared"), CREATE)), fcntl.LOCK_EX | fcntl.LOCK_NB)


def test_pollers_have_a_limited_number_of_queries_in_flight():
    with gated() as (m, _, gate), select.epoll() as poller, contextlib.ExitStack() as stack:
        holder = stack.enter_context(opened(m.path("polled"), CREATE))
        os.write(holder, b"text")
        fds = [stack.enter_context(opened(m.path("polled"), os.O_WRONLY)) for _ in range(3 * QUERIES_MAX)]
        gate.pause_queries("polled")
        for fd in fds:
            poller.register(fd, select.EPOLLIN)
        wait_for(lambda: len(gate.paused) >= QUERIES_MAX)
        number_in(control(m, "status"), "holds")  # Its query follows those of the pollers.
        assert len(gate.paused) == QUERIES_MAX
        gate.resume()
        fcntl.flock(holder, fcntl.LOCK_EX)
        wait_for(lambda: len(poller.poll(0)) == len(fds))


def test_waiters_have_a_limited_number_of_deadlock_checks_in_flight():
    with gated() as (m, other, gate), contextlib.ExitStack() as stack:
        os.mkdir(m.path("d"))  # A lock in the root needs no check.
        fds = [stack.enter_context(opened(m.path("d/wanted"), CREATE)) for _ in range(3 * QUERIES_MAX)]
        with opened(other.path("d/wanted"), CREATE) as holder:
            fcntl.flock(holder, fcntl.LOCK_EX)
            gate.pause_queries("d/wanted")
            waiters = [Call(fcntl.flock, fd, fcntl.LOCK_SH) for fd in fds]
            wait_for(lambda: number_in(control(m, "status"), "waiters") == len(fds))
            wait_for(lambda: len(gate.paused) >= QUERIES_MAX)
            time.sleep(WINDOW_S)
            n_checks = len(gate.paused)
            gate.resume()
        assert [outcome(waiter) for waiter in waiters] == ["ok"] * len(fds)
        assert n_checks == QUERIES_MAX, n_checks


def test_locks_survive_a_crash_while_the_list_of_sessions_exceeds_a_record():
    n_sessions, batch = 12000, 500
    session_open = field(1, OP["session-open"]) + field(13, 3600000) + field(19, "h" * 64)
    with racing() as race, race.client() as client:
        m = race.mounts[1]
        for _ in range(n_sessions // batch):
            for _ in range(batch):
                client.send_request(COMMAND, session_open)
            while one(client.receive(), 1) != client.id:
                pass
        with opened(m.path("held"), CREATE) as holder, opened(control(m, "sessions")) as reader:
            fcntl.flock(holder, fcntl.LOCK_EX)
            assert len(os.read(reader, 8 << 20)) > 2 << 20
            kill(m)
            os.fsync(holder)
            expect_errno(errno.ESTALE, lambda: os.pread(reader, 4096, 1 << 20), "continuing the old list")
            assert os.pread(reader, 8 << 20, 0).count(b"\n") > n_sessions

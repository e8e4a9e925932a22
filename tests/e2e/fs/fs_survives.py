"""What a program has open when the mount's daemon is killed goes on with the next one: each is killed at the worst
moment that a test can choose."""
import concurrent.futures
import contextlib
import os
import select
import signal
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from fs_control import Events, control  # noqa: E402
from inotify import DELETE_SELF, Inotify  # noqa: E402
from mountlib import Mount, Node, acquire, expire_soon, fails, is_running, say, take, wait_until  # noqa: E402
from mountlib import daemon_pid as daemon  # noqa: E402

OPTIONS = None


@contextlib.contextmanager
def mounted(options=""):
    """A mount whose daemon may be killed, with a node of its own."""
    with tempfile.TemporaryDirectory(prefix="holdfast-fs-") as base:
        node = Node(base)
        try:
            node.wait_ready()
            with Mount(options, node.address, base=base) as m:
                yield m
        finally:
            node.close()


def kill(m, by=signal.SIGKILL):
    """End what serves the mount, without a warning."""
    pids = []
    wait_until(lambda: pids.append(daemon(m)) or pids[-1] is not None)
    os.kill(pids[-1], by)
    wait_until(lambda: not is_running(pids[-1]))  # Otherwise the next call could signal the same process.


def test_open_files():
    with mounted() as m:
        os.mkdir(m.path("d"))
        fd = os.open(m.path("d", "free"), os.O_CREAT | os.O_RDWR, 0o640)
        before = os.fstat(fd)
        for _ in range(3):
            kill(m)
            assert os.fstat(fd) == before
            os.fsync(fd)
        os.write(fd, b"text")
        kill(m)
        assert os.pread(fd, 100, 0) == b"text"
        with open(m.path("d", "free"), encoding="utf-8") as f:
            assert f.read() == "text"
        os.close(fd)


def test_a_text_is_of_one_moment():
    with mounted() as m:
        fd = acquire(m.path("l"))
        for path in (m.path("l"), control(m, "status"), control(m, "locks/l")):
            reader = os.open(path, os.O_RDONLY)
            whole = os.pread(reader, 100000, 0)
            assert len(whole) > 50, whole
            kill(m)
            os.write(fd, b"a note that makes it longer")
            assert os.pread(reader, 100000, 20) == whole[20:]
            os.close(reader)
        os.close(fd)


def test_a_directory_is_read_on():
    """Each name once, though others come and go behind the reader, and its page is read by several daemons."""
    with mounted() as m:
        os.mkdir(m.path("d"))
        names = ["%03d" % i + "x" * 200 for i in range(400)]
        for name in names:
            os.mkdir(m.path("d", name))
        with os.scandir(m.path("d")) as entries:
            found = [next(entries).name for _ in range(5)]
            kill(m)
            os.rmdir(m.path("d", found[0]))
            os.rmdir(m.path("d", found[1]))
            for name, entry in enumerate(entries):
                found.append(entry.name)
                if name % 150 == 100:
                    kill(m)
        assert sorted(found) == names, len(found)
        wanted = sorted(set(names) - set(found[:2]))
        assert sorted(os.listdir(control(m, "locks/d"))) == wanted


def test_who_waits_in_poll_is_woken():
    with mounted() as m, concurrent.futures.ThreadPoolExecutor() as pool, select.epoll() as epoll:
        fds = [os.open(m.path(name), os.O_CREAT | os.O_RDWR) for name in ("polled", "epolled")]
        waits = select.poll()
        waits.register(fds[0], select.POLLIN)
        assert waits.poll(0) == []
        epoll.register(fds[1], select.EPOLLIN)
        assert epoll.poll(0) == []
        polled = pool.submit(waits.poll, 60000)
        epolled = pool.submit(epoll.poll, 60)
        kill(m)
        take(m.path("polled"))
        take(m.path("epolled"))
        assert polled.result() == [(fds[0], select.POLLIN)]
        assert epolled.result() == [(fds[1], select.EPOLLIN)]
        kill(m)  # It is so until it is read.
        assert waits.poll(0) == [(fds[0], select.POLLIN)]
        for fd in fds:
            os.close(fd)


def test_watched_files():
    """Nobody makes a system call when a lock runs out: the next daemon tells of it."""
    with mounted() as m, Inotify() as n:
        take(m.path("watched"))
        n.watch(m.path("watched"), DELETE_SELF)
        say(m.path("watched"), "renew 3s")
        kill(m)
        n.wait(DELETE_SELF)


def test_events_are_read_on():
    with mounted() as m, Events(m) as e:
        take(m.path("a"))
        e.wait("granted", path="a")
        take(m.path("b"))
        kill(m)
        e.wait("granted", path="b")
        with select.epoll() as epoll:
            epoll.register(e.fd, select.EPOLLIN)
            while epoll.poll(0):
                e.more()
            kill(m)
            take(m.path("c"))
            assert epoll.poll(60) == [(e.fd, select.EPOLLIN)]
        e.wait("granted", path="c")
        with Events(m, whole=True) as again:
            told = [(line["event"], line.get("path")) for line in again.more()]
        assert b"gap" not in [event for event, _ in told], told
        assert [path for event, path in told if event == b"granted"] == [b"a", b"b", b"c"], told


def test_a_loss_between_two_daemons_is_told():
    with mounted() as m, Events(m) as e:
        fd = acquire(m.path("short"))
        expire_soon(fd)
        m.daemon.signal(signal.SIGSTOP)  # Who would start the next one.
        kill(m)
        time.sleep(0.5)
        m.daemon.signal(signal.SIGCONT)
        with fails("ESTALE"):
            os.fsync(fd)
        e.wait("lost", path="short", kind="lease")
        os.close(fd)

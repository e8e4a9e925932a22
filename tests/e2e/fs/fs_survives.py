"""Open files keep working when the mount's daemon is killed.  Each test kills it at the worst moment that it can."""
import concurrent.futures
import os
import select
import time

from daemon_crash import kill, mounted
from fs_control import Events, control
from inotify import DELETE_SELF, Inotify
from mountlib import acquire, expire_soon, fails, say, take

OPTIONS = None


def test_open_files_survive_a_crash():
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


def test_read_stays_consistent_across_a_crash():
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


def test_readdir_resumes_after_a_crash():
    """Each name is listed once, although entries change during the listing and several daemons serve it."""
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


def test_poll_wakes_after_a_crash():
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
        kill(m)  # The descriptor stays ready until it is read.
        assert waits.poll(0) == [(fds[0], select.POLLIN)]
        for fd in fds:
            os.close(fd)


def test_watcher_sees_an_expiry_after_a_crash():
    """The next daemon reports a lock's expiry to watchers, although no system call triggers it."""
    with mounted() as m, Inotify() as n:
        take(m.path("watched"))
        n.watch(m.path("watched"), DELETE_SELF)
        say(m.path("watched"), "renew 3s")
        kill(m)
        n.wait(DELETE_SELF)


def test_event_stream_resumes_after_a_crash():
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


def test_loss_between_two_daemons_is_reported():
    with mounted() as m, Events(m) as e:
        fd = acquire(m.path("short"))
        expire_soon(fd)
        m.process.freeze()  # Keep the supervisor from starting the next daemon.
        kill(m)
        time.sleep(0.5)
        m.process.cont()
        with fails("ESTALE"):
            os.fsync(fd)
        e.wait("lost", path="short", kind="lease")
        os.close(fd)

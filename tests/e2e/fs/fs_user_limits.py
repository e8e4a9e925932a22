"""One user's leak of open files, listings or drafts neither fills the mount's daemon nor prevents its restart."""
import contextlib
import fcntl
import os
import resource
import signal
import subprocess
import sys
import unittest

from daemon_crash import kill, mounted
from file_readers import number_in, read_entries, remaining_names
from jobs import replace_daemon
from mountlib import NOBODY, acquire, at_once, fails, take
from other_users import acting_as

# seconds: 25
OPTIONS = None
OPEN_MAX = 196608
BYTES_MAX = 32 << 20
CACHED_PAGES = 80  # More pages of 1,024 such names do not fit into a user's cache.
NAMES = [f"{number:064}" for number in range(1100)]
LEAK_OPENS = f"""
import os, sys
root = os.open(sys.argv[1], os.O_PATH)
os.setuid({NOBODY})
fds = [os.open(".", os.O_RDONLY, dir_fd=root) for _ in range({OPEN_MAX // 16})]
print(flush=True)
sys.stdin.read()
"""


@contextlib.contextmanager
def shared_mount(descriptors=0):
    """Yield a mount and a list of descriptors to close.  Root's lock must survive whatever another user does."""
    if os.getuid() != 0:
        raise unittest.SkipTest("needs root")
    limit = max(resource.getrlimit(resource.RLIMIT_NOFILE)[1], descriptors)
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    with mounted("allow_other") as m:
        os.chmod(os.path.dirname(m.dir), 0o755)
        fds = [os.open(m.path("held"), os.O_CREAT | os.O_RDWR)]
        try:
            fcntl.flock(fds[0], fcntl.LOCK_EX)
            yield m, fds
            os.fsync(fds[0])
        finally:
            for fd in fds:
                os.close(fd)


def restart(m):
    kill(m)
    os.stat(m.dir + "/.holdfast/status")


def leak_listings(fds, directory, count):
    with acting_as(NOBODY):
        for _ in range(count):
            fds.append(os.open(directory, os.O_RDONLY))
            read_entries(fds[-1], 200)


def memory(m):
    return number_in(f"/proc/{m.daemon()}/status", "VmRSS") << 10


def check_log(m, text):
    assert any(text in line and f"uid={NOBODY}" in line for line in m.process.text().splitlines()), text


def test_listing_survives_the_loss_of_its_page():
    """The kernel has received more names than the program has read, and the names before them are removed."""
    with shared_mount() as (m, fds):
        os.mkdir(m.path("d"), 0o755)
        at_once(lambda name: take(m.path("d", name)), NAMES)
        with acting_as(NOBODY):
            readers = [os.open(path, os.O_RDONLY) for path in (m.path("d"), m.path(".holdfast/locks/d"))]
        fds += readers
        seen = {fd: [] for fd in readers}
        for step, drop_pages in enumerate((lambda: leak_listings(fds, m.path("d"), CACHED_PAGES), lambda: restart(m),
                                           lambda: replace_daemon(m, lambda: m.process.signal(signal.SIGUSR2)))):
            for fd in readers:
                seen[fd] += read_entries(fd, 1000)
            for name in NAMES[5 * step:5 * step + 5]:
                os.unlink(m.path("d", name))
            take(m.path("d", NAMES[0] + f"-new{step}"))
            drop_pages()
        for fd in readers:
            assert [name for name, _ in seen[fd]] + remaining_names(fd) == [".", "..", *NAMES]
        restart(m)
        for fd in readers:
            for name, first in (NAMES[20], 21), (NAMES[3], 15):
                os.lseek(fd, dict(seen[fd])[name], os.SEEK_SET)
                assert remaining_names(fd) == NAMES[first:], name


def test_leaked_listings_take_little_memory():
    with shared_mount() as (m, fds):
        os.mkdir(m.path("d"), 0o755)
        at_once(lambda name: take(m.path("d", name)), NAMES)
        for directory in m.path("d"), m.path(".holdfast/locks/d"):
            leak_listings(fds, directory, 100)
        restart(m)  # The daemon then has only the saved state, so a sanitizer's freed memory does not count.
        leaked = memory(m)
        while len(fds) > 1:
            os.close(fds.pop())
        restart(m)
        assert leaked - memory(m) < 200 * (30 << 10), (leaked, memory(m))


def test_buffers_are_bounded():
    """Drafts fill the user's memory.  Locks and short reads still work, and so does everything for another user."""
    with shared_mount() as (m, fds):
        os.mkdir(m.path("d"))
        os.chmod(m.path("d"), 0o777)

        def leak_draft(number):
            fd = acquire(m.path("d", str(number)))
            os.ftruncate(fd, 16384)
            os.close(fd)

        def read(*path):
            with open(m.path(*path), "rb") as f:
                return f.read()

        with acting_as(NOBODY):
            at_once(leak_draft, range(BYTES_MAX // 16384))
        for _ in range(2):
            with acting_as(NOBODY):
                for call in lambda: read(".holdfast/metrics"), lambda: os.listdir(m.path("d")):
                    with fails("ENOMEM"):
                        call()
                fds.append(acquire(m.path("d/more")))
                assert b"token=" in read("d/more")
                os.unlink(m.path("d/more"))
            assert read(".holdfast/metrics") and len(os.listdir(m.path("d"))) == BYTES_MAX // 16384
            check_log(m, "too much of the mount's memory")
            restart(m)
        with acting_as(NOBODY):
            for number in range(20):
                os.unlink(m.path("d", str(number)))
            assert read(".holdfast/metrics") and os.listdir(m.path("d"))


def test_unread_control_files_are_bounded():
    with shared_mount() as (m, fds), acting_as(NOBODY):
        kept = 0
        with fails("ENOMEM"):
            while kept <= BYTES_MAX:
                fds.append(os.open(m.path(".holdfast/metrics"), os.O_RDONLY))
                kept += len(os.read(fds[-1], 1 << 20))
        assert kept > BYTES_MAX - (1 << 20), kept


def test_open_files_are_bounded():
    # Without systemd, the hard limit is 4,096, which is too low for LEAK_OPENS.
    with shared_mount(descriptors=OPEN_MAX // 12) as (m, _), contextlib.ExitStack() as stack:
        leaks = [stack.enter_context(subprocess.Popen([sys.executable, "-c", LEAK_OPENS, m.dir], stdin=subprocess.PIPE,
                                                      stdout=subprocess.PIPE)) for _ in range(16)]
        assert [leak.stdout.readline() for leak in leaks] == [b"\n"] * 16
        restart(m)
        for path, flags in (("", os.O_RDONLY), ("held", os.O_RDONLY), ("new", os.O_CREAT | os.O_RDWR),
                            (".holdfast/status", os.O_RDONLY), (".wait=0/job", os.O_WRONLY)):
            with acting_as(NOBODY), fails("ENFILE"):
                os.open(m.path(path), flags)
            os.close(os.open(m.path(path), flags))
        check_log(m, "too many open files")
        leaks[0].communicate()
        with acting_as(NOBODY):
            os.close(os.open(m.dir, os.O_RDONLY))

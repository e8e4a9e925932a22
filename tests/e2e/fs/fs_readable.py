"""A file is readable for poll until the descriptor has read to the end; afterwards POLLIN reports changes."""

import fcntl
import os
import select
import subprocess

from daemon_crash import kill, mounted
from file_readers import opened
from fs_watch import events, soon
from mountlib import Mount, need, say, take

# seconds: 3
OPTIONS = ""


def write(path, text):
    with open(path, "wb") as file:
        file.write(text)


def read_with_poll(fd, size):
    """Read to the end and poll before each read, as busybox and io_uring do."""
    text = b""
    while True:
        assert events(fd) == select.POLLIN, text
        chunk = os.read(fd, size)
        if not chunk:
            return text
        text += chunk


def test_poll_reports_readable_before_each_read(_):
    for options in ("", "files"):
        with Mount(options) as m:
            for text in (b"", b"one\ntwo\n"):
                write(m.path("small"), text)
                for size, flags in ((1, os.O_RDONLY), (4096, os.O_RDONLY), (4096, os.O_RDWR)):
                    with opened(m.path("small"), flags) as fd:
                        assert read_with_poll(fd, size) == text
                        assert events(fd) == 0


def test_pollin_reports_changes_after_the_end(m):
    take(m.path("job"))
    with opened(m.path("job")) as fd:
        assert b"token=" in read_with_poll(fd, 1)
        assert events(fd) == 0
        say(m.path("job"), "a note")
        soon(fd, select.POLLIN)
        os.pread(fd, 4096, 0)
        assert events(fd) == 0


def test_one_read_before_the_first_poll_is_enough(m):
    take(m.path("read-first"))
    with opened(m.path("read-first")) as fd:
        os.pread(fd, 4096, 0)
        assert events(fd) == 0


def test_a_loop_of_poll_and_pread_does_not_spin(m):
    take(m.path("loop"))
    for size in (10, 4096):
        with opened(m.path("loop")) as fd:
            for _ in range(2):
                assert events(fd) == select.POLLIN
                os.pread(fd, size, 0)
            assert events(fd) == 0


def test_writers_and_lockers_are_not_readable(m):
    write(m.path("locked"), b"text\n")
    with opened(m.path("locked"), os.O_WRONLY) as fd:
        assert events(fd) == 0
    with opened(m.path("locked")) as fd:
        fcntl.flock(fd, fcntl.LOCK_EX)
        assert events(fd) == 0


def test_busybox_read_gets_every_line(m):
    need("busybox", "busybox")
    write(m.path("lines"), b"one\ntwo\n")
    script = 'while read -r line; do echo "<$line>"; done <"$0"'
    assert subprocess.check_output(["busybox", "sh", "-c", script, m.path("lines")], timeout=60) == b"<one>\n<two>\n"


def test_progress_survives_a_daemon_restart(_):
    with mounted() as m:
        write(m.path("small"), b"text\n")
        with opened(m.path("small")) as fd:
            assert events(fd) == select.POLLIN
            kill(m)
            assert os.read(fd, 4096) == b"text\n"
            assert read_with_poll(fd, 4096) == b""
            kill(m)
            assert events(fd) == 0

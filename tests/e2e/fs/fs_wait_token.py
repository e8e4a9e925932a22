"""Every way of reading a descriptor from a wait directory returns the token or fails."""
import ctypes
import itertools
import os
import platform
import struct
import subprocess
import tempfile

from races import check_all, racing, syscall
from wait_dirs import queue, take, token_of, wait_name

# seconds: 5
OPTIONS = None
FORM = "1m,shared"
AIO_CALLS = {"x86_64": (206, 207, 209, 208)}.get(platform.machine(), (0, 1, 2, 4))


def by_sendfile(fd):
    with tempfile.TemporaryFile() as out:
        return os.pread(out.fileno(), os.sendfile(out.fileno(), fd, None, 64), 0)


def by_splice(fd):
    source, target = os.pipe()
    with open(source, "rb") as pipe, open(target, "wb"):
        return pipe.read(os.splice(fd, target, 64))


def by_aio(fd):
    """Linux AIO takes the same path through FUSE as io_uring, which many hosts disable."""
    setup, destroy, submit, get_events = AIO_CALLS
    context, text, event = ctypes.c_ulong(), ctypes.create_string_buffer(64), (ctypes.c_int64 * 4)()
    request = struct.pack("=20xIQQq16x", fd, ctypes.addressof(text), 64, os.lseek(fd, 0, os.SEEK_CUR))
    one = ctypes.c_long(1)
    syscall("syscall", setup, one, ctypes.byref(context))
    syscall("syscall", submit, context, one, ctypes.byref(ctypes.c_char_p(request)))
    syscall("syscall", get_events, context, one, one, event, None)
    syscall("syscall", destroy, context)
    return text.raw[:event[2]]


def by_busybox(fd):
    return subprocess.check_output(["busybox", "cat"], stdin=fd)


def by_cat(fd):
    return subprocess.check_output(["cat"], stdin=fd)


def plain(host):
    return take(host, "job", FORM)


def renewed(host, flags=0, times=1000):
    fd = take(host, "job", FORM, os.O_RDWR | flags)
    for _ in range(times):
        os.write(fd, b"renew\n")
    return fd


def appended_and_inspected(host):
    fd = renewed(host, os.O_APPEND, 3)
    os.fstat(fd)
    return fd


def truncated_and_renewed(host):
    return renewed(host, os.O_TRUNC, 1)


def after_ftruncate(host):
    fd = plain(host)
    os.ftruncate(fd, 0)
    return fd


def beside_a_reader(host):
    by_busybox(plain(host))
    return plain(host)


def beside_a_truncating_holder(host):
    take(host, "job", FORM, os.O_WRONLY | os.O_TRUNC)
    return plain(host)


def after_a_truncating_waiter(host):
    first = take(host, "job")
    second, third = queue(host, "job", "forever", os.O_WRONLY | os.O_TRUNC), queue(host, "job")
    host.close(first)
    host.close(second.result(60))
    return third.result(60)


def test_no_reader_gets_an_empty_or_foreign_token():
    def check(acquire, read):
        fd = acquire(race.hosts()[0])
        try:
            text = read(fd)
        except OSError:
            assert read in (by_sendfile, by_splice)
            text = os.read(fd, 64)
        assert text == b"%d\n" % token_of(fd), text

    with racing() as race:
        check_all(check, itertools.product(
            (plain, renewed, appended_and_inspected, truncated_and_renewed, after_ftruncate, beside_a_reader,
             beside_a_truncating_holder, after_a_truncating_waiter),
            (by_sendfile, by_splice, by_aio, by_busybox, by_cat)))


def test_every_readable_mode_of_a_runtime_returns_the_token():
    with racing() as race:
        a, b = race.hosts()
        for mode in "r+", "w+", "a+":
            with open(a.path(wait_name("job")), mode) as lock:
                assert lock.read() == f"{b.token('job')}\n", mode

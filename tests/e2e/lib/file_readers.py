"""Ways to read a file."""
import contextlib
import os
import re
import tempfile

CHUNK = 16384  # Fits into an empty pipe.


@contextlib.contextmanager
def opened(path, flags=os.O_RDONLY):
    fd = os.open(path, flags)
    try:
        yield fd
    finally:
        os.close(fd)


def by_sendfile(fd):
    with tempfile.TemporaryFile() as copy:
        while os.sendfile(copy.fileno(), fd, None, 1 << 24):
            pass
        copy.seek(0)
        return copy.read()


def by_read(fd):
    return b"".join(iter(lambda: os.read(fd, CHUNK), b""))


def number_in(path, key):
    with open(path, encoding="utf-8") as f:
        return int(re.search(rf"(?m)^{key}[:=]\s*(\d+)", f.read())[1])

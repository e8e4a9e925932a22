"""Run a program with a wall clock that is ahead or behind."""
import os
import struct


def set_clock(path, ahead_s):
    with open(path, "r+b") as f:
        f.write(struct.pack("<qq", ahead_s * 10**9, 0))


def wrong_clock(c, ahead_s):
    """Return an environment with a skewed wall clock, and the file that sets the offset."""
    path = os.path.join(c.test.directory, "clock")
    with open(path, "wb") as f:
        f.write(struct.pack("<qq", ahead_s * 10**9, 0))
    return path, {"LD_PRELOAD": c.test.program("clockio.so"), "CLOCKIO_FILE": path,
                  "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}

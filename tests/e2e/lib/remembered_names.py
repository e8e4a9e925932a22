"""Fills a mount with unique names, and counts those that its daemon still remembers."""
import os
import struct
from collections.abc import Callable, Iterator
from pathlib import Path

from cluster import Mount, wait_for

PREFIX = "unique-name-"
N_NAMES = 10000
N_REMEMBERED_MAX = 5000  # UNUSED_NAMES_MAX, plus the names that arrive during an eviction.

# The layout of the saved state, from raftstore/base/records.c.
MAGIC = b"hfrecs\n\x01"
FIRST_CHUNK = 4096 + (1 << 20) + (64 << 10)
CHUNK_HEAD_BYTES = SLOT_BYTES_MIN = 64
SLOT_HEAD = struct.Struct("QQ8xI4x")


def saved_records(mount: Mount) -> Iterator[bytes]:
    """Yield the records that the next daemon would restore."""
    descriptors = Path(f"/proc/{mount.process.pid}/fd").iterdir()
    memories = (fd.read_bytes() for fd in descriptors if os.path.realpath(fd).startswith("/memfd:"))
    memory = next(memory for memory in memories if memory.startswith(MAGIC))
    chunk = FIRST_CHUNK
    while chunk < len(memory):
        size, slot_class = struct.unpack_from("QQ", memory, chunk)
        if size == 0:  # The daemon is adding this chunk.
            return
        step = SLOT_BYTES_MIN << slot_class
        for slot in range(chunk + CHUNK_HEAD_BYTES, chunk + size - step + 1, step):
            began, ended, n_bytes = SLOT_HEAD.unpack_from(memory, slot)
            if began and not ended:
                yield memory[slot + SLOT_HEAD.size:slot + SLOT_HEAD.size + n_bytes]
        chunk += size


def n_remembered(mount: Mount) -> int:
    return sum(PREFIX.encode() in record for record in saved_records(mount))


def open_and_close(path: str) -> None:
    os.close(os.open(path, os.O_CREAT))


def use_names(mount: Mount, use: Callable[[str], object] = open_and_close, directory: str = "") -> None:
    for i in range(N_NAMES):
        use(mount.path(f"{directory}{PREFIX}{i}"))


def wait_until_bounded(mount: Mount) -> None:
    wait_for("the eviction of unused names", 60, lambda: n_remembered(mount) <= N_REMEMBERED_MAX)

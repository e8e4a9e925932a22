"""The recorded state of the reference directory and its processes.

Names, attributes and locks are read from the kernel and not modeled.  The test itself tracks only what a local disk
does not have: leases, the order of waiters, and combined locks.
"""
from __future__ import annotations

import os
import stat
from dataclasses import dataclass, field
from typing import NamedTuple

from workers import Worker

END = 2**63  # The end of a lock that extends to infinity.
LOCK_OPS = {"FLOCK": "flock", "POSIX": "setlk", "OFDLCK": "ofd_setlk"}  # By their names in /proc/PID/fdinfo.


class Attributes(NamedTuple):
    mode: int
    inode: int
    nlink: int
    size: int
    uid: int
    gid: int

    @classmethod
    def of(cls, st: os.stat_result) -> Attributes:
        return cls(st.st_mode, st.st_ino, st.st_nlink, st.st_size, st.st_uid, st.st_gid)


@dataclass(eq=False)
class Lease:
    creator: Process
    description: Description | None  # The result of open(O_EXCL), if that created the name.
    private: bool = False  # It was created without permissions for the group and others.
    linked: bool = False  # The file has had a second name, which is a second lease.
    replaced: bool = False  # The creator has renamed another file onto it.
    published: bool = False  # The creator has renamed it with RENAME_NOREPLACE, so a clean exit keeps the file.


@dataclass(eq=False)
class File:
    pin: int  # An O_PATH descriptor.  It also keeps the disk from reusing the inode number.
    attributes: Attributes
    lease: Lease | None = None
    locks: set[Lock] = field(default_factory=set)
    waiters: list[Lock] = field(default_factory=list)
    combined: Description | None = None  # The open file that got both kinds of locks and still holds the second.
    first_op: str = ""  # The kind that it got first.
    setlk_users: set[tuple[Process, Description]] = field(default_factory=set)  # How the holders took these locks.
    was_locked: bool = False
    has_new_owner: bool = False
    moved_by: set[int] = field(default_factory=set)  # The mounts that have renamed it.

    @property
    def is_directory(self) -> bool:
        return stat.S_ISDIR(self.attributes.mode)

    @property
    def is_regular(self) -> bool:
        return stat.S_ISREG(self.attributes.mode)

    @property
    def removed(self) -> bool:
        return self.attributes.nlink == 0

    @property
    def active_lease(self) -> Lease | None:
        return None if self.removed else self.lease


@dataclass(eq=False)
class Description:
    """An open file description, which dup and fork share."""
    file: File
    flags: int
    inherited: bool = False


class Descriptor(NamedTuple):
    description: Description
    numbers: tuple[int, int]  # Indexed by MOUNT and REFERENCE.


MOUNT, REFERENCE = 0, 1


@dataclass(eq=False)
class Process:
    """One process of a sequence, played by two workers."""
    name: str
    mount: int
    workers: tuple[Worker, Worker]  # Indexed by MOUNT and REFERENCE.
    cwd: File
    uid: int
    parent: Process | None = None
    descriptors: dict[str, Descriptor] = field(default_factory=dict)
    waiting: bool = False

    def descends_from(self, other: Process) -> bool:
        return self is other or (self.parent is not None and self.parent.descends_from(other))


class Lock(NamedTuple):
    """A lock that is held or requested.  A lock of a shared description appears once for each process."""
    op: str
    exclusive: bool
    start: int
    end: int
    process: Process
    description: Description

    @property
    def owner(self) -> Process | Description:
        return self.process if self.op == "setlk" else self.description

    @property
    def whole(self) -> bool:
        return (self.start, self.end) == (0, END)

    def same_family(self, other: Lock) -> bool:
        return (self.op == "flock") == (other.op == "flock")

    def conflicts(self, other: Lock) -> bool:
        """Whether the locks would exclude each other if flock and fcntl were not independent."""
        return ((self.op != other.op or self.owner is not other.owner) and (self.exclusive or other.exclusive)
                and self.start < other.end and other.start < self.end)


class State:
    def __init__(self, directory: str) -> None:
        self.files: dict[int, File] = {}
        self.names: dict[str, File] = {}  # Every path below the root.
        self.processes: dict[str, Process] = {}
        self.exited: set[str] = set()
        self.root = self.register(directory, None, os.stat(directory).st_ino)

    def close(self) -> None:
        for file in self.files.values():
            os.close(file.pin)

    def register(self, path: str, dir_fd: int | None, inode: int) -> File:
        if inode not in self.files:
            pin = os.open(path, os.O_PATH | os.O_NOFOLLOW, dir_fd=dir_fd)
            self.files[inode] = File(pin, Attributes.of(os.fstat(pin)))
        return self.files[inode]

    def resolve(self, base: File, path: str, follow: bool) -> File | None:
        try:
            return self.files[os.stat(path, dir_fd=base.pin, follow_symlinks=follow).st_ino]
        except OSError:
            return None

    def paths(self, file: File) -> list[str]:
        return [path for path, named in self.names.items() if named is file]

    def below(self, directory: File) -> list[File]:
        prefixes = tuple(path + "/" for path in self.paths(directory))
        return [file for path, file in self.names.items() if path.startswith(prefixes)]

    def descriptors(self, file: File) -> list[tuple[Process, Descriptor]]:
        return [(process, descriptor) for process in self.processes.values()
                for descriptor in process.descriptors.values() if descriptor.description.file is file]

    def users(self, description: Description) -> set[Process]:
        return {process for process, d in self.descriptors(description.file) if d.description is description}

    def scan(self, prefix: str) -> dict[str, File]:
        fd = os.open(prefix or ".", os.O_RDONLY, dir_fd=self.root.pin)
        with os.scandir(fd) as listing:
            entries = sorted((entry.name, entry.inode()) for entry in listing)
        os.close(fd)
        names = {}
        for name, inode in entries:
            file = names[prefix + name] = self.register(prefix + name, self.root.pin, inode)
            if file.is_directory:
                names.update(self.scan(f"{prefix}{name}/"))
        return names

    def refresh_names(self) -> tuple[set[str], set[File]]:
        """Read the directory tree again.  Return the paths that changed, and the files that they name or named."""
        before, self.names = self.names, self.scan("")
        paths = {path for path in before.keys() | self.names.keys() if before.get(path) is not self.names.get(path)}
        files = {names[path] for names in (before, self.names) for path in paths if path in names}
        for file in files:
            self.refresh_attributes(file)
        return paths, files

    def refresh_attributes(self, file: File) -> None:
        file.attributes = Attributes.of(os.fstat(file.pin))

    def record_grant(self, file: File, lock: Lock) -> None:
        if lock.op == "setlk":
            file.setlk_users.add((lock.process, lock.description))
        self.refresh_locks(file)

    def refresh_locks(self, file: File) -> None:
        before, file.locks = file.locks, set()
        for process, descriptor in self.descriptors(file):
            for words in fdinfo(process, descriptor):
                if words[0] == "lock:":  # lock: 1: POSIX ADVISORY WRITE PID DEVICE:INODE FIRST LAST
                    end = END if words[8] == "EOF" else int(words[8]) + 1
                    file.locks.add(Lock(LOCK_OPS[words[2]], words[4] == "WRITE", int(words[7]), end, process,
                                        descriptor.description))
        file.was_locked |= bool(file.locks)
        holders = {lock.process for lock in file.locks if lock.op == "setlk"}
        file.setlk_users = {(process, description) for process, description in file.setlk_users if process in holders}
        if not file.combined:
            file.first_op = min((lock.op for lock in before), default="")
        elif (all(lock.description is not file.combined for lock in file.locks) or
              all(lock.op == file.first_op for lock in file.locks)):
            file.combined = None
        for lock in file.locks:
            if any(not lock.same_family(other) and lock.conflicts(other) for other in file.locks):
                file.combined = lock.description


def fdinfo(process: Process, descriptor: Descriptor) -> list[list[str]]:
    fd = os.open(f"/proc/{process.workers[REFERENCE].pid}/fdinfo/{descriptor.numbers[REFERENCE]}", os.O_RDONLY)
    try:
        return [line.split() for line in os.read(fd, 65536).decode().splitlines()]
    finally:
        os.close(fd)

"""Resolve a step against the reference state, and translate it into a request for a worker."""
import fcntl
import os

from state import END, REFERENCE, Descriptor, File, Lock, Process, State
from steps import SYNTAX, Step
from workers import request

AT_FDCWD, AT_SYMLINK_NOFOLLOW, AT_REMOVEDIR = -100, 0x100, 0x200
RENAME_FLAGS = {"": 0, "RENAME_NOREPLACE": 1, "RENAME_EXCHANGE": 2}
FLOCK_TYPES = {"shared": fcntl.LOCK_SH, "exclusive": fcntl.LOCK_EX, "unlock": fcntl.LOCK_UN}
FCNTL_TYPES = {"shared": fcntl.F_RDLCK, "exclusive": fcntl.F_WRLCK, "unlock": fcntl.F_UNLCK}
FCNTL_COMMANDS = {  # Non-blocking, blocking.
    "setlk": (fcntl.F_SETLK, fcntl.F_SETLKW),
    "ofd_setlk": (fcntl.F_OFD_SETLK, fcntl.F_OFD_SETLKW),
    "getlk": (fcntl.F_GETLK, fcntl.F_GETLK),
}
LOCKING = ("flock", "setlk", "ofd_setlk")
WRITING = ("write", "pwrite", "truncate", "ftruncate")
CHMOD = ("chmod", "fchmod")
CHOWN = ("chown", "lchown", "fchown")
ARGUMENTS = {op: syntax.split() for op, syntax in SYNTAX.items()}


class NotApplicable(Exception):
    """The step cannot run in the current state and is skipped on both sides."""


class Call:
    def __init__(self, state: State, process: Process, step: Step) -> None:
        self.process = process
        self.op = step.op
        self.args = step.args
        self.flags = 0
        self.mode = 0o777 if step.op == "mkdir" else 0o666
        self.descriptor: Descriptor | None = None
        self.paths: list[tuple[Descriptor | None, str]] = []
        self.file: File | None = None  # The file of the descriptor or of the first path, before the call.
        self.target: File | None = None  # The file of the second path, before the call.
        self.lock: Lock | None = None  # The lock that the call requests or tests.
        self.blocking = step.args[-1:] == ("wait",)
        self.rename_flag = step.args[2] if step.op == "rename" and len(step.args) > 2 else ""

        for kind, word in zip(ARGUMENTS[step.op], step.args):
            if kind == "FD":
                self.descriptor = self.find(word)
                self.file = self.descriptor.description.file
            elif kind == "PATH":
                base, _, path = word.rpartition(":")
                self.paths.append((self.find(base) if base else None, path))
            elif kind == "FLAGS":
                self.flags = sum(getattr(os, flag) for flag in word.split("|"))
            elif kind in ("MODE", "[MODE]"):
                self.mode = int(word, 8)
            elif kind == "NEW" and word in process.descriptors:
                raise NotApplicable
        if self.paths:
            self.file = self.resolve(state, 0)
        if len(self.paths) == 2:
            self.target = self.resolve(state, 1)
        self.changes_owner = self.op in CHOWN and self.file is not None and any(
            int(new) not in (-1, old) for new, old in zip(self.args[1:], self.file.attributes[-2:]))
        if self.op in (*LOCKING, "getlk") and self.args[1] != "unlock":
            start, length = (0, 0) if self.op == "flock" else map(int, self.args[2:4])
            self.lock = Lock("setlk" if self.op == "getlk" else self.op, self.args[1] == "exclusive", start,
                             start + length if length else END, process, self.descriptor.description)

    def find(self, label: str) -> Descriptor:
        if label not in self.process.descriptors:
            raise NotApplicable
        return self.process.descriptors[label]

    @property
    def creates_exclusively(self) -> bool:
        return self.flags & (os.O_CREAT | os.O_EXCL | os.O_PATH) == os.O_CREAT | os.O_EXCL

    @property
    def modifies_contents(self) -> bool:
        return self.op in WRITING or self.flags & (os.O_TRUNC | os.O_PATH) == os.O_TRUNC

    def resolve(self, state: State, index: int) -> File | None:
        base, path = self.paths[index]
        follow = self.op in ("stat", "truncate", "chmod", "chown") or (
            self.op == "open" and not self.flags & os.O_NOFOLLOW and not self.creates_exclusively)
        return state.resolve(base.description.file if base else self.process.cwd, path, follow)

    def request(self, side: int) -> bytes:
        """The reference never blocks, because a disk wakes its waiters in no defined order: see waiters.py."""
        op, args = self.op, self.args
        blocking = self.blocking and side != REFERENCE
        if self.descriptor is None:
            return self.path_request(side)
        fd = self.descriptor.numbers[side]
        if op == "flock":
            return request(op, fd, FLOCK_TYPES[args[1]] | (0 if blocking else fcntl.LOCK_NB))
        if op in FCNTL_COMMANDS:
            return request("fcntl", fd, FCNTL_COMMANDS[op][blocking], FCNTL_TYPES[args[1]], *map(int, args[2:4]))
        if op in ("write", "pwrite"):
            return request(op, fd, *map(int, args[2:]), first=args[1])
        if op == "lseek":
            return request(op, fd, int(args[1]), getattr(os, args[2]))
        if op == "fchmod":
            return request(op, fd, self.mode)
        if op in ("read", "pread", "ftruncate", "fchown"):
            return request(op, fd, *map(int, args[1:]))
        return request("stat" if op == "fstat" else op, fd)

    def path_request(self, side: int) -> bytes:
        op = self.op
        bases = [base.numbers[side] if base else AT_FDCWD for base, _ in self.paths]
        first = self.paths[0][1]
        if op in ("rename", "link"):
            return request(op, *bases, RENAME_FLAGS[self.rename_flag], first=first, second=self.paths[1][1])
        if op == "symlink":
            return request(op, *bases, first=first, second=self.args[1])
        if op == "truncate":
            return request(op, *bases, int(self.args[1]), first=first)
        if op in CHOWN:
            flags = AT_SYMLINK_NOFOLLOW if op == "lchown" else 0
            return request("chown", *bases, *map(int, self.args[1:]), flags, first=first)
        if op == "lstat":
            return request("stat", *bases, AT_SYMLINK_NOFOLLOW, first=first)
        if op == "rmdir":
            return request("unlink", *bases, AT_REMOVEDIR, first=first)
        return request(op, *bases, self.flags, self.mode, first=first)

    def describe(self) -> str:
        """The operation and the state of its file, which together group failures."""
        return self.op + describe_file(self.file)


def describe_file(file: File | None) -> str:
    if file is None:
        return ""
    traits = {"directory": file.is_directory, "symlink": not file.is_directory and not file.is_regular,
              "removed": file.removed, "lease": file.lease is not None, "locked": bool(file.locks),
              "hard link": not file.is_directory and file.attributes.nlink > 1}
    words = ", ".join(word for word, applies in traits.items() if applies)
    return f" ({words})" if words else ""

"""Check that an ordinary program sees the same contents, sizes and names on default mounts as on a local disk.

An ordinary program uses neither O_EXCL nor a command, and gives no symbolic link the name of a lock file.  Each of its
calls runs on one of two mounts and in a local directory, and the results must be equal.  No model predicts them: the
exceptions below depend only on the calls and on the state of the local directory.

  - An empty file that is locked can read as the lock's report (may_read_report).
  - A new file that has not been written is *unstored*.  It may be invisible while it is open, and a lock does not
    leave its name behind (is_applicable, forget_descriptor).
  - A mount refuses some calls on locked and removed files, which then have no effect (refusals).

The calls include `flock` and `fcntl` locks, seeks to the end, appends, truncation, `rename`, `link`, `symlink` and
`unlink`.  Only these differences are allowed:

- An empty locked file can read as the report, for example for a process that does not hold the lock.
- A new file without contents is invisible until it is locked or closed, and a lock does not leave its name behind.
- The mount refuses some calls, such as a write to a removed file or the removal of another process's locked file.
"""
import errno
import fcntl
import os
import re
import shutil
import stat
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from call import AT_FDCWD, AT_SYMLINK_NOFOLLOW, FCNTL_COMMANDS, FCNTL_TYPES, FLOCK_TYPES, LOCKING
from failure import Mismatch, eventually, outcome
from state import MOUNT, REFERENCE, Attributes
from steps import INITIAL_PROCESSES, SYNTAX, Sequence, Step, User, open_flags
from trial import Setup, Statistics
from workers import Response, Worker, request

COMMAND_WORDS = ("renew", "keep", "release")
FOLLOWS_SYMLINKS = ("open", "stat", "truncate")


@dataclass(eq=False)
class File:
    """A regular file of the local directory."""
    pin: int  # An O_PATH descriptor, which prevents the reuse of the inode number.
    is_stored: bool = False
    n_opens: int = 0
    renamed_by: set[int] = field(default_factory=set)  # The mounts that have removed or replaced one of its names.

    @property
    def is_removed(self) -> bool:
        return os.fstat(self.pin).st_nlink == 0

    @property
    def is_empty(self) -> bool:
        return os.fstat(self.pin).st_size == 0


@dataclass(eq=False)
class Descriptor:
    process: str
    workers: tuple[Worker, Worker]  # Indexed by MOUNT and REFERENCE, like `numbers`.
    numbers: tuple[int, int]
    file: File
    is_read_only: bool
    locks_name: bool  # It was opened on an unstored or locked file, so its lock can stay with the name.
    awaits_report: bool  # It was opened read-only on the lock of an unstored file, and has not read yet.
    is_creator: bool  # It was opened on an unstored file, so its close can store that file.
    has_requested_lock: bool = False

    @property
    def holds_lock(self) -> bool:
        with open(f"/proc/{self.workers[REFERENCE].pid}/fdinfo/{self.numbers[REFERENCE]}", "rb") as f:
            return b"\nlock:" in f.read()


@dataclass
class Directory:
    """The local directory, and the descriptors that the processes have there."""
    path: str
    files: dict[int, File] = field(default_factory=dict)  # By inode number.
    descriptors: dict[str, Descriptor] = field(default_factory=dict)  # By label.

    def find(self, name: str, follow: bool) -> File | None:
        try:
            return self.files.get(os.stat(f"{self.path}/{name}", follow_symlinks=follow).st_ino)
        except OSError:
            return None

    def holders(self, file: File | None) -> list[Descriptor]:
        return [d for d in self.descriptors.values() if d.file is file and d.holds_lock]


class Entry(NamedTuple):
    """What a name shows."""
    kind: int
    n_links: int
    size: int
    contents: bytes


def read_entry(path: str) -> Entry:
    st = os.lstat(path)
    if stat.S_ISLNK(st.st_mode):
        return Entry(stat.S_IFLNK, st.st_nlink, st.st_size, os.readlink(path).encode())
    with open(path, "rb", buffering=0) as f:
        return Entry(stat.S_IFMT(st.st_mode), st.st_nlink, st.st_size, f.read(65536))


def is_report(text: bytes) -> bool:
    return text.startswith(b"owner=")


def encode(step: Step, fd: int) -> bytes:
    """`fd` is the descriptor of the step, or AT_FDCWD."""
    op, args = step.op, step.args
    match op:
        case "open":
            return request(op, fd, open_flags(args[2]), 0o666, first=args[1])
        case "flock":
            return request(op, fd, FLOCK_TYPES[args[1]] | fcntl.LOCK_NB)
        case "setlk" | "ofd_setlk":
            return request("fcntl", fd, FCNTL_COMMANDS[op][False], FCNTL_TYPES[args[1]], *map(int, args[2:4]))
        case "write" | "pwrite":
            return request(op, fd, *map(int, args[2:]), first=args[1] + "\n")
        case "lseek":
            return request(op, fd, int(args[1]), getattr(os, args[2]))
        case "rename" | "link":
            return request(op, fd, fd, first=args[0], second=args[1])
        case "symlink":
            return request(op, fd, first=args[0], second=args[1])
        case "lstat":
            return request("stat", fd, AT_SYMLINK_NOFOLLOW, first=args[0])
        case "stat" | "truncate" | "unlink":
            return request(op, fd, *map(int, args[1:]), first=args[0])
    return request("stat" if op == "fstat" else op, fd, *map(int, args[1:]))


class OrdinaryTrial:
    """A context manager with the interface of Trial."""

    def __init__(self, setup: Setup, sequence: Sequence, statistics: Statistics) -> None:
        self.setup, self.statistics = setup, statistics
        self.observer_offset = int(sequence.observer == "other")
        setup.n_trials += 1
        *self.directories, reference = (f"{top}/{setup.n_trials}" for top in (*setup.mounts[:2], setup.reference))
        os.mkdir(reference)
        os.mkdir(self.directories[0])
        self.state = Directory(reference)
        self.processes: dict[str, tuple[Worker, Worker]] = {}

    def __enter__(self) -> "OrdinaryTrial":
        return self

    def __exit__(self, *_: object) -> None:
        self.setup.pool.give_back([worker for workers in self.processes.values() for worker in workers])
        for file in self.state.files.values():
            os.close(file.pin)
        shutil.rmtree(self.state.path)
        shutil.rmtree(self.directories[0], ignore_errors=True)

    def workers(self, process: str) -> tuple[Worker, Worker]:
        if process not in self.processes:
            workers = self.processes[process] = self.setup.pool.take(), self.setup.pool.take()
            for side, path in (MOUNT, self.directories[INITIAL_PROCESSES[process]]), (REFERENCE, self.state.path):
                if (result := workers[side].call(request("start", *User(), first=path)).result) < 0:
                    raise Mismatch(f"start: {outcome(result)}", process)
        return self.processes[process]

    def is_applicable(self, step: Step, d: Descriptor | None, files: list[File | None]) -> bool:
        """Leave out commands, and the calls whose result depends on when an unstored file becomes visible."""
        if d is None:
            is_creation = step.op == "open" and "O_CREAT" in step.args[2]
            return not SYNTAX[step.op].startswith("FD") and all(
                not file or file.is_stored or is_creation for file in files)
        if d.process != step.process:
            return False
        if step.op == "close" and d.is_creator and not d.has_requested_lock and (
                d.file.renamed_by - {INITIAL_PROCESSES[d.process]}):
            return False  # The close creates the name again, unless its mount has seen the file in between.
        if step.op == "close":  # Whether this close would store the file depends on the other descriptors' locks.
            return d.file.is_stored or d.has_requested_lock or d.file.n_opens == 1
        if d.file.is_removed:  # Such a descriptor can refer to the name again.
            return not d.locks_name and step.op in ("read", "pread", "fstat", "write", "pwrite", "ftruncate")
        return d.file.is_stored or step.op not in ("write", "pwrite") or step.args[1] not in COMMAND_WORDS

    def refusals(self, step: Step, d: Descriptor | None, files: list[File | None]) -> Iterator[int]:
        """Yield the errnos with which holdfast-files(7) lets a mount refuse a call that a disk performs."""
        state = self.state
        if d and d.file.is_removed and step.op in ("write", "pwrite", "ftruncate"):
            yield errno.ESTALE
        if d and d.awaits_report and step.op in ("read", "pread") and not state.holders(d.file):
            yield errno.ENOENT
        if step.op == "unlink" and any(holder.process != step.process for holder in state.holders(files[0])):
            yield errno.EPERM
        if step.op in ("rename", "unlink") and any(
                holder.locks_name or INITIAL_PROCESSES[holder.process] != INITIAL_PROCESSES[step.process]
                for file in files for holder in state.holders(file)):
            yield errno.EBUSY

    def may_read_report(self, d: Descriptor) -> bool:
        """A holder reads its empty file as empty, except through a read-only descriptor of an unstored file."""
        holders = self.state.holders(d.file)
        is_holder = any(holder.process == d.process for holder in holders)
        return d.file.is_empty and bool(holders) and (
            not is_holder or (d in holders and d.is_read_only and not d.file.is_stored))

    def run(self, step: Step) -> bool:
        """Return False if the step is not applicable.  Raise Mismatch if a mount differs from the disk."""
        state = self.state
        kinds = SYNTAX[step.op].split()
        d = state.descriptors.get(step.args[0]) if kinds[0] == "FD" else None
        files = [state.find(word, step.op in FOLLOWS_SYMLINKS)
                 for kind, word in zip(kinds, step.args) if kind == "PATH"]
        if not self.is_applicable(step, d, files):
            return False
        try:
            self.perform(step, d, files)
            self.close_replaced_locks()
            self.compare_directory((INITIAL_PROCESSES[step.process] + self.observer_offset) % 2)
        except Mismatch as mismatch:
            raise Mismatch(f"{step.op}: {mismatch.kind}", mismatch.detail) from None
        except OSError as e:
            raise Mismatch(f"{step.op}: {outcome(-e.errno)} while comparing", str(e)) from None
        return True

    def perform(self, step: Step, d: Descriptor | None, files: list[File | None]) -> None:
        self.statistics.steps[step.op] += 1
        workers = self.workers(step.process)
        calls = [encode(step, d.numbers[side] if d else AT_FDCWD) for side in (MOUNT, REFERENCE)]
        got = workers[MOUNT].call(calls[MOUNT])
        if got.result < 0 and -got.result in self.refusals(step, d, files):
            self.statistics.refused += 1
            return
        wanted = workers[REFERENCE].call(calls[REFERENCE])
        if step.op in ("read", "pread") and min(got.result, wanted.result) >= 0:
            d.awaits_report = False
            if got.data and self.may_read_report(d):
                self.skip_report(d)
                return
        self.compare_responses(step, got, wanted)
        if step.op in LOCKING and step.args[1] != "unlock" and wanted.result != -errno.EBADF:
            d.has_requested_lock = True
        if wanted.result < 0:
            return
        self.statistics.succeeded[step.op] += 1
        for file in filter(None, files if step.op in ("rename", "unlink") else []):
            file.renamed_by.add(INITIAL_PROCESSES[step.process])
        if step.op == "open":
            self.add_descriptor(step, (got.result, wanted.result))
        elif step.op == "close":
            self.forget_descriptor(step.args[0])
        elif d and not d.file.is_empty:
            d.file.is_stored = True

    def compare_responses(self, step: Step, got: Response, wanted: Response) -> None:
        if min(got.result, 0) != min(wanted.result, 0):
            raise Mismatch(f"{outcome(got.result)} instead of {outcome(wanted.result)}")
        if got.data != wanted.data:
            raise Mismatch("wrong contents", f"{got.data!r} instead of {wanted.data!r}")
        if step.op != "open" and got.result != wanted.result:
            raise Mismatch("wrong offset or count", f"{got.result} instead of {wanted.result}")
        if step.op.endswith("stat") and (sizes := [Attributes(*r.values).size for r in (got, wanted)])[0] != sizes[1]:
            raise Mismatch("wrong size", f"{sizes[0]} instead of {sizes[1]}")

    def skip_report(self, d: Descriptor) -> None:
        """Reading the report has advanced the offset only on the mount."""
        self.statistics.reports += 1
        offset = d.workers[REFERENCE].call(request("lseek", d.numbers[REFERENCE], 0, os.SEEK_CUR)).result
        d.workers[MOUNT].call(request("lseek", d.numbers[MOUNT], offset, os.SEEK_SET))

    def add_descriptor(self, step: Step, numbers: tuple[int, int]) -> None:
        label, name, flags = step.args
        state = self.state
        if not (file := state.find(name, follow=True)):
            file = File(os.open(f"{state.path}/{name}", os.O_PATH))
            state.files[os.fstat(file.pin).st_ino] = file
        file.n_opens += 1
        is_read_only, holders = "O_RDONLY" in flags, state.holders(file)
        state.descriptors[label] = Descriptor(
            step.process, self.workers(step.process), numbers, file, is_read_only,
            locks_name=not file.is_stored or any(holder.locks_name for holder in holders),
            awaits_report=is_read_only and bool(holders) and not file.is_stored, is_creator=not file.is_stored)

    def forget_descriptor(self, label: str) -> None:
        state = self.state
        d = state.descriptors.pop(label)
        self.wait_for_mount(INITIAL_PROCESSES[d.process])
        if not d.has_requested_lock:
            d.file.is_stored = True
        elif not d.file.is_stored and all(other.file is not d.file for other in state.descriptors.values()):
            os.unlink(os.readlink(f"/proc/self/fd/{d.file.pin}"))  # A lock does not leave its name behind.
            self.statistics.vanished += 1

    def close_replaced_locks(self) -> None:
        """A lock that stays with the name of a replaced file also covers the new file, which a disk cannot show."""
        for label, d in list(self.state.descriptors.items()):
            if d.locks_name and d.file.is_removed and d.holds_lock:
                self.perform(Step(d.process, "close", (label,)), d, [])

    def wait_for_mount(self, mount: int) -> None:
        """close returns before the mount has released the lock.  The kernel sends this read after the release."""
        def is_idle() -> bool:
            with open(f"{self.setup.mounts[mount]}/.holdfast/status", encoding="utf-8") as f:
                return re.findall("^commands_pending=(.*)", f.read(), re.M) == ["0"]

        if not eventually(is_idle, self.setup.timeout_s):
            raise Mismatch("the mount does not complete its requests")

    def compare_directory(self, mount: int) -> None:
        state, top = self.state, self.directories[mount]
        files = {name: state.find(name, follow=False) for name in os.listdir(state.path)}
        visible = sorted(name for name, file in files.items() if not file or file.is_stored or state.holders(file))
        if (names := sorted(os.listdir(top))) != visible:
            raise Mismatch("wrong names", f"mount {mount} has {names} instead of {visible}")
        for name in names:
            got, wanted = read_entry(f"{top}/{name}"), read_entry(f"{state.path}/{name}")
            if is_report(got.contents) and not wanted.size and state.holders(files[name]):
                got = got._replace(contents=b"")
            for what, on_mount, on_disk in zip(("type", "link count", "size", "contents"), got, wanted):
                if on_mount != on_disk:
                    raise Mismatch(f"a name shows the wrong {what}",
                                   f"{name} on mount {mount}: {on_mount!r} instead of {on_disk!r}")

    def finish(self) -> None:
        """Close the descriptors, and compare what remains through both mounts."""
        for label, d in list(self.state.descriptors.items()):
            self.run(Step(d.process, "close", (label,)))
        for mount in (0, 1):
            self.compare_directory(mount)

"""Check the two properties of "What a descriptor refers to" across a call whose result the model leaves open.

The request for a combined lock is such a call, and must also succeed if the manual promises that.
"""
import contextlib
import fcntl
import os

from call import LOCKING
from default.model import Model
from default.objects import N_BYTES, Description, File, Lock
from default.open_cases import is_binding_open
from failure import Mismatch, outcome
from steps import Step
from workers import request


def is_confirmed(model: Model, lock: Lock) -> bool:
    """Whether fsync succeeds on the descriptor that took the lock."""
    d = lock.descriptions[0]
    return any(process.on_mount.call(request("fsync", d.number)).result == 0 for process in model.processes.values()
               if d in process.descriptors.values() and not process.waits_for)


def can_lock(fd: int) -> bool:
    try:
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def possible_targets(model: Model, d: Description) -> list[File | None]:
    """A descriptor whose binding is open can refer to the file that it opened, or any that has had its name."""
    if is_binding_open(model, d):
        return [file for file in model.files
                if file in (d.candidate, d.opened) or d.name in (*file.all_names, *model.names_of(file))]
    return [model.target(d)]


def must_combine(model: Model, wanted: Lock) -> bool:
    """Whether "Both kinds on one file" in holdfast-files(7) promises that the request succeeds."""
    d = wanted.descriptions[0]
    file = model.lock_target(d)
    if not file or len(file.locks) != 1 or file.waiters or d.is_lost or d.flags & os.O_ACCMODE != os.O_RDWR:
        return False
    held = file.locks[0]
    return ((held.op == "flock") != (wanted.op == "flock") and held.process is wanted.process and
            set(held.descriptions) == {d} and held.bytes == dict.fromkeys(range(N_BYTES), True))


def check_properties(model: Model, root: int, step: Step, call: bytes) -> None:
    """Make the call of `step`.  `root` is the directory on the observer's mount."""
    process = model.processes[step.process]
    d = process.descriptors.get(step.args[0])
    is_request = step.op in LOCKING and step.args[1] != "unlock"
    wanted = model.requested_lock(step.op, process, d, *step.args[1:]) if is_request else None
    with contextlib.ExitStack() as stack:
        # A descriptor of a lock without a file does not follow a rename.
        fds = {file: stack.enter_context(open(os.open(name, os.O_RDONLY, dir_fd=root), "rb", buffering=0)).fileno()
               for name, file in model.names.items()
               if not file.lease and (file.is_stored or step.op != "rename")}
        result = process.on_mount.call(call).result
        if is_request and result < 0 and must_combine(model, wanted):
            raise Mismatch(f"{step.op} as a descriptor's second kind of lock: {outcome(result)} instead of success")
        reached = possible_targets(model, d) if step.op in ("pwrite", "ftruncate") and result >= 0 else []
        for file, fd in fds.items():
            if file.is_stored and os.fstat(fd).st_nlink == 0:
                continue
            if file.is_stored and file not in reached and os.pread(fd, 4096, 0) != file.text:
                raise Mismatch(f"an unpredicted {step.op} changes another file", str(step))
            held = [lock for lock in file.locks
                    if not (step.op in (*LOCKING, "close") and lock.owner[1] in (process, d) or d in lock.descriptions)
                    and is_confirmed(model, lock)]
            is_granted = is_request and result == 0 and d.file is file
            if held and (can_lock(fd) or is_granted and any(map(wanted.conflicts, held))):
                raise Mismatch(f"a lock has two holders after an unpredicted {step.op}", str(step))

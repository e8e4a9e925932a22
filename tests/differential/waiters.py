"""Blocking lock calls.

Only the worker on the mount blocks.  The test keeps the queue, and makes the non-blocking call on the reference when
the first waiter's turn has come.  The mount must grant the lock at that step and not earlier.
"""
import os
import re

from call import Call
from failure import Mismatch, eventually, outcome
from state import MOUNT, REFERENCE, File, Lock, State


def can_wait(state: State, call: Call) -> bool:
    """Whether the blocking call has exactly one correct outcome: no error, conversion, deadlock or partial overlap."""
    file, wanted = call.file, call.lock
    if wanted is None or file.removed or file.lease or wanted.description.flags & os.O_PATH:
        return False
    wrong_access = os.O_RDONLY if wanted.exclusive else os.O_WRONLY
    if wanted.op != "flock" and wanted.description.flags & os.O_ACCMODE == wrong_access:
        return False
    holds = {held for held in state.files.values() if any(lock.process is call.process for lock in held.locks)}
    if file in holds or (holds and any(process.waiting for process in state.processes.values())):
        return False
    inherited = (lock for lock in file.locks if lock.op == "ofd_setlk" and lock.description.inherited)
    if wanted.op != "flock" and any(lock.conflicts(wanted) for lock in inherited):
        return False
    return all(waiter.whole and wanted.whole for waiter in file.waiters)


def is_blocked(file: File, wanted: Lock) -> bool:
    return file.combined is not None or any(lock.conflicts(wanted) for lock in file.locks)


class Waiters:
    def __init__(self, state: State, timeout_s: float) -> None:
        self.state = state
        self.timeout_s = timeout_s
        self.calls: list[Call] = []  # In request order.

    def add(self, call: Call, directory: str) -> None:
        """Start the call and wait until the cluster has queued it.  `directory` is the root on the caller's mount."""
        worker = call.process.workers[MOUNT]
        worker.send(call.request(MOUNT))
        call.process.waiting = True
        call.file.waiters.append(call.lock)
        self.calls.append(call)
        path = os.path.join(directory, self.state.paths(call.file)[0])

        def queued() -> bool:
            count = re.search(rb"^waiters=(\d+)", os.getxattr(path, "user.holdfast.report"), re.M)
            return count is not None and int(count[1]) == len(call.file.waiters)

        if not eventually(lambda: worker.has_response() or queued(), self.timeout_s):
            raise Mismatch(f"{call.describe()}: the waiter is not in the queue of its file")

    def update(self) -> None:
        for call in list(self.calls):
            file, (on_mount, on_reference) = call.file, call.process.workers
            if file.waiters[0] is not call.lock or is_blocked(file, call.lock):
                if on_mount.has_response():
                    raise Mismatch(f"waiting {call.describe()}: {outcome(on_mount.receive().result)} before its turn",
                                   call.process.name)
                continue
            if not on_mount.has_response(self.timeout_s):
                raise Mismatch(f"waiting {call.describe()}: the free lock is not granted", call.process.name)
            got, wanted = on_mount.receive().result, on_reference.call(call.request(REFERENCE)).result
            if got != wanted:
                raise Mismatch(f"waiting {call.describe()}: {outcome(got)} instead of {outcome(wanted)}")
            call.process.waiting = False
            file.waiters.pop(0)
            self.calls.remove(call)
            self.state.record_grant(file, call.lock)

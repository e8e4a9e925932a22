"""When a mount may refuse a call that a disk performs.  Each precondition uses only the reference state."""
import os
from collections.abc import Iterator
from errno import EACCES, EAGAIN, EBUSY, EEXIST, EFBIG, EINVAL, ENOENT, EPERM, ESTALE
from typing import NamedTuple

from call import CHMOD, CHOWN, LOCKING, WRITING, Call
from differences import Difference
from state import File, State, fdinfo

SIZE_MAX = 16384


class Refusal(NamedTuple):
    difference: Difference
    errnos: tuple[int, ...]
    required: bool = False  # Success is a failure, for example because the lock would have two holders.


def refusals(state: State, call: Call) -> Iterator[Refusal]:
    if call.rename_flag == "RENAME_EXCHANGE":
        yield Refusal(Difference.LIMITS, (EINVAL,), required=call.file is not call.target)
    if any((base.description.file if base else call.process.cwd).removed for base, _ in call.paths):
        yield Refusal(Difference.DIRECTORIES, (EACCES, EPERM))
    file = call.file
    if file is None:
        return
    if call.op == "fchmod" and file.has_new_owner and call.process.uid == file.attributes.uid != 0:
        yield Refusal(Difference.CACHED, (EPERM,))
    if file.removed and file.is_regular and call.op in (*WRITING, "fchmod", "fchown", "read", "pread"):
        yield Refusal(Difference.REMOVED, (ESTALE,))
    if file.removed and file.is_directory and call.op in (*CHMOD, *CHOWN):
        yield Refusal(Difference.DIRECTORIES, (ENOENT,))
    if call.op in WRITING and file.is_regular and end_of_write(call) > SIZE_MAX:
        yield Refusal(Difference.LIMITS, (EFBIG,), required=True)
    if call.op == "rename" and is_busy(state, call, file):
        yield Refusal(Difference.BUSY, (EBUSY,))
    if call.op == "rename" and any(f and f.is_directory and f.moved_by - {call.process.mount}
                                   for f in (file, call.target)):
        yield Refusal(Difference.DIRECTORIES, (ESTALE,))
    if call.op == "link" and file.is_directory:
        yield Refusal(Difference.DIRECTORIES, (EPERM,))
    if call.op in LOCKING and call.lock:
        yield from lock_refusals(call, file)
    yield from lease_refusals(state, call, file)


def is_short_write(call: Call, result: int) -> bool:
    """Whether the mount has written only the part of the data that fits below the size limit."""
    if call.op not in ("write", "pwrite") or not 0 < result < len(call.args[1]):
        return False
    return end_of_write(call) - len(call.args[1]) + result == SIZE_MAX


def end_of_write(call: Call) -> int:
    if call.op in ("truncate", "ftruncate"):
        return int(call.args[1])
    if call.descriptor.description.flags & os.O_APPEND:  # On Linux this applies to pwrite too.
        offset = call.file.attributes.size
    elif call.op == "pwrite":
        offset = int(call.args[2])
    else:
        offset = next(int(words[1]) for words in fdinfo(call.process, call.descriptor) if words[0] == "pos:")
    return offset + len(call.args[1])


def is_busy(state: State, call: Call, source: File) -> bool:
    if source.is_directory:
        return any(file.locks or file.waiters for file in state.below(source))
    return any(lock.process.mount != call.process.mount for lock in source.locks)


def lock_refusals(call: Call, file: File) -> Iterator[Refusal]:
    wanted = call.lock
    conflicts = [lock for lock in file.locks if lock.conflicts(wanted)]
    if any(lock.same_family(wanted) for lock in conflicts):
        return  # A disk refuses the call too.
    used = {description for process, description in file.setlk_users if process is call.process}
    is_only = used <= {wanted.description} or all(lock.op != "setlk" for lock in conflicts)
    may_combine = is_only and not wanted.description.inherited and all(
        lock.description is wanted.description and lock.exclusive and lock.whole for lock in conflicts)
    if conflicts and not may_combine:
        related = any(lock.process is call.process or lock.description is wanted.description for lock in conflicts)
        yield Refusal(Difference.FAMILIES, (EAGAIN,), required=not related)
    is_holder = any(lock.op == wanted.op and lock.owner is wanted.owner for lock in file.locks)
    if file.combined and (not is_holder or file.combined.inherited):
        yield Refusal(Difference.FAMILIES, (EAGAIN,))
    if any(waiter.conflicts(wanted) for waiter in file.waiters):
        yield Refusal(Difference.ORDER, (EAGAIN,))


def lease_refusals(state: State, call: Call, file: File) -> Iterator[Refusal]:
    description = call.descriptor.description if call.descriptor else None
    if file.lease and description and description is file.lease.description and (file.removed or file.lease.linked):
        # With `files`, a non-blocking flock reports every failure as a busy lock.
        is_try = call.op == "flock" and call.lock and not call.blocking
        yield Refusal(Difference.LEASES, (EAGAIN if is_try else ESTALE,))

    # Descendants have the creator's rights only while the processes between them are alive, so they may be refused.
    if (lease := file.active_lease) and call.op in LOCKING and call.lock:
        creator_has_it_open = lease.description and state.users(lease.description)
        if description is not lease.description and (creator_has_it_open or call.process is not lease.creator):
            yield Refusal(Difference.LEASES, (EAGAIN,), required=not call.process.descends_from(lease.creator))
    if call.op == "lchown" and file.active_lease and not file.is_regular and not file.is_directory:
        yield Refusal(Difference.LEASES, (EPERM,))
    if call.op == "link" and file.is_regular and file.active_lease and file.active_lease.replaced:
        yield Refusal(Difference.LEASES, (EPERM,))
    if call.op == "rename" and call.target and file is not call.target:
        # Only an unlocked file with one name can replace a lease, and only a lease that is a regular file.
        is_plain = file.is_regular and call.target.is_regular and file.attributes.nlink == 1
        is_plain = is_plain and not file.locks and not file.waiters
        is_leased_symlink = file.active_lease and not file.is_regular and not file.is_directory
        if (call.target.active_lease and not is_plain) or is_leased_symlink:
            yield Refusal(Difference.LEASES, (EEXIST, EBUSY))
    if call.op in ("unlink", "rmdir", "rename", "link") and file is not call.target:
        for affected in (file, call.target if call.op == "rename" else None):
            if affected and (lease := affected.active_lease) and call.process is not lease.creator:
                yield Refusal(Difference.LEASES, (EPERM, EEXIST, EBUSY),
                              required=not call.process.descends_from(lease.creator))

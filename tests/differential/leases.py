"""Track which names are leases on a mount without the option `persist`."""
from call import CHMOD, CHOWN, LOCKING, Call
from state import File, Lease, State


def is_specified(call: Call) -> bool:
    """Return False for a call on a lease whose result the list of differences leaves open."""
    if call.op == "rename" and call.target and (lease := call.target.active_lease) and lease.linked:
        return False
    lease = call.file.lease if call.file else None
    if lease is None:
        return True
    if lease.linked:  # The two leases share neither contents nor locks.
        return not (call.modifies_contents or call.op in (*LOCKING, *CHMOD, *CHOWN, "getlk", "rename"))
    if call.op in (*CHMOD, *CHOWN):
        return call.process is lease.creator or call.process.uid not in (0, call.file.attributes.uid)
    if call.op in ("rename", "link"):  # The new lease could belong to the creator or to its descendant.
        return call.process is lease.creator or not call.process.descends_from(lease.creator)
    return True


def update(state: State, call: Call) -> None:
    """Apply a call that has succeeded on both sides.  The names in `state` are those after the call."""
    file, target = call.file, call.target
    if call.op in ("mkdir", "symlink"):
        call.resolve(state, 0).lease = Lease(call.process, None)
    elif call.creates_exclusively:
        description = call.process.descriptors[call.args[0]].description
        description.file.lease = Lease(call.process, description, private=description.file.attributes.mode & 0o077 == 0)
    elif call.op == "rename" and file and target and target is not file and target.is_regular and target.lease:
        # The caller has replaced the contents of its own lock file.  Any other rename onto a lease is refused.
        file.lease = Lease(target.lease.creator, target.lease.description, target.lease.private, replaced=True)
        file.was_locked = False
    elif file and (lease := file.active_lease):
        if call.op == "link":
            lease.linked = True
        elif lease.replaced and call.op in (*CHMOD, *CHOWN):
            pass
        elif call.op in CHMOD or (call.op in LOCKING and call.lock):
            file.lease = None
        elif call.changes_owner or (call.op in CHOWN and file.is_directory):
            file.lease = None
        elif call.op == "rename" and (lease.private or not call.rename_flag) and file is not target:
            if file.is_regular or (file.is_directory and target):
                file.lease = None
        elif call.op == "rename" and file.is_regular and file is not target:
            lease.published = True
    for directory in state.names.values():
        if directory.lease and directory.is_directory and state.below(directory):
            directory.lease = None


def may_keep_ctime(call: Call) -> bool:
    """Whether a successful call has left its file a lease, whose ctime need not have changed."""
    if not call.file.lease:
        return False
    return call.op in CHOWN or (call.op in ("link", "unlink", "rename") and not call.file.is_regular)


def created_by(state: State, process: object) -> dict[str, File]:
    return {path: file for path, file in state.names.items() if file.lease and file.lease.creator is process}

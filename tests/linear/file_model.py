"""Check that a history of concurrent file operations is linearizable.

The model is one directory of regular files with exclusive flock locks, as holdfast-files(7) describes it.  A call that
resolves a name takes effect in two steps, the lookup and the change, and other calls can take effect between them.

The search is that of J. Wing and C. Gong (JPDC 17, 1993), with a cache of the states that it has visited.
linearize.py cannot check these histories, because it checks one lock at a time and a rename involves two."""
from dataclasses import dataclass, field
from typing import NamedTuple

UNKNOWN = "ETIMEDOUT"  # The call may take effect at any later time, or never.
RESOLVES_NAME = ("rename", "link", "unlink")


@dataclass
class Call:
    kind: str  # create, open, flock, unlock, fsync, append, read, rename, link or unlink.
    mount: str
    process: int
    name: str = ""
    to: str = ""
    descriptor: int = 0  # Unique in the history.  The call that opens it has the same number.
    text: str = ""  # What an append writes, or what a read has returned.
    is_fenced: bool = False  # The caller has locked the descriptor and not unlocked it.
    result: str = "ok"  # Or the name of an errno.
    start_ns: int = 0
    end_ns: int = 0


@dataclass
class History:
    files: dict[str, str]  # The initial contents by name.
    calls: list[Call]
    default_mounts: set[str]  # The mounts without the option `files`.
    lost_sessions: set[str] = field(default_factory=set)  # The mounts that have lost their session.


class File(NamedTuple):
    text: str
    holder: int  # The descriptor that holds the lock, or 0.


class State(NamedTuple):
    names: frozenset[tuple[str, int]]  # Each name with an index in `files`.
    files: tuple[File, ...]
    descriptors: frozenset[tuple[int, int]]  # Each descriptor with an index in `files`.

    def at(self, name):
        return next((index for n, index in self.names if n == name), None)

    def is_removed(self, index):
        return all(i != index for _, i in self.names)

    def with_name(self, name, index):
        others = frozenset(entry for entry in self.names if entry[0] != name)
        return self._replace(names=others if index is None else others | {(name, index)})

    def with_file(self, index, **members):
        changed = self.files[index]._replace(**members)
        return self._replace(files=(*self.files[:index], changed, *self.files[index + 1:]))


class Model:
    """Each method that is named after a kind of call returns the call's result and the next state."""

    def __init__(self, history):
        self.history = history
        self.openers = {call.descriptor: call for call in history.calls if call.kind == "open"}
        # The locks that may end without an unlock: those of a lost session, and those whose holder has given up.
        self.unreliable = {call.descriptor for call in history.calls
                           if call.mount in history.lost_sessions or
                           call.kind in ("flock", "unlock") and call.result == UNKNOWN}

    def is_default(self, call):
        return call.mount in self.history.default_mounts

    def is_refused(self, call):
        """Return whether the call has failed for a reason that does not depend on the files.  It has no effect."""
        if call.mount in self.history.lost_sessions and call.result in ("EAGAIN", "ESTALE"):
            return True
        # A mount cannot rename a file while one of its lock requests is in progress.
        return call.kind == "rename" and call.result == "EBUSY" and any(
            other.kind in ("flock", "unlock") and other.mount == call.mount and other.start_ns < call.end_ns and
            (other.end_ns > call.start_ns or other.result == UNKNOWN) for other in self.history.calls)

    def create(self, state, call, _):
        if state.at(call.name) is not None:
            return "EEXIST", state
        return "ok", state._replace(files=(*state.files, File("", 0))).with_name(call.name, len(state.files))

    def open(self, state, call, _):
        if (index := state.at(call.name)) is None:
            return "ENOENT", state
        return "ok", state._replace(descriptors=state.descriptors | {(call.descriptor, index)})

    def flock(self, state, call, index):
        if self.is_default(call) and state.is_removed(index):
            # fcntl(2) reports the cause, and a non-blocking flock(2) reports a busy lock.
            return "EAGAIN" if call.result == "EAGAIN" else "ESTALE", state
        if state.files[index].holder not in (0, call.descriptor):
            return "EAGAIN", state
        return "ok", state.with_file(index, holder=call.descriptor)

    def unlock(self, state, call, index):
        return "ok", state.with_file(index, holder=0) if state.files[index].holder == call.descriptor else state

    def fsync(self, state, call, index):
        return "ok" if state.files[index].holder == call.descriptor else "ESTALE", state

    def append(self, state, call, index):
        file = state.files[index]
        if state.is_removed(index) or call.is_fenced and file.holder != call.descriptor:
            return "ESTALE", state
        return "ok", state.with_file(index, text=file.text + call.text)

    def read(self, state, call, index):
        if call.result == "ESTALE" and state.is_removed(index):
            return "ESTALE", state
        return "ok" if state.files[index].text == call.text else "other contents", state

    def rename(self, state, call, index):
        if state.at(call.to) == index:
            return "ok", state
        if state.at(call.name) != index:
            return "ENOENT", state
        holder = self.openers.get(state.files[index].holder)
        has_other_names = not state.with_name(call.name, None).is_removed(index)
        if holder is not None and holder.mount != call.mount and (call.result == "EBUSY" or not has_other_names):
            return "EBUSY", state
        return "ok", state.with_name(call.name, None).with_name(call.to, index)

    def link(self, state, call, index):
        if state.is_removed(index) and (call.result == "ENOENT" or state.at(call.to) is None):
            return "ENOENT", state
        return ("EEXIST", state) if state.at(call.to) is not None else ("ok", state.with_name(call.to, index))

    def unlink(self, state, call, index):
        if state.at(call.name) != index:
            return "ENOENT", state
        holder = self.openers.get(state.files[index].holder)
        if self.is_default(call) and holder is not None and holder.process != call.process:
            return "EPERM", state
        return "ok", state.with_name(call.name, None)

    def step(self, state, call, found):
        """Execute the next step of a call.  `found` is the file that the call's lookup found, or None.

        Return: (next state, file for the call's next step or None), or None if the recorded result is impossible."""
        if call.kind in RESOLVES_NAME and found is None:
            found = state.at(call.name)
            return (state, found) if found is not None or call.result == "ENOENT" else None
        if call.kind not in (*RESOLVES_NAME, "create", "open"):
            found = dict(state.descriptors)[call.descriptor]
        result, after = getattr(self, call.kind)(state, call, found)
        return (after, None) if call.result in (result, UNKNOWN) else None

    def losses(self, state):
        """Yield the states in which one unreliable lock has ended."""
        for index, file in enumerate(state.files):
            if file.holder != 0 and file.holder in self.unreliable:
                yield state.with_file(index, holder=0)


def find_unexplained(history):
    """Return None if the history is linearizable, and otherwise the first call whose result no order explains."""
    model = Model(history)
    calls = [call for call in history.calls if not model.is_refused(call) and
             not (call.result == UNKNOWN and call.kind in ("open", "read", "fsync"))]
    by_end = sorted((n for n, call in enumerate(calls) if call.result != UNKNOWN), key=lambda n: calls[n].end_ns)
    state = State(frozenset((name, index) for index, name in enumerate(history.files)),
                  tuple(File(text, 0) for text in history.files.values()), frozenset())
    stack = [(state, frozenset(), frozenset())]  # The state, the finished calls, and the results of lookups.
    visited = set(stack)
    furthest = 0
    while stack:
        state, finished, lookups = stack.pop()
        due = next((position for position, n in enumerate(by_end) if n not in finished), None)
        if due is None:
            return None
        furthest = max(furthest, due)
        successors = [(after, finished, lookups) for after in model.losses(state)]
        ready = [n for n, call in enumerate(calls) if n not in finished and call.start_ns <= calls[by_end[due]].end_ns]
        # The stack yields the call that returned first, because most calls take effect just before they return.
        for n in sorted(ready, key=lambda n: (calls[n].result == UNKNOWN, calls[n].end_ns), reverse=True):
            if calls[n].descriptor and calls[n].kind != "open" and calls[n].descriptor not in dict(state.descriptors):
                continue
            if (outcome := model.step(state, calls[n], dict(lookups).get(n))) is None:
                continue
            after, found = outcome
            others = frozenset(lookup for lookup in lookups if lookup[0] != n)
            successors.append((after, finished | {n}, others) if found is None else
                              (after, finished, others | {(n, found)}))
        stack += [successor for successor in successors if successor not in visited]
        visited.update(successors)
    return calls[by_end[furthest]]


def describe(history, unexplained):
    """Return the history as text, with one line for each call."""
    origin = min(call.start_ns for call in history.calls)
    lines = [f"initial files: {history.files}; mounts that lost their session: {sorted(history.lost_sessions)}"]
    for call in sorted(history.calls, key=lambda call: call.start_ns):
        arguments = " ".join(filter(None, (call.name, call.to, call.descriptor and f"fd={call.descriptor}", call.text)))
        lines.append(f"{'=>' if call is unexplained else '  '} {(call.start_ns - origin) / 1e6:9.2f} to "
                     f"{(call.end_ns - origin) / 1e6:9.2f} ms  {call.mount}/{call.process}  {call.kind} {arguments}: "
                     f"{call.result}")
    return "\n".join(lines)

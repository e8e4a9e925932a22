"""Sequences of steps, and their text form for --replay.

    observer own                    the state is compared through the caller's mount ("other": the other mount)
    top 2775 0 2000                 the mode, owner and group of the directory in which the sequence runs
    user p0 1001 1001 2000 002      the uid, gid, supplementary group and umask of p0 (default: root, 022)
    p0 open f1 d/a O_RDWR|O_CREAT   process p0 opens a path and names the descriptor f1
    p0 flock f1 exclusive wait      a blocking call; without "wait" it does not block
    p0 pwrite f1 w2*150 0           with the model of default mounts, "w2*150" is the text "w2" repeated 150 times
    p1 rename f2:a b                "f2:a" is the path "a" relative to the directory descriptor f2

p0 and p2 use the first mount, p1 and p3 the second, and a child uses the mount of its parent.  A step whose process
or descriptor does not exist is skipped, so any subset of a sequence is a valid sequence.
"""
import os
from dataclasses import dataclass, field
from typing import NamedTuple

INITIAL_PROCESSES = {"p0": 0, "p1": 1, "p2": 0, "p3": 1}  # The index of each one's mount.

# The arguments of each operation.  Those in brackets are optional.
SYNTAX = {
    "open": "NEW PATH FLAGS [MODE]", "close": "FD", "dup": "FD NEW", "fchdir": "FD",
    "fork": "CHILD", "exit": "", "kill": "",
    "read": "FD COUNT", "pread": "FD COUNT OFFSET", "write": "FD TEXT", "pwrite": "FD TEXT OFFSET",
    "lseek": "FD OFFSET WHENCE", "truncate": "PATH SIZE", "ftruncate": "FD SIZE", "fchmod": "FD MODE",
    "chmod": "PATH MODE", "chown": "PATH UID GID", "lchown": "PATH UID GID", "fchown": "FD UID GID",
    "stat": "PATH", "lstat": "PATH", "fstat": "FD",
    "flock": "FD TYPE [wait]", "setlk": "FD TYPE START LENGTH [wait]", "ofd_setlk": "FD TYPE START LENGTH [wait]",
    "getlk": "FD TYPE START LENGTH",
    "rename": "PATH PATH [FLAG]", "link": "PATH PATH", "symlink": "PATH TARGET",
    "unlink": "PATH", "mkdir": "PATH [MODE]", "rmdir": "PATH",
    # Only for default mounts.  "expire" shortens the TTL of a lease and waits, and "break" runs `holdfast break`.
    "fsync": "FD", "renew": "FD", "keep": "FD", "release": "FD", "expire": "FD", "break": "PATH",
    # Kill the daemons of both mounts.  Only the explorer generates this step, and its process does not matter.
    "restart": "",
}


class Step(NamedTuple):
    process: str
    op: str
    args: tuple[str, ...] = ()

    def __str__(self) -> str:
        return " ".join((self.process, self.op, *self.args))


RESTART = Step("p0", "restart")


class User(NamedTuple):
    uid: int = 0
    gid: int = 0
    group: int = 0
    umask: int = 0o022


@dataclass
class Sequence:
    # A comparison refreshes the caches of the mount that it uses.  "own" leaves the other mount's caches stale, and
    # "other" checks that a change is visible there at once.
    observer: str = "own"
    steps: list[Step] = field(default_factory=list)
    top: tuple[int, int, int] = (0o755, 0, 0)
    users: dict[str, User] = field(default_factory=dict)

    def __str__(self) -> str:
        users = (f"user {name} {u.uid} {u.gid} {u.group} {u.umask:03o}" for name, u in self.users.items())
        top = "top {:o} {} {}".format(*self.top)
        return "\n".join((f"observer {self.observer}", top, *users, *map(str, self.steps)))


def open_flags(text: str) -> int:
    return sum(getattr(os, flag) for flag in text.split("|"))


def expand_text(word: str) -> str:
    text, _, count = word.partition("*")
    return text * int(count or 1)


def parse(text: str) -> Sequence:
    sequence = Sequence()
    for number, line in enumerate(text.splitlines(), 1):
        words = line.partition("#")[0].split()
        if words in (["observer", "own"], ["observer", "other"]):
            sequence.observer = words[1]
        elif words[:1] == ["top"] and len(words) == 4:
            sequence.top = (int(words[1], 8), int(words[2]), int(words[3]))
        elif words[:1] == ["user"] and len(words) == 6:
            sequence.users[words[1]] = User(*map(int, words[2:5]), int(words[5], 8))
        elif words:
            if len(words) < 2 or words[1] not in SYNTAX:
                raise ValueError(f"line {number}: unknown operation; use one of {', '.join(SYNTAX)}")
            syntax = SYNTAX[words[1]]
            if not len(syntax.split()) - syntax.count("[") <= len(words) - 2 <= len(syntax.split()):
                raise ValueError(f"line {number}: wrong number of arguments; use PROCESS {words[1]} {syntax}")
            sequence.steps.append(Step(words[0], words[1], tuple(words[2:])))
    return sequence

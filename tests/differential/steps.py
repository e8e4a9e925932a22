"""Sequences of steps, and their text form for --replay.

    observer own                    the state is compared through the caller's mount ("other": the other mount)
    p0 open f1 d/a O_RDWR|O_CREAT   process p0 opens a path and names the descriptor f1
    p0 flock f1 exclusive wait      a blocking call; without "wait" it does not block
    p1 rename f2:a b                "f2:a" is the path "a" relative to the directory descriptor f2

p0 and p2 use the first mount, p1 and p3 the second, and a child uses the mount of its parent.  A step whose process
or descriptor does not exist is skipped, so any subset of a sequence is a valid sequence.
"""
from dataclasses import dataclass, field
from typing import NamedTuple

INITIAL_PROCESSES = {"p0": 0, "p1": 1, "p2": 0, "p3": 1}  # The index of each one's mount.

# The arguments of each operation.  Those in brackets are optional.
SYNTAX = {
    "open": "NEW PATH FLAGS", "close": "FD", "dup": "FD NEW", "fchdir": "FD",
    "fork": "CHILD", "exit": "", "kill": "",
    "read": "FD COUNT", "pread": "FD COUNT OFFSET", "write": "FD TEXT", "pwrite": "FD TEXT OFFSET",
    "lseek": "FD OFFSET WHENCE", "truncate": "PATH SIZE", "ftruncate": "FD SIZE", "fchmod": "FD MODE",
    "stat": "PATH", "lstat": "PATH", "fstat": "FD",
    "flock": "FD TYPE [wait]", "setlk": "FD TYPE START LENGTH [wait]", "ofd_setlk": "FD TYPE START LENGTH [wait]",
    "getlk": "FD TYPE START LENGTH",
    "rename": "PATH PATH [FLAG]", "link": "PATH PATH", "symlink": "PATH TARGET",
    "unlink": "PATH", "mkdir": "PATH", "rmdir": "PATH",
}


class Step(NamedTuple):
    process: str
    op: str
    args: tuple[str, ...] = ()

    def __str__(self) -> str:
        return " ".join((self.process, self.op, *self.args))


@dataclass
class Sequence:
    # A comparison refreshes the caches of the mount that it uses.  "own" leaves the other mount's caches stale, and
    # "other" checks that a change is visible there at once.
    observer: str = "own"
    steps: list[Step] = field(default_factory=list)

    def __str__(self) -> str:
        return "\n".join((f"observer {self.observer}", *map(str, self.steps)))


def parse(text: str) -> Sequence:
    sequence = Sequence()
    for number, line in enumerate(text.splitlines(), 1):
        words = line.partition("#")[0].split()
        if words in (["observer", "own"], ["observer", "other"]):
            sequence.observer = words[1]
        elif words:
            if len(words) < 2 or words[1] not in SYNTAX:
                raise ValueError(f"line {number}: unknown operation; use one of {', '.join(SYNTAX)}")
            syntax = SYNTAX[words[1]]
            if not len(syntax.split()) - syntax.count("[") <= len(words) - 2 <= len(syntax.split()):
                raise ValueError(f"line {number}: wrong number of arguments; use PROCESS {words[1]} {syntax}")
            sequence.steps.append(Step(words[0], words[1], tuple(words[2:])))
    return sequence

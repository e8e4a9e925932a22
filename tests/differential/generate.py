"""Choose random steps.  The choice depends on the reference state, so that most steps succeed and many interact."""
import itertools
import os
import random
from collections.abc import Callable

from refusals import SIZE_MAX
from state import File, Process, State
from steps import INITIAL_PROCESSES, SYNTAX, Step, User

NAMES = "abc"
PROCESSES_MAX = 6
WEIGHTS = {
    "open": 20, "close": 5, "dup": 1.5, "fchdir": 1, "fork": 1.5, "exit": 1, "kill": 0.5,
    "read": 2, "pread": 2, "write": 5, "pwrite": 2, "lseek": 2, "truncate": 1, "ftruncate": 1.5, "fchmod": 1,
    "chmod": 3, "chown": 2, "lchown": 0.5, "fchown": 1,
    "stat": 1, "lstat": 1, "fstat": 2,
    "flock": 14, "setlk": 7, "ofd_setlk": 4, "getlk": 3,
    "rename": 9, "link": 5, "symlink": 1.5, "unlink": 5, "mkdir": 3, "rmdir": 1.5,
}
OPEN_FLAGS = {"O_TRUNC": 0.1, "O_APPEND": 0.2, "O_NOFOLLOW": 0.1, "O_PATH": 0.04}
TEAM = 2000
# Root, a user with TEAM as a supplementary group, one with TEAM as the primary group, and one outside TEAM.
USERS = ((0, 0, 0), (1001, 1001, TEAM), (1002, TEAM, 1002), (1003, 1003, 2001))
UMASKS = (0, 0, 0, 0o002, 0o002, 0o007, 0o022, 0o077)
TOP_MODES = (0o777, 0o777, 0o1777, 0o2777, 0o3777, 0o2775, 0o3770)
FILE_MODES = "666 664 660 644 640 606 600 444 222 755 0".split()
DIRECTORY_MODES = "777 775 770 755 733 766 700 555 1777 1770 2777 2775 2770 3777 4777".split()


class Generator:
    def __init__(self, seed: int, excluded: list[str]) -> None:
        self.random = random.Random(seed)
        self.length = self.random.randint(10, 26)
        self.observer = self.random.choice(("own", "other"))
        self.n_labels = 0
        choice = self.random.choice
        self.top = (choice(TOP_MODES), choice((0, 0, 1001)), TEAM)
        # In some sequences few calls are denied, so that the users' locks and renames interact.
        umasks = (0,) if self.chance(0.3) else UMASKS
        users = self.random.sample(USERS, self.random.randint(2, 4))
        users += self.random.choices(users, k=len(INITIAL_PROCESSES) - len(users))
        self.users = {name: User(*user, choice(umasks)) for name, user in zip(INITIAL_PROCESSES, users)}
        weights = {op: 0 if op in excluded else weight for op, weight in WEIGHTS.items()}
        # Each sequence has its own emphasis.  With one kind of lock, fewer calls end in an allowed refusal.
        for op in self.random.choice(((), ("flock",), ("setlk", "ofd_setlk", "getlk"))):
            weights[op] = 0
        if self.chance(0.3):
            for op in ("mkdir", "rmdir", "fchdir"):
                weights[op] *= 4
        self.ops, self.cumulative_weights = list(weights), list(itertools.accumulate(weights.values()))

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def label(self, prefix: str) -> str:
        self.n_labels += 1
        return f"{prefix}{self.n_labels}"

    def step(self, state: State) -> Step | None:
        """Return None if the chosen operation has nothing to act on."""
        op = self.random.choices(self.ops, cum_weights=self.cumulative_weights)[0]
        if SYNTAX[op].startswith("FD"):
            return self.descriptor_step(state, op)
        names = [name for name in {**INITIAL_PROCESSES, **state.processes} if name not in state.exited]
        if op in ("fork", "exit", "kill"):
            if not state.processes or not 2 < len(names) < PROCESSES_MAX:
                return None
            return Step(self.random.choice(list(state.processes)), op, (self.label("c"),) if op == "fork" else ())
        if op not in ("open", "mkdir", "symlink") and not state.names:
            return None
        return self.path_step(state, op, self.random.choice(names))

    def descriptor_step(self, state: State, op: str) -> Step | None:
        choices = [(process.name, label, description.file) for process in state.processes.values()
                   for label, (description, _) in process.descriptors.items()]
        if op == "fchdir" or self.chance(0.9):
            choices = [choice for choice in choices if choice[2].is_directory == (op == "fchdir")]
        if not choices:
            return None
        name, label, file = self.random.choice(choices)
        return Step(name, op, (label, *self.descriptor_arguments(op, file)))

    def descriptor_arguments(self, op: str, file: File) -> tuple[str, ...]:
        choice = self.random.choice
        if op in ("flock", "setlk", "ofd_setlk", "getlk"):
            kind = choice(("exclusive",) * 4 + ("shared",) * 3 + ("unlock",) * (op != "getlk" and bool(file.locks)) * 2)
            span = () if op == "flock" else ("0", "0") if self.chance(0.5) else (choice("0123"), choice("0123"))
            wait = op != "getlk" and kind != "unlock" and self.chance(0.3 if file.locks else 0.1)
            return (kind, *span, *("wait",) * wait)
        if op in ("read", "pread"):
            return (choice(("2", "64")), *(self.offset(),) * (op == "pread"))
        if op in ("write", "pwrite"):
            return (self.label("w" * self.random.randint(1, 4)), *(self.offset(),) * (op == "pwrite"))
        if op == "lseek":
            return choice(((self.offset(), "SEEK_SET"), ("0", "SEEK_CUR"), ("0", "SEEK_END"), ("-1", "SEEK_END")))
        if op == "ftruncate":
            return (self.offset(),)
        if op == "fchmod":
            return (self.mode(file.is_directory),)
        if op == "fchown":
            return self.owner()
        return (self.label("f"),) if op == "dup" else ()

    def mode(self, is_directory: bool) -> str:
        return self.random.choice(DIRECTORY_MODES if is_directory else FILE_MODES)

    def owner(self) -> tuple[str, str]:
        uid, gid, group = self.random.choice(list(self.users.values()))[:3]
        new = self.random.choice(((uid, -1), (uid, gid), (-1, gid), (-1, group), (-1, TEAM)))
        return str(new[0]), str(new[1])

    def offset(self) -> str:
        if self.chance(0.08):
            return str(SIZE_MAX + self.random.randint(-6, 2))
        return str(self.random.choice((0, 0, 1, 3, 8)))

    def path_step(self, state: State, op: str, name: str) -> Step:
        process = state.processes.get(name)

        def path(p_existing: float, suits: Callable[[File], bool] = lambda _: True) -> str:
            existing = [path for path, file in state.names.items() if suits(file)]
            chosen = self.random.choice(existing) if existing and self.chance(p_existing) else self.any_path(state)
            return self.relative(state, process, chosen, with_descriptor=op != "truncate")

        if op == "open":
            kind = self.random.choices(("existing", "create", "exclusive", "directory"), (5, 5, 1.5, 1.5))[0]
            if kind == "directory" and any(file.is_directory for file in state.names.values()):
                args = (self.label("f"), path(0.9, lambda file: file.is_directory),
                        self.random.choice(("O_RDONLY|O_DIRECTORY", "O_PATH|O_DIRECTORY", "O_RDONLY")))
            else:
                args = (self.label("f"), path({"existing": 0.95, "exclusive": 0}.get(kind, 0.5),
                                              lambda file: not file.is_directory), self.open_flags(kind, state))
        elif op == "rename":
            flag = self.random.choices(((), ("RENAME_NOREPLACE",), ("RENAME_EXCHANGE",)), (40, 9, 1))[0]
            args = (path(0.95), path(0.2), *flag)
        elif op == "link":
            args = (path(0.95, lambda file: not file.is_directory), path(0))
        elif op == "symlink":
            args = (path(0), self.any_path(state))
        elif op == "truncate":
            args = (path(0.9), self.offset())
        elif op == "chmod":
            is_directory = self.random.choice(list(state.names.values())).is_directory
            args = (path(0.95, lambda file: file.is_directory == is_directory), self.mode(is_directory))
        elif op in ("chown", "lchown"):
            args = (path(0.95), *self.owner())
        elif op in ("unlink", "rmdir"):
            args = (path(0.9, lambda file: file.is_directory == (op == "rmdir")),)
        else:
            args = (path(0 if op == "mkdir" else 0.8),)
        if op in ("open", "mkdir") and self.chance(0.4 if op == "mkdir" else 0.15):
            args += (self.mode(op == "mkdir"),)
        return Step(name, op, args)

    def open_flags(self, kind: str, state: State) -> str:
        flags = self.random.choices(("O_RDWR", "O_RDONLY", "O_WRONLY"), (8, 1, 1))
        if kind == "exclusive":
            flags += ["O_CREAT", "O_EXCL"]
        elif kind == "create" or not state.names:
            flags.append("O_CREAT")
        elif self.chance(0.03):
            flags.append("O_DIRECTORY")
        return "|".join(flags + [flag for flag, probability in OPEN_FLAGS.items() if self.chance(probability)])

    def any_path(self, state: State) -> str:
        """Return a path that may or may not exist.  Its parent is rarely a file or a symbolic link."""
        parents = [path + "/" for path, file in state.names.items()
                   if path.count("/") < 2 and (file.is_directory or self.chance(0.04 if file.is_regular else 0.3))]
        return self.random.choice(["", *parents]) + self.random.choice(NAMES)

    def relative(self, state: State, process: Process | None, path: str, with_descriptor: bool) -> str:
        """Express the path relative to a directory descriptor or to the working directory of the process."""
        if process is None:
            return path
        bases = [(f"{label}:", description.file) for label, (description, _) in process.descriptors.items()
                 if with_descriptor and description.file.is_directory]
        prefix, base = self.random.choice(bases) if bases and self.chance(0.6) else ("", process.cwd)
        if base is state.root:
            return prefix + path
        for directory in state.paths(base):
            if path.startswith(directory + "/"):
                return prefix + path[len(directory) + 1:]
        return prefix + os.path.basename(path)

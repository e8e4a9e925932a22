"""Choose random steps of ordinary programs.  Few names are in use, so that most steps interact."""
import os
import random

from call import LOCKING
from ordinary.trial import COMMAND_WORDS, Directory
from steps import SYNTAX, Step, User

WEIGHTS = {
    "open": 16, "close": 9, "flock": 16, "setlk": 16, "ofd_setlk": 16,
    "write": 12, "pwrite": 2, "read": 6, "pread": 5, "lseek": 7, "ftruncate": 4, "truncate": 2,
    "fstat": 3, "stat": 2, "lstat": 1, "rename": 6, "link": 3, "symlink": 2, "unlink": 4,
}
NAMES = ("a", "b", "c.lock")  # Without O_EXCL, the name of a lock file has no special meaning for a regular file.


class OrdinaryGenerator:
    def __init__(self, seed: int, excluded: list[str]) -> None:
        self.random = random.Random(seed)
        self.length = self.random.randint(20, 40)
        self.observer = self.random.choice(("own", "other"))
        self.top = (0o755, 0, 0)
        self.users = dict.fromkeys(("p0", "p1", "p2")[:self.random.randint(1, 3)], User())
        # A sequence has one kind of lock, because flock and fcntl locks exclude each other only on a mount.
        locking = self.random.choice(("flock", *LOCKING))
        self.weights = {op: weight for op, weight in WEIGHTS.items()
                        if op not in excluded and (op == locking or op not in LOCKING)}
        self.n_labels = 0

    def label(self, prefix: str) -> str:
        self.n_labels += 1
        return f"{prefix}{self.n_labels}"

    def step(self, directory: Directory) -> Step | None:
        """Return None if the chosen operation has nothing to act on."""
        choice = self.random.choice
        op = self.random.choices(list(self.weights), list(self.weights.values()))[0]
        if SYNTAX[op].startswith("FD"):
            if not directory.descriptors:
                return None
            label = choice(list(directory.descriptors)[-4:])
            return Step(directory.descriptors[label].process, op, (label, *self.descriptor_arguments(op)))
        process, existing = choice(list(self.users)), sorted(os.listdir(directory.path))
        if op == "open":
            return Step(process, op, (self.label("f"), choice((*NAMES, *existing)), self.open_flags()))
        if not existing:
            return None
        name = choice(NAMES[:2] if op == "symlink" else existing if self.random.random() < 0.95 else NAMES)
        if op in ("rename", "link", "symlink"):
            return Step(process, op, (name, choice([other for other in NAMES if other != name])))
        return Step(process, op, (name, choice("003")) if op == "truncate" else (name,))

    def open_flags(self) -> str:
        access = self.random.choice(("O_RDWR",) * 4 + ("O_RDONLY", "O_WRONLY"))
        chances = {"O_CREAT": 0.85} | ({} if access == "O_RDONLY" else {"O_TRUNC": 0.15, "O_APPEND": 0.25})
        return "|".join((access, *(flag for flag, chance in chances.items() if self.random.random() < chance)))

    def descriptor_arguments(self, op: str) -> tuple[str, ...]:
        choice = self.random.choice
        if op in LOCKING:
            kind = choice(("exclusive",) * 4 + ("shared",) * 2 + ("unlock",))
            return (kind,) if op == "flock" else (kind, *choice((("0", "0"),) * 3 + (("0", "1"), ("1", "2"))))
        if op in ("write", "pwrite"):
            text = choice(COMMAND_WORDS) if self.random.random() < 0.25 else self.label("w")
            return (text,) if op == "write" else (text, choice("0025"))
        if op == "lseek":
            return "0", choice(("SEEK_END", "SEEK_END", "SEEK_SET"))
        return {"read": (choice(("2", "64")),), "pread": ("64", "0"), "ftruncate": (choice("003"),)}.get(op, ())

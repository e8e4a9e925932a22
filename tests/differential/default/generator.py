"""Choose random steps for default mounts.  Few names are in use, so that most steps interact."""
import random

from call import LOCKING
from default.model import Model
from default.objects import File
from generate import TEAM, UMASKS, USERS
from steps import INITIAL_PROCESSES, SYNTAX, Step, User

WEIGHTS = {
    "open": 18, "close": 6, "fork": 0.7, "flock": 16, "setlk": 10, "ofd_setlk": 4,
    "pwrite": 11, "ftruncate": 1.5, "pread": 5, "fstat": 3, "fsync": 1, "stat": 2,
    "link": 6, "rename": 6, "unlink": 8, "renew": 2, "keep": 0.7, "release": 1.3, "expire": 5, "break": 1,
    "fchmod": 0.7,
}
NAME_SETS = (("a", "b", "c"),) * 3 + (("a.lock", "b", "c.pid"), ("a", "b.lck", "c"), ("a.pid", "b.lock", "c"))
TOP_MODES = (0o777, 0o777, 0o777, 0o1777, 0o1777, 0o2775, 0o755)


class DefaultGenerator:
    def __init__(self, seed: int, excluded: list[str]) -> None:
        self.random = random.Random(seed)
        choice = self.random.choice
        self.length = self.random.randint(13, 29)
        self.observer = choice(("own", "other"))
        users = self.random.sample(USERS, self.random.randint(1, 3))
        self.top = (choice(TOP_MODES), users[0][0], TEAM)
        umasks = choice(((0,), (0, 0o022), UMASKS))
        names = list(INITIAL_PROCESSES)[:self.random.randint(2, 4)]
        self.users = {name: User(*users[n % len(users)], choice(umasks)) for n, name in enumerate(names)}
        omitted = (*excluded, *choice(((), ("flock",), ("setlk", "ofd_setlk"), ("setlk", "ofd_setlk"))))
        self.weights = {op: weight for op, weight in WEIGHTS.items() if op not in omitted}
        self.lease_chance = choice((0, 0.15, 0.4))
        self.names = choice(NAME_SETS)
        if self.names != NAME_SETS[0]:  # The suffix of a name matters only for a lease.
            self.lease_chance = choice((0.4, 0.7))
        self.pins_leases = seed % 8 == 0 and "renew" in self.weights  # Other sequences rarely lock a pinned lease.
        if self.pins_leases:
            self.lease_chance = 0.7
            self.weights |= {op: 4 for op in ("fork", "release") if op in self.weights}
        self.n_labels = 0

    def chance(self, probability: float) -> bool:
        return self.random.random() < probability

    def label(self, prefix: str) -> str:
        self.n_labels += 1
        return f"{prefix}{self.n_labels}"

    def step(self, model: Model) -> Step | None:
        """Return None if the chosen operation has nothing to act on."""
        choice = self.random.choice
        leases = [file for file in model.names.values() if file.lease and self.pins_leases]
        if leases and self.chance(0.6):
            return self.owner_step(model, choice(leases))
        op = self.random.choices(list(self.weights), list(self.weights.values()))[0]
        if SYNTAX[op].startswith("FD"):
            return self.descriptor_step(model, op)
        process = choice(list({**self.users, **model.processes}))
        if op == "fork":
            return Step(process, op, (self.label("c"),))
        if op == "open":
            name = choice((*self.names[:1] * 3, self.names[1], *model.names))
            return Step(process, op, (self.label("f"), name, self.open_flags(name in model.names)))
        if not model.names:
            return None
        name = choice(list(model.names) if self.chance(0.95) else self.names)
        if (file := model.names.get(name)) and file.is_held and self.chance(0.6):
            process = (file.lease.opener if file.lease else choice(file.locks).process).name
        if op in ("link", "rename"):
            return Step(process, op, (name, choice([other for other in self.names if other != name])))
        return Step(process, op, (name,))

    def owner_step(self, model: Model, file: File) -> Step | None:
        """Let an owner of a lease pin it, open it again or lock it."""
        choice = self.random.choice
        process = choice([process for process in model.processes.values() if process.descends_from(file.lessee)])
        labels = [label for label, d in process.descriptors.items() if model.lock_target(d) is file]
        if not labels or self.chance(0.25):
            return Step(process.name, "open", (self.label("f"), model.names_of(file)[0], "O_RDWR"))
        op = choice([op for op in LOCKING if op in self.weights] or ["renew"]) if file.is_pinned else "renew"
        return Step(process.name, op, (choice(labels), *self.descriptor_arguments(op)))

    def descriptor_step(self, model: Model, op: str) -> Step | None:
        choices = [(process.name, label, d) for process in model.processes.values()
                   for label, d in process.descriptors.items()
                   if op not in ("expire", "fchmod") or (d.file and d.file.lease is d)]
        if not choices:
            return None
        if op in LOCKING and self.chance(0.5):  # Prefer a request that has to wait.
            choices = [(name, label, d) for name, label, d in choices
                       if (file := model.lock_target(d)) and file.is_held and not model.holds(d)] or choices
        name, label, _ = self.random.choice(choices)
        return Step(name, op, (label, *self.descriptor_arguments(op)))

    def open_flags(self, exists: bool) -> str:
        flags = [self.random.choice(("O_RDWR",) * 6 + ("O_RDONLY", "O_WRONLY"))]
        if self.chance(0.5 if exists else 0.97):
            flags += ["O_CREAT"] + ["O_EXCL"] * self.chance(self.lease_chance)
        if flags[0] != "O_RDONLY":
            flags += [flag for flag in ("O_TRUNC", "O_APPEND") if self.chance(0.15)]
        return "|".join(flags)

    def descriptor_arguments(self, op: str) -> tuple[str, ...]:
        choice = self.random.choice
        if op in LOCKING:
            kind = choice(("exclusive",) * 5 + ("shared", "unlock") * 2)
            span = () if op == "flock" else ("0", "0") if self.chance(0.7) else (choice("012"), choice("012"))
            return (kind, *span, *("wait",) * (kind != "unlock" and self.chance(0.6)))
        if op == "pwrite":
            return self.label("w") + "*130" * self.chance(0.12), choice("0013")  # The long text exceeds a note.
        if op == "fchmod":
            return (choice(("666", "644")),)
        if op == "ftruncate":
            return (choice("002"),)
        return ("64", "0") if op == "pread" else ()

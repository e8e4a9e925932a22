"""Run one sequence of the explorer: a path to a known state, some moves, and probes of the resulting state."""
from collections.abc import Iterator

from default.trial import DefaultTrial
from explorer.fingerprint import History
from explorer.scenes import Scene
from search import start_trial
from steps import Sequence, Step
from trial import Setup, Statistics


class Walk:
    """A context manager for a trial that records its steps, so that `tests/differential/run` can replay them."""

    def __init__(self, setup: Setup, scene: Scene) -> None:
        observer = "other" if setup.is_default else "own"
        users = {name: user for name, user in scene.users.items() if name in scene.moves}
        self.sequence = Sequence(observer, [], (scene.top_mode, 0, 0), users)
        self.trial = start_trial(setup, self.sequence, Statistics())
        self.state = self.trial.state
        self.history = History()

    def __enter__(self) -> "Walk":
        self.trial.__enter__()
        return self

    def __exit__(self, *_: object) -> None:
        self.trial.__exit__()

    @property
    def is_predicted(self) -> bool:
        """False after a step whose result the model leaves open.  Only conclude() can follow such a step."""
        return not (isinstance(self.trial, DefaultTrial) and self.trial.unpredicted)

    def play(self, steps: list[Step], compares_state: bool = True) -> None:
        """Make the calls and check their results.  Raise Mismatch if a mount differs from the prediction."""
        if isinstance(self.trial, DefaultTrial):
            self.trial.compares_state = compares_state
        for step in steps:
            self.sequence.steps.append(step)
            is_applicable = self.trial.run(step)
            if not self.is_predicted:
                return
            if is_applicable:
                self.history.record(self.state, step)
            else:
                self.sequence.steps.pop()

    def probes(self) -> Iterator[Step]:
        """Yield the calls that show what only a default mount knows: its descriptors and the locks on its leases."""
        for process in list(self.state.processes.values()):
            for label, d in list(process.descriptors.items()):
                yield Step(process.name, "fstat", (label,))
                yield Step(process.name, "pread", (label, "64", "0"))
                if d.is_lost:
                    yield Step(process.name, "release", (label,))
                    yield Step(process.name, "flock", (label, "exclusive"))
        for name, file in self.state.names.items():
            if file.lease and file.is_pinned:
                label = f"probe_{name}"
                yield Step(file.lessee.name, "open", (label, name, "O_RDWR"))
                yield Step(file.lessee.name, "ofd_setlk", (label, "exclusive", "0", "0"))
                yield Step(file.lessee.name, "flock", (label, "exclusive"))

    def conclude(self) -> None:
        """Check that the mounts are in the predicted state."""
        if isinstance(self.trial, DefaultTrial) and self.is_predicted:
            for step in self.probes():
                self.play([step], compares_state=False)
                if not self.is_predicted:  # The model has not made this probe, so the others are still valid.
                    self.trial.unpredicted.clear()
                    self.sequence.steps.pop()
        self.trial.finish()

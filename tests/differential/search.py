"""Run many sequences, shrink the failing ones, and report the totals."""
import time
from collections import defaultdict

from default.generator import DefaultGenerator
from default.trial import DefaultTrial
from differences import Difference
from failure import Mismatch
from generate import Generator
from ordinary.generator import OrdinaryGenerator
from ordinary.trial import OrdinaryTrial
from shrink import shrink
from steps import RESTART, Sequence
from trial import Setup, Statistics, Trial

ATTEMPTS_PER_STEP = 20
SHRINK_TIMEOUT_S = 0.2  # Keeps shrinking fast.  The result is confirmed with the full timeout.


def start_trial(setup: Setup, sequence: Sequence, statistics: Statistics) -> Trial | DefaultTrial | OrdinaryTrial:
    kind = OrdinaryTrial if setup.is_ordinary else DefaultTrial if setup.is_default else Trial
    return kind(setup, sequence, statistics)


def replay(setup: Setup, sequence: Sequence, statistics: Statistics) -> Mismatch | None:
    try:
        with start_trial(setup, sequence, statistics) as trial:
            for step in sequence.steps:
                if step.op == RESTART.op:
                    setup.restart_daemons()
                else:
                    trial.run(step)
            trial.finish()
    except Mismatch as mismatch:
        return mismatch
    return None


def print_failure(setup: Setup, title: str, sequence: Sequence, mismatch: Mismatch) -> None:
    """Print a failing sequence in minimized form."""
    def reproduce(candidate: Sequence) -> Mismatch | None:
        result = replay(setup, candidate, Statistics())
        return result if result and result.kind == mismatch.kind else None

    timeout_s, setup.timeout_s = setup.timeout_s, min(setup.timeout_s, SHRINK_TIMEOUT_S)
    shrunk = shrink(sequence, lambda candidate: reproduce(candidate) is not None)
    setup.timeout_s = timeout_s
    if confirmed := reproduce(shrunk):
        print(f"# {title}: {confirmed}\n# shrunk from {len(sequence.steps)} steps\n{shrunk}\n", flush=True)
    else:
        print(f"# {title}: {mismatch}\n# not shrunk: the failure is intermittent\n{sequence}\n", flush=True)


class Search:
    def __init__(self, setup: Setup, excluded: list[str]) -> None:
        self.setup = setup
        self.excluded = excluded
        self.statistics = Statistics()
        self.n_sequences = 0
        self.failures: dict[str, list[int | str]] = defaultdict(list)  # Seeds and file names by kind of failure.
        self.started = time.monotonic()

    def run(self, seed: int) -> Sequence:
        """Run the sequence of one seed.  The first failure of each kind is shrunk and printed."""
        kind = OrdinaryGenerator if self.setup.is_ordinary else DefaultGenerator if self.setup.is_default else Generator
        generator = kind(seed, self.excluded)
        sequence = Sequence(generator.observer, [], generator.top, generator.users)
        self.n_sequences += 1
        try:
            with start_trial(self.setup, sequence, self.statistics) as trial:
                for _ in range(generator.length * ATTEMPTS_PER_STEP):
                    if step := generator.step(trial.state):
                        sequence.steps.append(step)
                        if not trial.run(step):
                            sequence.steps.pop()
                    if len(sequence.steps) == generator.length:
                        break
                trial.finish()
        except Mismatch as mismatch:
            self.failures[mismatch.kind].append(seed)
            if len(self.failures[mismatch.kind]) == 1:
                print_failure(self.setup, f"seed {seed}", sequence, mismatch)
        return sequence

    def repeat(self, name: str, sequence: Sequence) -> None:
        """Run a stored sequence.  A seed cannot replace it, because each change of the generator alters all seeds."""
        self.n_sequences += 1
        if mismatch := replay(self.setup, sequence, self.statistics):
            self.failures[mismatch.kind].append(name)
            print(f"# {name}: {mismatch}\n", flush=True)

    def print_totals(self) -> None:
        statistics, seconds = self.statistics, time.monotonic() - self.started
        print(f"{self.n_sequences} sequences, {statistics.steps.total()} steps ({statistics.succeeded.total()} "
              f"succeeded, {statistics.waits} waited) in {seconds:.1f} s, {self.n_sequences / seconds:.0f} sequences/s")
        print("succeeded/run: " + ", ".join(f"{op} {statistics.succeeded[op]}/{count}"
                                            for op, count in statistics.steps.most_common()))
        if self.setup.is_ordinary:
            print(f"allowed differences: {statistics.reports} reads of a report, {statistics.vanished} locks that "
                  f"left no name, {statistics.refused} refused calls")
        else:
            print(f"{statistics.denied} calls were denied on both sides")
            self.print_exceptions()
        if self.failures:
            print("failures:")
        for kind, seeds in sorted(self.failures.items(), key=lambda item: -len(item[1])):
            print(f"{len(seeds):9}  {kind}; seeds {', '.join(map(str, seeds[:3]))}")

    def print_exceptions(self) -> None:
        statistics = self.statistics
        if self.setup.is_default:
            print(f"calls whose result the model leaves open: {statistics.unpredicted} were checked only for "
                  f"exclusion and stray writes, {statistics.skipped} were skipped")
        else:
            print(f"the ctime had changed in {statistics.ctimes[True]} of {statistics.ctimes.total()} comparisons")
            print("allowed differences:")
            for difference in Difference:
                print(f"{statistics.differences[difference]:9}  {difference.title}")

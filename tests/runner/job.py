"""One entry of the queue, and its result."""
import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent
ROOT = TESTS.parent
SKIPPED = 77  # The exit status of a test that the host cannot run.
TOTALS = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.M)


@dataclass
class Job:
    name: str  # Only the repetitions of one job share a name.
    command: list[str]  # Runs in the project's root.
    seconds: float = 0  # The usual duration.  The longest jobs start first.
    limit_s: int = 900  # Only catches a job that hangs.
    env: dict[str, str] = field(default_factory=dict)
    has_totals: bool = False  # The job runs several tests, and prints "N passed, N failed".
    is_alone: bool = False  # The job needs the whole machine.  Such jobs run last, in their given order.
    is_background: bool = False  # The job only computes, so it yields the processors to the others.
    is_quiet: bool = False  # The job runs in the quiet lane, where the queue runs at most one job for each core.
    is_pinned: bool = False  # The quiet job stays on one processor, which no other pinned job of the queue uses.
    repetition: int = 0  # Counts from 1 if the job is repeated.

    @property
    def label(self) -> str:
        """Unique in a queue."""
        return f"{self.name}#{self.repetition}" if self.repetition else self.name


@dataclass
class Result:
    passed: int
    failed: int
    skipped: int
    skips: list[str]  # The reasons.
    seconds: float = 0
    cpu_seconds: float = 0


def result_of(job: Job, status: int, output: str) -> Result:
    """Count a job's tests.  A job with a bad exit status fails, whatever it has printed."""
    skips = [" ".join(line.split()) for line in re.findall(r"^skipped[ :] *(?:[\d.]+ s +)?(.*)", output, re.M)]
    if status == SKIPPED:
        return Result(0, 0, 1, skips[-1:])
    if not job.has_totals:  # A unit test prints a line for each function that it skips.
        return Result(int(status == 0), int(status != 0), len(skips), skips)
    passed, failed, skipped = (int(n or 0) for n in [("0", "0", "0"), *TOTALS.findall(output)][-1])
    return Result(passed, max(failed, int(status != 0 or passed + skipped == 0)), skipped, skips)


def isolated(*command: object, on_disk: bool = False) -> list[str]:
    return [str(TESTS / "isolate"), *(["--disk"] if on_disk else []), *map(str, command)]


def python(*arguments: object) -> list[str]:
    return [sys.executable, *map(str, arguments)]


def declared_seconds(script: Path | str) -> int:
    """Return the duration that a test's script states in a line "# seconds: N", or a typical one."""
    found = re.search(r"^# seconds: (\d+)$", Path(script).read_text("utf-8"), re.M)
    return int(found[1]) if found else 5


def declares_quiet(script: Path | str) -> bool:
    """Return whether a test's script has the line "# quiet: yes", because it checks a margin of real time."""
    return "# quiet: yes" in Path(script).read_text("utf-8").splitlines()

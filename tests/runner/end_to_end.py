"""The jobs of the cluster cases and the mount tests."""
from pathlib import Path

from cases import Case
from runner.job import TESTS, Job, declared_seconds, declares_quiet, isolated, python
from seed import SEED

MOUNT_TESTS = TESTS / "e2e" / "fs"


def is_sanitized(build: Path) -> bool:
    """Every build has -fsanitize-coverage, with which a unit test counts steps, so the equals sign matters."""
    return b"-fsanitize=" in (build / "build.ninja").read_bytes()


def has_line(case: Case, line: str) -> bool:
    return line in Path(case.path).read_text("utf-8").splitlines()


class EndToEnd:
    """Creates the jobs for one build.  `tiers`: those of the run, which some cases test more thoroughly."""

    def __init__(self, build: Path, tiers: tuple[str, ...] = ("e2e",)):
        self.build = build.resolve()
        self.is_slow = is_sanitized(build)
        self.env = {"HOLDFAST_TEST_TIERS": ",".join(tiers), **({"HOLDFAST_TEST_SLOW": "1"} if self.is_slow else {})}

    def case(self, case: Case) -> Job:
        # Smoke tests write to the real disk, so that every run covers real syncs.  Stress tests measure the machine.
        return Job(case.name, isolated(*case.command(str(self.build)), on_disk="smoke" in case.tiers),
                   declared_seconds(case.path), env=self.env, is_alone="stress" in case.tiers,
                   is_quiet=declares_quiet(case.path))

    def module(self, name: str, functions: tuple[str, ...] = ()) -> Job:
        """`functions`: run only the tests whose MODULE.FUNCTION starts with one of these."""
        script = MOUNT_TESTS / f"{name}.py"
        return Job(name, isolated(*python(MOUNT_TESTS / "run", self.build, *(functions or [name + "."]))),
                   declared_seconds(script), limit_s=1800, env=self.env, has_totals=True,
                   is_quiet=declares_quiet(script))

    def modules(self) -> list[Job]:
        return [self.module(path.stem) for path in sorted(MOUNT_TESTS.glob("fs_*.py"))]

    def chaos(self) -> Job:
        command = python(TESTS / "chaos", "--build", self.build, "--minutes", "0.5", "--seed", SEED)
        return Job("chaos", isolated(*command, on_disk=True), env=self.env, is_alone=True)

"""Adapts the end-to-end tests of the previous release to the current programs, and makes jobs of them.

`python3 -m old_tests NAME COMMAND...` runs one job and interprets its output."""
import functools
import hashlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NoReturn

from cases import variants
from cluster import PROGRAMS
from released import PREVIOUS
from runner.end_to_end import is_sanitized
from runner.job import SKIPPED, TESTS, Job, declared_seconds, declares_quiet, isolated
from selection import EXCLUDED, MIXED, REAL_TIME, SHORT

HERE = TESTS / "released"
UPGRADE_STEPS = HERE / "upgrade-steps"
NODES = {"holdfastd"}
CLIENTS = {"mount.holdfast", "holdfast", "holdfast-gateway", "holdfast-bench"}
CURRENT = {None: NODES | CLIENTS, "nodes": CLIENTS, "clients": NODES}  # By the value of --old.
MOUNT_RESULT = re.compile(r"^(passed|failed|skipped) +([\d.]+) s +(\S+)(?:: (.*))?\n", re.M)
MOUNT_TOTALS = re.compile(r"^\d+ passed, (\d+) failed, \d+ skipped$", re.M)
# Changes to the release's test harness, as (file in tests/e2e, old text, new text).  None changes a test's assertions.
HARNESS_EDITS = (
    # The raw clients must declare a feature level, or the current programs refuse them as older than 1.0.0.
    ("lib/wire.py", "field(4, client_host)", "field(4, client_host) + field(5, 10)"),
    ("lib/run_entries.py", "field(2, 1) + field(7, key)", "field(2, 1) + field(5, 10) + field(7, key)"),
    # Many tests inspect their own lock, whose holder now reads its file.  The attribute has the same report.
    ("fs/mountlib.py", 'return dict(line.rstrip("\\n").split("=", 1) for line in f)',
     """text = f.read()
    if not text.startswith("owner="):
        with contextlib.suppress(OSError):
            text = os.getxattr(path, "user.holdfast.report").decode()
    return dict(line.split("=", 1) for line in text.split("\\n") if line)"""),
    ("lib/cluster.py", 'return dict(line.split("=", 1) for line in text.splitlines() if "=" in line)',
     """if not text.startswith("owner="):
            with contextlib.suppress(OSError):
                text = os.getxattr(self.path(name), "user.holdfast.report").decode()
        return dict(line.split("=", 1) for line in text.splitlines() if "=" in line)"""),
    # The tests hold locks in their own process, and break locks in order to free them.  Both need an upgrade step.
    ("lib/cluster.py", "        options = self.all_options()\n", """        options = self.all_options()
        if os.environ["HOLDFAST_TEST_OLD"] != "clients" and not re.search(r"\\b(protect|lost|grace)", options):
            options = (options + ",noprotect").lstrip(",")
"""),
    ("lib/cluster.py", '*map(str, arguments), "--cluster",',
     '*map(str, arguments), '
     '*["--now"] * (arguments[:1] == ("break",) and os.environ["HOLDFAST_TEST_OLD"] != "clients"), "--cluster",'),
    ("run_command/case_run_at_least.py", '"--grace", "0"', '"--grace", "1s"'),  # So does a grace period of 0.
    *((name, '"--grace", "0"', '"--grace", "1ms"')
      for name in ("case_run.py", "run_command/case_run_descendants.py", "run_command/case_run_names.py")),
    ("run_command/case_run_daemons.py", '("0", False)', '("1ms", False)'),
    # The release's manual says that JSON can get new fields.
    ("lib/json_shapes.py", 'sorted(value.keys() - SHAPES[shape].keys() - {"format"})', "[]"),
    # A 409 has two more members.
    ("case_http.py", 'equal(set(other.json), {"lock_acquired"',
     'equal(set(other.json) - {"note", "detail"}, {"lock_acquired"'),
    ("lib/wire.py", "import socket\n", "import os\nimport socket\n"),
    ("lib/gateway.py", "import re\n", "import os\nimport re\n"),
    ("lib/wire.py", "        body = field(1, OP[op])",
     """        if op == "break" and os.environ["HOLDFAST_TEST_OLD"] != "nodes":
            numbers["f2"] = numbers.get("f2", 0) | 1 << 25
        body = field(1, OP[op])"""),
    ("lib/gateway.py", '        return self.call("POST", "/locks/" + what,',
     """        if what == "break" and os.environ["HOLDFAST_TEST_OLD"] != "clients":
            body = {**body, "free": "now"}
        return self.call("POST", "/locks/" + what,"""),
    # The release's runner can select functions only by a part of their names.
    ("fs/run", "and callable(f)", 'and callable(f) and n not in os.environ["HOLDFAST_TEST_OMIT"].split()'),
    # Only the current build can be installed on simulated machines.  Release.arrange() links to its build.ninja.
    ("lib/machines.py", '"-C", t.build,', '"-C", os.path.dirname(os.path.realpath(t.build + "/build.ninja")),'),
)


def die(message: str) -> NoReturn:
    sys.exit(f"tests/released/old-tests: {message}")


class Release:
    """The programs of the previous release, and an adapted copy of its sources."""

    def __init__(self, built: Path):
        self.built = built
        copy = built / f"adapted-{hashlib.sha256(repr(HARNESS_EDITS).encode()).hexdigest()[:8]}"
        if not copy.exists():
            with tempfile.TemporaryDirectory(dir=built) as work:
                self.e2e = shutil.copytree(built / "source", Path(work, "new"), symlinks=True) / "tests" / "e2e"
                self.edit_harness()
                Path(work, "new").rename(copy)
        self.e2e = copy / "tests" / "e2e"

    def edit_harness(self) -> None:
        for name, old, new in HARNESS_EDITS:
            text = (self.e2e / name).read_text(encoding="utf-8")
            if old not in text:
                die(f"cannot adapt {name} of {PREVIOUS}: it does not contain {old!r}; correct HARNESS_EDITS")
            (self.e2e / name).write_text(text.replace(old, new), encoding="utf-8")

    def names(self) -> list[str]:
        return sorted(path.stem.removeprefix("case_") for pattern in ("**/case_*.py", "fs/fs_*.py")
                      for path in self.e2e.glob(pattern))

    def script(self, name: str) -> Path:
        if name.startswith("fs_"):
            return self.e2e / "fs" / f"{name.partition('.')[0]}.py"
        return next(self.e2e.glob(f"**/case_{name}.py"), self.e2e / f"case_{name}.py")

    def functions(self, module: str) -> list[str]:
        return re.findall(r"^def (test_\w+)", self.script(module).read_text(encoding="utf-8"), re.M)

    def has(self, name: str) -> bool:
        module, _, function = name.partition(".")
        return self.script(name).exists() and (not function or function in self.functions(module))

    def python(self, *arguments: object) -> list[str]:
        """Return the command that runs a script with the release's modules on its path."""
        return [str(self.e2e.parent / "python"), *map(str, arguments)]

    def arrange(self, current: Path, old: str | None) -> Path:
        """Return a directory with the layout of the release's build and links to the programs under test.

        The directory persists, because the tests cache their npm packages in it."""
        directory = self.built / f"links-{hashlib.sha256(bytes(current)).hexdigest()[:8]}-{old or 'none'}"
        for entry in (self.built / "bin").iterdir():
            target = entry.resolve()
            if entry.name in CURRENT[old]:
                found = [current / path for path in PROGRAMS[entry.name] if (current / path).exists()]
                target = found[0] if found else die(f"{entry.name} is not in {current}; build it first")
            link(target, directory / os.readlink(entry).removeprefix("../build/"))
        for name in ("compile_commands.json", "build.ninja"):  # The tests detect a sanitized build by these.
            link(current / name, directory / name)
        link(current / "packaging/holdfast.json", directory / "packaging/holdfast.json")  # The Grafana dashboard.
        return directory


def link(target: Path, name: Path) -> None:
    name.parent.mkdir(parents=True, exist_ok=True)
    temporary = name.with_name(f"{name.name}.{os.getpid()}")
    temporary.symlink_to(target)
    temporary.replace(name)  # Atomic, because another run may be using the link.


@functools.cache
def quiet_tests() -> set[str]:
    """Return the current tests that run in the quiet lane.  Their released versions check the same margins."""
    return {path.stem.removeprefix("case_") for pattern in ("**/case_*.py", "fs/fs_*.py")
            for path in (TESTS / "e2e").glob(pattern) if declares_quiet(path)}


@dataclass
class OldTest:
    """One case, or one module of mount tests."""
    release: Release
    name: str
    old: str | None
    build: Path
    omit: tuple[str, ...] = ()  # Test functions of the module that the job leaves out.
    variant: str = ""  # The argument of a case that has a line "# variants:".

    def command(self) -> list[str]:
        if not self.name.startswith("fs_"):
            return self.release.python(self.release.script(self.name), self.build, *self.variant.split())
        # The release's runner selects by substring.  The dot keeps fs_flock from selecting fs_flock_diff.
        pattern = self.name if "." in self.name else self.name + "."
        return self.release.python(self.release.e2e / "fs" / "run", self.build, pattern)

    def job(self, current: Path) -> Job:
        env = {"HOLDFAST_TEST_OMIT": " ".join(self.omit),  # See HARNESS_EDITS.
               "HOLDFAST_TEST_OLD": self.old or "none",
               # tests/isolate hides /tmp except for the directories on PATH, and the links may lead to a build there.
               "PATH": f"{os.environ['PATH']}:{current}",
               **({"HOLDFAST_TEST_SLOW": "1"} if is_sanitized(current) else {})}
        name = f"{self.name}-{self.variant}" if self.variant else self.name
        return Job(f"{PREVIOUS}/{f'old-{self.old}/' if self.old else ''}{name}",
                   [str(TESTS / "python"), "-m", "old_tests", self.name, *self.command()],
                   declared_seconds(self.release.script(self.name)), env=env, has_totals=True,
                   is_quiet=self.name.partition(".")[0] in quiet_tests())


@dataclass
class Result:
    test: str
    outcome: str  # passed, failed or skipped
    output: str


def results_of(name: str, status: int, output: str) -> list[Result]:
    """Interpret a job's exit status and output."""
    if status == SKIPPED:
        return [Result(name, "skipped", output.rpartition("skipped: ")[2])]
    if not name.startswith("fs_"):
        return [Result(name, "passed" if status == 0 else "failed", output)]
    results, start = [], 0
    for found in MOUNT_RESULT.finditer(output):  # A test's output precedes its result.
        outcome, _, test, reason = found.groups()
        results.append(Result(test, outcome, reason or output[start:found.start()]))
        start = found.end()
    # The module itself fails if it ran nothing, was cut short, or its shared mount did not exit cleanly.
    totals = MOUNT_TOTALS.search(output, start)
    if not results or not totals or int(totals[1]) != sum(r.outcome == "failed" for r in results):
        results.append(Result(name, "failed", output[start:]))
    return results


@dataclass
class UpgradeStep:
    """A line of the file upgrade-steps."""
    test: str
    text: str  # What the test prints when it fails because of the step.
    description: str


def read_upgrade_steps() -> list[UpgradeStep]:
    steps = []
    for number, line in enumerate(UPGRADE_STEPS.read_text(encoding="utf-8").splitlines(), 1):
        if line.strip() and not line.startswith("#"):
            columns = [column.strip() for column in line.split("|", 2)]
            if len(columns) != 3 or not all(columns):  # An empty text would excuse every failure.
                die(f"{UPGRADE_STEPS}:{number}: a column is missing; write TEST | TEXT IN ITS OUTPUT | UPGRADE STEP")
            steps.append(UpgradeStep(*columns))
    return steps


def run(name: str, command: list[str]) -> int:
    """Run a test of the release, and print its results."""
    os.environ.pop("HOLDFAST_TEST_DIR", None)
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        # The release's tests must import their own modules only.
        process = subprocess.Popen(isolated("env", "--unset=PYTHONPATH", *command), stdout=output, stderr=output)
        signal.signal(signal.SIGTERM, lambda *_: process.terminate())
        status = process.wait()
        output.seek(0)
        return report(results_of(name, status, output.read()), read_upgrade_steps())


def report(results: list[Result], steps: list[UpgradeStep]) -> int:
    """Print the results, and return the exit status.  A failure that an upgrade step explains counts as passed."""
    counts = {"passed": 0, "failed": 0, "skipped": 0}
    for result in results:
        causes = [step for step in steps if step.test == result.test and step.text in result.output]
        if result.outcome == "failed" and causes:
            result.outcome = "passed"
            print(f"expected failure {result.test}: {causes[0].description}")
        elif result.outcome == "skipped":
            print(f"skipped {result.test}: {' '.join(result.output.split())}")
        elif result.outcome == "failed":
            print(f"failed {result.test}\n    " + result.output.strip().replace("\n", "\n    "))
        counts[result.outcome] += 1
    print("{passed} passed, {failed} failed, {skipped} skipped".format(**counts))
    return 1 if counts["failed"] else 0


def selection(release: Release, old: str | None, is_short: bool) -> dict[str | None, list[str]]:
    """Return the names of the release's cases and modules to run, by the value of --old."""
    short = {mixed: listed.split() for mixed, listed in SHORT.items()}
    if is_short:
        return short
    names = release.names()
    for reason, listed in EXCLUDED.items():
        print(f"excluded from {PREVIOUS}, because {reason}: {listed}")
        names = [name for name in names if name not in listed.split()]
    if old:
        return {old: names}
    return {None: names, **{mixed: short[mixed] + MIXED.split() for mixed in ("nodes", "clients")}}


def split(job: OldTest, omitted: set[str], failing: set[str]) -> list[OldTest]:
    """Leave the `omitted` tests out of a module's job, and give each `failing` test a job of its own, because it stops
    halfway and leaves locks on the shared mount.  A case gets one job for each variant."""
    if not job.name.startswith("fs_"):
        return [replace(job, variant=" ".join(arguments))
                for arguments in variants(str(job.release.script(job.name))).values()]
    module, _, named = job.name.partition(".")
    functions = job.release.functions(module)

    def alone(function: str) -> OldTest:
        return replace(job, name=f"{module}.{function}", omit=tuple(f for f in functions if f != function))

    if named:
        return [alone(named)]
    left_out = tuple(function for function in functions if f"{module}.{function}" in omitted | failing)
    rest = [] if left_out and list(left_out) == functions else [replace(job, omit=left_out)]
    return [*rest, *(alone(function) for function in left_out if f"{module}.{function}" not in omitted)]


def jobs(current: Path, names: list[str] | None = None, old: str | None = None, is_short: bool = False) -> list[Job]:
    """Return the jobs, after building the release if necessary.  `tests/released/old-tests --help` describes the
    arguments."""
    command = [str(HERE / "build")]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        return [Job(f"{PREVIOUS}/build", command)]  # Reports the failure, or the reason for skipping.
    release = Release(Path(done.stdout.strip()))
    failing = {step.test for step in read_upgrade_steps()}
    listed = " ".join([*SHORT.values(), REAL_TIME, MIXED, *EXCLUDED.values()]).split()
    for origin, named in ("selection.py", listed), (UPGRADE_STEPS.name, failing), ("the command line", names or []):
        if unknown := sorted(name for name in named if not release.has(name)):
            die(f"{PREVIOUS} has no test named {', '.join(unknown)}; correct {origin}")
    omitted = set() if names else set(" ".join([*EXCLUDED.values(), REAL_TIME if is_short else ""]).split())
    tests = []
    for mixed, selected in ({old: names} if names else selection(release, old, is_short)).items():
        build = release.arrange(current, mixed)
        for name in dict.fromkeys(selected):
            tests += split(OldTest(release, name, mixed, build), omitted, failing)
    return [test.job(current) for test in tests]


if __name__ == "__main__":
    sys.exit(run(sys.argv[1], sys.argv[2:]))

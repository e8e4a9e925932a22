"""Adapts the end-to-end tests of earlier releases to the current programs, and makes jobs of them.

`python3 -m old_tests VERSION NAME COMMAND...` runs one job and interprets its output."""
import functools
import hashlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import tomllib
from dataclasses import dataclass, replace
from pathlib import Path
from typing import NoReturn

import programs
from cluster import PROGRAMS
from released import RELEASES
from runner.end_to_end import is_sanitized
from runner.job import SKIPPED, TESTS, Job, declared_seconds, declares_quiet, isolated, python
from selection import EXCLUDED, MIXED, REAL_TIME, SHORT

HERE = TESTS / "released"
NODES = {"holdfastd"}
CLIENTS = {"mount.holdfast", "holdfast", "holdfast-gateway", "holdfast-bench"}
CURRENT = {None: NODES | CLIENTS, "nodes": CLIENTS, "clients": NODES}  # By the value of --old.
MOUNT_RESULT = re.compile(r"^(passed|failed|skipped) +([\d.]+) s +(\S+)(?:: (.*))?\n", re.M)
MOUNT_TOTALS = re.compile(r"^\d+ passed, (\d+) failed, \d+ skipped$", re.M)


def die(message: str) -> NoReturn:
    sys.exit(f"tests/released/old-tests: {message}")


class Release:
    """A release's programs, and an adapted copy of its sources."""

    def __init__(self, version: str, built: Path):
        self.version = version
        self.built = built
        added = [TESTS / "e2e" / "lib" / name for name in ("download.py", "scheduling.py")]
        digest = hashlib.sha256(b"".join(map(Path.read_bytes, (HERE / "substitutions.toml", *added)))).hexdigest()
        copy = built / f"adapted-{digest[:8]}"
        if not copy.exists():
            with tempfile.TemporaryDirectory(dir=built) as work:
                self.e2e = shutil.copytree(built / "source", Path(work, "new"), symlinks=True) / "tests" / "e2e"
                for module in added:
                    shutil.copy(module, self.e2e / "lib")
                self.substitute()
                Path(work, "new").rename(copy)
        self.e2e = copy / "tests" / "e2e"

    def substitute(self) -> None:
        with open(HERE / "substitutions.toml", "rb") as f:
            entries = tomllib.load(f)["substitution"]
        for entry in entries:
            if unknown := set(entry["releases"]) - set(RELEASES):
                die(f"substitutions.toml names an unknown release: {', '.join(unknown)}")
            if self.version in entry["releases"]:
                path = self.e2e / entry["file"]
                text = path.read_text(encoding="utf-8") if path.exists() else ""
                if entry["old"] not in text:
                    die(f"cannot adapt {entry['file']} of {self.version}: it does not contain {entry['old']!r}; "
                        "correct substitutions.toml")
                path.write_text(text.replace(entry["old"], entry["new"]), encoding="utf-8")

    def names(self) -> list[str]:
        return sorted(path.stem.removeprefix("case_") for pattern in ("**/case_*.py", "fs/fs_*.py")
                      for path in self.e2e.glob(pattern))

    def script(self, name: str) -> Path:
        if name.startswith("fs_"):
            return self.e2e / "fs" / f"{name.partition('.')[0]}.py"
        return next(self.e2e.glob(f"**/case_{name}.py"), self.e2e / f"case_{name}.py")

    def python(self, *arguments: object) -> list[str]:
        """Return the command for a script.  From 0.7.0 on, a release has a launcher that sets its module path."""
        launcher = self.e2e.parent / "python"
        return [str(launcher), *map(str, arguments)] if launcher.exists() else python(*arguments)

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

    def text(self) -> str:
        return self.release.script(self.name).read_text(encoding="utf-8")

    def command(self) -> list[str]:
        if not self.name.startswith("fs_"):
            return self.release.python(self.release.script(self.name), self.build)
        # The release's runner selects by substring.  The dot keeps fs_flock from selecting fs_flock_diff.
        pattern = self.name if "." in self.name else self.name + "."
        return self.release.python(self.release.e2e / "fs" / "run", self.build, pattern)

    def job(self, current: Path) -> Job:
        env = {"HOLDFAST_TEST_OMIT": " ".join(self.omit),  # These two are for substitutions.toml.
               "HOLDFAST_TEST_RELEASED_BUILD": str(HERE / "build"),
               # tests/isolate hides /tmp except for the directories on PATH, and the links may lead to a build there.
               "PATH": f"{os.environ['PATH']}:{current}",
               **({"HOLDFAST_TEST_SLOW": "1"} if is_sanitized(current) else {})}
        return Job(f"{self.release.version}/{f'old-{self.old}/' if self.old else ''}{self.name}",
                   [str(TESTS / "python"), "-m", "old_tests", self.release.version, self.name, *self.command()],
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
        text = output[start:found.start()]
        if outcome == "skipped":  # Releases before 0.3.0 print the reason on an earlier line.
            text = reason or text.rpartition(test + ": ")[2]
        results.append(Result(test, outcome, text))
        start = found.end()
    # The module itself fails if it ran nothing, was cut short, or its shared mount did not exit cleanly.
    totals = MOUNT_TOTALS.search(output, start)
    if not results or not totals or int(totals[1]) != sum(r.outcome == "failed" for r in results):
        results.append(Result(name, "failed", output[start:]))
    return results


@functools.cache
def read_corrected() -> dict[tuple[str, str], list[tuple[str, str]]]:
    """Return {(release, test): [(text in its output, reason)]}."""
    corrected: dict[tuple[str, str], list[tuple[str, str]]] = {}
    for line in (HERE / "corrected").read_text(encoding="utf-8").splitlines():
        if line.strip() and not line.startswith("#"):
            version, test, text, reason = (part.strip() for part in line.split("|", 3))
            corrected.setdefault((version, test), []).append((text, reason))
    return corrected


def run(version: str, name: str, command: list[str]) -> int:
    """Run a test of a release, and print its results.  A failure that `corrected` lists counts as passed."""
    os.environ.pop("HOLDFAST_TEST_DIR", None)
    with tempfile.TemporaryFile("w+", errors="replace") as output:
        # The release's tests must import their own modules only.
        process = subprocess.Popen(isolated("env", "--unset=PYTHONPATH", *command), stdout=output, stderr=output)
        signal.signal(signal.SIGTERM, lambda *_: process.terminate())
        status = process.wait()
        output.seek(0)
        results = results_of(name, status, output.read())
    counts = {"passed": 0, "failed": 0, "skipped": 0}
    for result in results:
        reasons = [reason for text, reason in read_corrected().get((version, result.test), ()) if text in result.output]
        if result.outcome == "failed" and reasons:
            result.outcome = "passed"
            print(f"corrected {result.test}: {reasons[0]}")
        elif result.outcome == "skipped":
            print(f"skipped {result.test}: {' '.join(result.output.split())}")
        elif result.outcome == "failed":
            print(f"failed {result.test}\n    " + result.output.strip().replace("\n", "\n    "))
        counts[result.outcome] += 1
    print("{passed} passed, {failed} failed, {skipped} skipped".format(**counts))
    return 1 if counts["failed"] else 0


def selection(release: Release, names: list[str], old: str | None, is_short: bool) -> dict[str | None, list[str]]:
    """Return the names of the release's tests to run, by the value of --old."""
    if names:
        return {old: [name for name in names if release.script(name).exists()]}
    short = {mixed: listed.split() for mixed, listed in SHORT[release.version].items()}
    if is_short:
        return short
    names = release.names()
    for reason, listed in EXCLUDED.items():
        if excluded := [name for name in names if name in listed.split()]:
            print(f"excluded from {release.version}, because {reason}: {' '.join(excluded)}")
            names = [name for name in names if name not in excluded]
    if old:
        return {old: names}
    return {None: names, **{mixed: short[mixed] + MIXED.split() for mixed in ("nodes", "clients")}}


def split(job: OldTest, short: bool) -> list[OldTest]:
    """Give each corrected test of a module its own job: it stops halfway and leaves locks on the shared mount."""
    if not job.name.startswith("fs_"):
        return [job]
    functions = re.findall(r"^def (test_\w+)", job.text(), re.M)

    def alone(function: str) -> OldTest:
        return replace(job, name=f"{module}.{function}", omit=tuple(f for f in functions if f != function))

    module, _, named = job.name.partition(".")
    if named:
        return [alone(named)]
    corrected = read_corrected()
    apart = [function for function in functions if (job.release.version, f"{module}.{function}") in corrected]
    real_time = REAL_TIME.get(module, "").split() if short else []
    rest = [] if apart and apart == functions else [replace(job, omit=(*apart, *real_time))]
    return [*rest, *map(alone, apart)]


def jobs(current: Path, versions: list[str], names: list[str] | None = None, old: str | None = None,
         is_short: bool = False) -> list[Job]:
    """Return the jobs for these releases, after building them if necessary.  tests/released/old-tests describes the
    arguments."""
    tests, seen, unbuilt = [], set(), []
    for version in reversed(versions):  # Newest first: its copy of an unchanged script is the one that runs.
        command = [str(HERE / "build"), RELEASES[version]]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
        if done.returncode != 0:
            unbuilt.append(Job(f"{version}/build", command))  # Reports the failure, or the reason for skipping.
            continue
        release = Release(version, Path(done.stdout.strip()))
        for mixed, selected in selection(release, names or [], old, is_short).items():
            build = release.arrange(current, mixed)
            for test in (OldTest(release, name, mixed, build) for name in dict.fromkeys(selected)):
                if mixed or names or is_short or test.text() not in seen:
                    tests += split(test, is_short)
                if not mixed:
                    seen.add(test.text())
    known = {name for test in tests for name in (test.name, test.name.partition(".")[0])}
    if not unbuilt and (unknown := set(names or []) - known):
        die(f"no selected release has a test named {', '.join(sorted(unknown))}")
    if "terraform" in known:
        programs.why_without("terraform", package=programs.TERRAFORM)  # Without micromamba, the case skips.
    return [*unbuilt, *(test.job(current) for test in tests)]


if __name__ == "__main__":
    sys.exit(run(sys.argv[1], sys.argv[2], sys.argv[3:]))

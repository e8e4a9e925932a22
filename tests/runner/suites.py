"""Run the suites that tests/run has built, in one queue.

    tests/python -m runner.suites [--resume] [--repeat N [--busy N]] SUITE...
"""
import argparse
import compileall
import dataclasses
import hashlib
import json
import os
import random
import subprocess
import sys
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

import kernel_tests
import old_tests
from cases import TIERS, all_cases
from runner.end_to_end import EndToEnd, has_line
from runner.job import ROOT, TESTS, Job, isolated, python
from runner.meson_queue import PROCESSORS, SLOTS, Queue
from runner.repeat import parse_with_repeat_options, repeated
from seed import SEED

BUILD = ROOT / "build-test"
HOUR_S = 3600
# A report makes the program's exit status, and so the test, fail.  The end-to-end tests also search the daemons' logs.
SANITIZERS = {"ASAN_OPTIONS": "detect_leaks=1:abort_on_error=0:handle_abort=1:exitcode=99",
              "UBSAN_OPTIONS": "halt_on_error=1:print_stacktrace=1",
              "TSAN_OPTIONS": f"exitcode=66:second_deadlock_stack=1:suppressions={TESTS}/tsan.suppressions"}


def registered(build: Path, is_wanted: Callable[[set[str]], bool]) -> Iterator[Job]:
    """The tests of a build's own Meson project, selected by their suites."""
    for test in json.loads((build / "meson-info/intro-tests.json").read_bytes()):
        suites = {suite.partition(":")[2] for suite in test["suite"]}
        if "smoke" in suites or not is_wanted(suites):
            continue
        only_computes = "unit" not in suites
        command = ["env", f"--chdir={test['workdir'] or build}", *test["cmd"]]
        # As in `meson test`, glibc overwrites new and freed memory.
        env = {"MALLOC_PERTURB_": str(1 + SEED * 165 % 255), **test["env"]}
        yield Job("unit/" * (not only_computes) + test["name"], command if only_computes else isolated(*command),
                  3 * test["priority"], max(900, 10 * test["timeout"]), env, is_background=only_computes)


def cases(build: Path, tiers: Iterable[str]) -> list[Job]:
    e2e = EndToEnd(build, tuple(tiers))
    return [e2e.case(case) for case in all_cases()
            if set(tiers) & set(case.tiers) and not (e2e.is_slow and has_line(case, "# sanitized: no"))]


def labelled(label: str, jobs: Iterable[Job]) -> list[Job]:
    return [dataclasses.replace(job, name=f"{label}/{job.name}", seconds=2 * job.seconds, limit_s=2 * job.limit_s,
                                env={**SANITIZERS, **job.env}) for job in jobs]


def on_real_daemons(build: Path) -> list[Job]:
    return [*EndToEnd(build).modules(), *cases(build, ("smoke", "e2e", "interop", "deploy"))]


def alone(name: str, *command: object, has_totals: bool = True) -> Job:
    return Job(name, list(map(str, command)), limit_s=3 * HOUR_S, has_totals=has_totals, is_alone=True)


def linters() -> Iterator[Job]:
    lint = str(TESTS / "lint" / "run")
    for check in subprocess.check_output([lint, "--list"], text=True).split():
        yield Job(f"lint/{check}", [lint, "--only", check], 40, has_totals=True, is_background=True)
    for part in range(1, PROCESSORS + 1):
        yield Job(f"lint/clang-tidy-{part}", python(TESTS / "lint" / "tidy", "build-clang", f"{part}/{PROCESSORS}"),
                  300, HOUR_S, is_background=True)


def stress() -> Iterator[Job]:
    seed = os.environ.get("HOLDFAST_TEST_SEED") or str(random.SystemRandom().randrange(2, 1000002))
    print(f"stress: seed {seed} (repeat with HOLDFAST_TEST_SEED={seed})")
    chaos = EndToEnd(BUILD).chaos()
    chaos.command[-1] = seed
    for job in (chaos, *cases(BUILD, ("stress",))):
        yield dataclasses.replace(job, env={**job.env, "HOLDFAST_TEST_SEED": seed})
    every_cell = python(TESTS / "e2e/case_dead_clients.py", BUILD, ".")
    yield alone("all-dead-clients", *isolated(*every_cell), has_totals=False)
    yield alone("new-seeds", TESTS / "stress/new_seeds", BUILD, seed)
    yield alone("raft-asserts", TESTS / "sim/asserts", BUILD)
    yield alone("fuzzing", TESTS / "fuzz/run", "--seed", seed, "--seconds", 30, has_totals=False)


def benchmarks() -> Iterator[Job]:
    """Brief runs of the benchmarks that no test uses.  They must finish, and their figures are not checked."""
    bench = ROOT / "tools/bench"
    for script, options in {"crowd.py": "--seconds 1 --dir /tmp", "fleet.py": "--tls 20 --plain 100 --dir /tmp",
                            "leases.py": "--leases 2000 --dir /tmp", "overload.py": "--seconds 1 --dir /tmp",
                            "neighbors.py": "--seconds 0.2 --dir /tmp", "wait_loops.py": "",
                            "width.py": "--locks 20 --depth 3 --tls --samples 10"}.items():
        yield alone(f"bench/{script}", *isolated(bench / script, BUILD, *options.split()), has_totals=False)
    yield alone("bench/targets.py", *isolated(
        bench / "targets.py", BUILD, BUILD, *"--rows etcd --rounds 1 --dir /tmp".split()), has_totals=False)
    yield alone("bench/python_client.py", *isolated(
        "env", f"PYTHONPATH={ROOT}/tools/clients/python", BUILD / "tools/holdfast", "dev", "--",
        bench / "python_client.py", "--locks", 20, "--seconds", 2), has_totals=False)


def deploy(*names: str) -> list[Job]:
    return [alone(f"deploy/{name}", TESTS / "deploy" / name) for name in names]


def instrumented(label: str, suites: set[str]) -> list[Job]:
    build = ROOT / f"build-{label}"
    return labelled(label, [*registered(build, lambda of_test: bool(suites & of_test)), *on_real_daemons(build)])


# The suites that have jobs of their own, in the order in which their jobs run if they need the whole machine.
SUITES: dict[str, Callable[[], Iterable[Job]]] = {
    "lint": linters,
    "e2e": lambda: [*EndToEnd(BUILD).modules(),
                    *(Job(f"runner/{name}", [str(TESTS / "python"), "-m", f"runner.test_{name}"])
                      for name in ("queue", "repeat", "check", "released"))],
    "released": lambda: old_tests.jobs(BUILD, is_short=True),
    "old-tests": lambda: old_tests.jobs(BUILD),
    "first": lambda: deploy("packages", "image", "tarball", "first_hour"),
    # These need the packages that `first` leaves.
    "deploy": lambda: deploy("kubernetes", "pods", "terraform", "azure", "arm64", "rpm", "workflows"),
    "unstable": lambda: [alone("unstable/first_hour", TESTS / "deploy/first_hour", "sid"),
                         alone("unstable/quick", TESTS / "deploy/first_hour", "--tests", "sid",
                               "unit", "model", "sim", "smoke")],
    "newest": lambda: deploy("newest"),
    "stress": stress,
    "benchmarks": benchmarks,
    # 27 workers use each of the nine ways of locking on each of the three mounts.
    "soak": lambda: [alone("soak", TESTS / "soak", "--minutes", 10, "--workers", 27, has_totals=False)],
    "mutations": lambda: [alone("mutations", TESTS / "sim/mutations")],
    "spin": lambda: [alone("spin", TESTS / "spin/run")],
    "asan-unit": lambda: labelled("asan", [
        *registered(ROOT / "build-asan", lambda suites: "unit" in suites),
        Job("sim", ["build-asan/tests/sim/sim", "--seeds", "1-10"], 30, is_background=True)]),
    "asan": lambda: labelled("asan", on_real_daemons(ROOT / "build-asan")),
    "tsan": lambda: instrumented("tsan", {"unit"}),
    "old-kernel": lambda: kernel_tests.jobs(BUILD),
    "old-kernel-short": lambda: kernel_tests.jobs(BUILD, ["6.1"], is_short=True),
    "coverage": lambda: [*instrumented("coverage", {"unit", "model", "sim"}),
                         alone("coverage/report", TESTS / "coverage", "build-coverage", has_totals=False)],
}
# The suites that have all tests of another suite.
SUPERSETS = {"released": {"old-tests"}, "old-kernel-short": {"old-kernel"}}


def jobs_of(named: set[str]) -> list[Job]:
    suites = named | ({"released"} if "e2e" in named else set())
    suites -= {suite for suite, supersets in SUPERSETS.items() if supersets & suites}
    jobs = []
    if "quick" in suites:
        jobs += registered(BUILD, lambda of_test: "slow" not in of_test)
    if suites & {"unit", "model", "sim", "slow"}:
        jobs += registered(BUILD, lambda of_test: bool(suites & of_test))
    if tiers := [tier for tier in TIERS if tier in suites and tier != "stress"]:
        jobs += cases(BUILD, tiers)
    jobs += (job for suite, create in SUITES.items() if suite in suites for job in create())
    return jobs


def source_id() -> str:
    """Return the commit, with a digest of the uncommitted changes if there are any."""
    def git(*words: str) -> bytes:
        return subprocess.check_output(["git", "-c", "safe.directory=*", *words], cwd=ROOT)
    untracked = git("ls-files", "-z", "--others", "--exclude-standard").split(b"\0")[:-1]
    changes = git("diff", "--binary", "HEAD") + b"".join(
        name + (ROOT / os.fsdecode(name)).read_bytes() for name in untracked if (ROOT / os.fsdecode(name)).is_file())
    suffix = "-" + hashlib.sha256(changes).hexdigest()[:12] if changes else ""
    return git("rev-parse", "--short=12", "HEAD").decode().strip() + suffix


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("suites", nargs="+")
    parser.add_argument("--resume", action="store_true")
    options = parse_with_repeat_options(parser)
    resumes = options.resume and (ROOT / ".git").exists()
    suites = set(options.suites)
    # A linter's result does not depend on timing, and its repetitions would share one cache.
    jobs = [run for job in jobs_of(suites)
            for run in repeated([job], None if job.name.startswith("lint/") else options.repeat)]
    queue = Queue(jobs, ROOT / "build-results" / (source_id() if resumes else "last"), resumes)
    print(f"{len(queue.jobs)} jobs, seed {SEED} (HOLDFAST_TEST_SEED)", flush=True)
    if "quick" not in suites:  # The tests write no bytecode, so each process would compile the shared modules again.
        compileall.compile_dir(TESTS, quiet=2)
    # Browsers, databases, systemd and sanitized daemons need more of the machine than the other tests.
    is_heavy = suites & {"interop", "deploy", "old-tests", "asan", "tsan", "coverage", "old-kernel"}
    queue.run(SLOTS // 2 if is_heavy else SLOTS, options.busy)
    return queue.report(n_costly=0 if "quick" in suites else 20)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)

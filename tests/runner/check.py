"""Select and run the jobs of `tests/run check`, which has built the programs.

    tests/python -m runner.check            run the jobs
    tests/python -m runner.check --record   rewrite tests/costs from the last .ci/run

The unit tests, the seeds, the smoke tests, every changed test and the linters for changed files always run.  The
cheapest end-to-end tests fill the rest of the budget.  A test without a measured cost is new, and runs too.
Before that, the changed tests get as many repetitions as fit into the budget, up to ten each.
"""
import argparse
import compileall
import json
import os
import re
import subprocess
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from cases import all_cases
from runner.changes import base_commit, changed_files
from runner.end_to_end import MOUNT_TESTS, EndToEnd, has_line
from runner.job import ROOT, TESTS, Job, python
from runner.meson_queue import SLOTS, Queue
from runner.repeat import repeated
from runner.suites import BUILD, SUITES, cases, jobs_of, linters

COSTS = TESTS / "costs"
# Ten minutes on two cores are 1,200 CPU seconds.  The remainder is for the build, the linters and a slower host.
BUDGET_CPU_S = 700
BUDGET_SLOT_S = 3000  # The durations of all jobs, which share eight slots on two cores.
LONGEST_S = 150
MAX_REPETITIONS = 10
# The machine that the budget and the costs describe.
BUDGET_CORES, BUDGET_SLOTS, BUDGET_BUSY = 2, 8, 4
# These linters are slow and read many files together, so each runs only if one of its inputs has changed.
LINTER_INPUTS = {
    "clients": r"(tools/(clients|bench/library_load)|docs/examples|tests/(e2e/(clients|examples)|lint/node"
               r"|public_names))/",
    "types": r"(?!tests/).*(\.py|/[^./]+)$",
    "page": r"tools/gateway/ui/",
}


class Cost(NamedTuple):
    cpu_s: float = 0
    wall_s: float = 0


def read_costs() -> dict[str, Cost]:
    rows = [line.split() for line in COSTS.read_text("utf-8").splitlines() if line.strip() and line[0] != "#"]
    return {name: Cost(float(cpu_s), float(wall_s)) for name, cpu_s, wall_s in rows}


def estimate_seconds(runs: list[tuple[Job, Cost, int]]) -> float:
    """Return how long the queue takes to run each job the given number of times."""
    def phase(members: list[tuple[Cost, int]], slots: int, cores: float) -> float:
        return max(sum(n * cost.wall_s for cost, n in members) / slots,
                   sum(n * cost.cpu_s for cost, n in members) / cores,
                   max((cost.wall_s for cost, _ in members), default=0))

    ordinary = [(cost, n) for job, cost, n in runs if not job.is_quiet and not job.is_alone]
    quiet = [(cost, n) for job, cost, n in runs if job.is_quiet and not job.is_alone]
    alone = [(cost, n) for job, cost, n in runs if job.is_alone]
    return (phase(ordinary, BUDGET_SLOTS, BUDGET_CORES * BUDGET_SLOTS / (BUDGET_SLOTS + BUDGET_BUSY)) +
            phase(quiet, BUDGET_CORES, BUDGET_CORES) + phase(alone, 1, BUDGET_CORES))


def plan_repetitions(jobs: list[Job], costs: dict[str, Cost], budget_s: float) -> tuple[dict[str, int], float]:
    """Return how often each job runs, which is at least once, and the estimated duration of all runs."""
    # A new test has only its declared duration.  On average, a test computes for a fifth of its duration.
    known = {job.name: costs.get(job.name, Cost(job.seconds / 5, job.seconds)) for job in jobs}
    counts = dict.fromkeys(known, 1)

    def estimate() -> float:
        return estimate_seconds([(job, known[job.name], counts[job.name]) for job in jobs])

    limit_s = max(budget_s, estimate())
    for _ in range(MAX_REPETITIONS - 1):
        for name in sorted(known, key=known.__getitem__):
            counts[name] += 1
            if estimate() > limit_s:
                counts[name] -= 1
    return counts, estimate()


def select(required: set[str], optional: set[str], costs: dict[str, Cost], reserved_s: float = 0) -> set[str]:
    """`reserved_s`: the time for which the repetitions occupy the whole machine."""
    selected = required | (optional - costs.keys())
    cpu_s = reserved_s * BUDGET_CORES + sum(costs.get(name, Cost()).cpu_s for name in selected)
    wall_s = reserved_s * BUDGET_SLOTS + sum(costs.get(name, Cost()).wall_s for name in selected)

    def share_of_budget(name: str) -> tuple[float, str]:
        return costs[name].cpu_s / BUDGET_CPU_S + costs[name].wall_s / BUDGET_SLOT_S, name

    for name in sorted(optional - selected, key=share_of_budget):
        cost = costs[name]
        if cost.wall_s <= LONGEST_S and cpu_s + cost.cpu_s <= BUDGET_CPU_S and wall_s + cost.wall_s <= BUDGET_SLOT_S:
            selected.add(name)
            cpu_s, wall_s = cpu_s + cost.cpu_s, wall_s + cost.wall_s
    return selected


def basic_jobs() -> list[Job]:
    return jobs_of({"unit", "model", "sim", "smoke"})


def end_to_end_jobs() -> list[Job]:
    return [*cases(BUILD, ["e2e"]), *SUITES["e2e"]()]


def prepare_changed_tests(changed: list[str]) -> list[Job]:
    """Install and build what the changed tests of any tier need, and return their jobs.  A page is its own test."""
    found = [case for case in all_cases() if {os.path.relpath(case.path, ROOT), *case.arguments} & set(changed)]
    if tiers := {case.tiers[0] for case in found} - {"smoke", "e2e"}:
        subprocess.run([ROOT / "tools/deps", *sorted(tiers)], check=True)
    if any(has_line(case, "# released: yes") for case in found):  # After a failure, the case reports the cause.
        subprocess.run([TESTS / "released/build"], stdout=subprocess.DEVNULL, check=False)
    e2e = EndToEnd(BUILD)
    return [*map(e2e.case, found),
            *(job for job in e2e.modules() if os.path.relpath(MOUNT_TESTS / f"{job.name}.py", ROOT) in changed)]


def changed_unit_tests(jobs: list[Job], changed: list[str], build: Path = BUILD) -> list[Job]:
    """Return the jobs that run a changed test_* file, or a program that is compiled from one."""
    files = {ROOT / name for name in changed if Path(name).name.startswith("test_")}
    programs = {Path(target["filename"][0])
                for target in json.loads((build / "meson-info/intro-targets.json").read_bytes())
                if any(Path(source) in files for group in target["target_sources"]
                       for source in group.get("sources", ()))}
    return [job for job in jobs if (files | programs) & set(map(Path, job.command))]


def linters_for(changed: list[str]) -> Iterator[Job]:
    existing = [name for name in changed if (ROOT / name).is_file()]
    for job in linters():
        check = job.name.removeprefix("lint/")
        if not check.startswith("clang-tidy") and any(re.match(LINTER_INPUTS.get(check, ""), n) for n in changed):
            job.command += existing
            yield job
    if sources := [name for name in existing if re.fullmatch(r"(fs|raftstore|tools)/.*\.c", name)]:
        yield Job("lint/clang-tidy", python(TESTS / "lint/tidy", "build-clang", *sources), 300, is_background=True)


def print_omitted(names: set[str], costs: dict[str, Cost], changed: list[str]) -> None:
    def paragraph(text: str) -> None:
        print(textwrap.fill(text, 120, subsequent_indent="  ", break_on_hyphens=False))

    print("\n=== omitted")
    paragraph(f"{len(names)} end-to-end jobs, of {sum(costs.get(name, Cost()).cpu_s for name in names):.0f} CPU "
              f"seconds (tests/cases NAME runs one): {' '.join(sorted(names))}")
    paragraph(".ci/run also has the linters for unchanged files, the clang build, the unit tests under ASan, the "
              "previous release's tests and Linux 6.1.  tests/run --help lists the later tiers.")
    if scripts := [name for name in changed if re.fullmatch(r"tests/(chaos|soak|(deploy|stress)/[^./]+)", name)]:
        paragraph(f"These changed scripts need the whole machine, so run them separately: {' '.join(scripts)}")


def run() -> int:
    changed, costs = changed_files(), read_costs()
    basic = basic_jobs()
    to_repeat = {job.name: job for job in (*changed_unit_tests(basic, changed), *prepare_changed_tests(changed))}
    required = [job for job in (*basic, *linters_for(changed)) if job.name not in to_repeat]
    jobs = {job.name: job for job in (*end_to_end_jobs(), *required) if job.name not in to_repeat}
    spare_cpu_s = BUDGET_CPU_S - sum(costs.get(job.name, Cost()).cpu_s for job in required)
    counts, reserved_s = plan_repetitions(list(to_repeat.values()), costs, spare_cpu_s / BUDGET_CORES)
    # Building the previous release takes longer than the whole check.
    optional = jobs.keys() - {case.name for case in all_cases() if has_line(case, "# released: yes")}
    optional -= {name for name, job in jobs.items() if job.is_quiet}  # Each would occupy a core while it waits.
    selected = select({job.name for job in required}, optional, costs, reserved_s)
    for name in selected & costs.keys():
        jobs[name].seconds = costs[name].wall_s
    print(f"{len(selected) + len(to_repeat)} jobs; {len(changed)} files changed since {base_commit()[:12]} "
          "(HOLDFAST_TEST_BASE)", flush=True)
    compileall.compile_dir(TESTS, quiet=2)
    repetitions = [copy for name, job in to_repeat.items() for copy in repeated([job], counts[name])]
    queue = Queue([*(job for name, job in jobs.items() if name in selected), *repetitions],
                  ROOT / "build-results/check")
    queue.run(SLOTS)
    print_omitted(jobs.keys() - selected, costs, changed)
    if counts:
        print("\n=== runs of each new or changed test (for more: tests/cases --repeat N NAME)")
        print("\n".join(f"{count:3} {name}" for name, count in sorted(counts.items())))
    return queue.report()


def record(results: Path) -> None:
    queue = Queue(list({job.name: job for job in (*basic_jobs(), *end_to_end_jobs())}.values()), results)
    rows = []
    for job in queue.jobs:
        if not (result := queue.result(job)):
            sys.exit(f"cannot record the costs: {results} has no result of {job.name}; run .ci/run first")
        rows.append(f"{job.name} {result.cpu_seconds:.1f} {result.seconds:.0f}\n")
    COSTS.write_text("# Each job's CPU time and duration in seconds, by which `tests/run check` selects.  To update\n"
                     "# them, run .ci/run on two cores, and then: tests/python -m runner.check --record\n" +
                     "".join(sorted(rows)), "utf-8")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--record", action="store_true")
    try:
        sys.exit(record(ROOT / "build-results/last") if parser.parse_args().record else run())
    except KeyboardInterrupt:
        sys.exit(130)

"""The tests that tests/stress/old_kernel runs."""
import glob
import os
import re
import sys
from dataclasses import dataclass
from pathlib import Path

E2E = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "e2e")
sys.path.insert(0, os.path.join(E2E, "lib"))
from cases import all_cases  # noqa: E402
from seed import SEED  # noqa: E402,F401

# All mount tests, the differential test, and the cluster cases in which a mount loses its cluster or its daemon.
ALL = """
    fs_ differential
    control flock_cut gap lapsed_session late leader_killed lookup_outage no_quorum release_order release_outage
    wait_outage watch_cut
    daemon_killed mount_deadly mount_grace mount_kill mount_notified mount_survives
""".split()

# The tests of fences and outages, for .ci/run.
SHORT = """
    fs_command_order. fs_fence_scope. fs_fenced_writes. fs_kernel_retry. fs_lost_walk. fs_reopen. fs_unmount.
    fs_timeouts.test_time_out lookup_outage release_outage wait_outage
""".split()

# Tests that User-mode Linux is too slow for, with the reason.  They run only if they are named.
TOO_SLOW = {
    "fs_acquire.test_exclusion": "six shells fork in a busy loop and starve the holder of the only processor",
    "fs_idioms.test_race": "four shells fork in a busy loop and starve the holder of the only processor",
    "fs_directories.test_listing": "creates and removes 2,100 leases",
    "fs_directories.test_seek": "creates and removes 1,500 leases",
    "fs_exhaustion.test_exited_helpers_use_no_descriptors": "starts more than 100 processes",
    "fs_exhaustion.test_one_user_cannot_use_up_the_descriptors": "starts more than 100 processes",
    "fs_fence_scope.test_write_reads_nothing_about_other_holders": "starts 300 processes",
    "fs_files.test_close_during_a_rename_releases_the_lock": "repeats 200 times a race that needs two processors",
    "fs_ranges.test_cost_is_independent_of_held_ranges": "locks 10,000 ranges to measure processor time",
    "fs_ranges.test_cost_of_conflicts_is_independent_of_held_ranges": "locks 20,000 ranges to measure processor time",
}


@dataclass
class Job:
    """The tests that share one boot of the kernel."""
    name: str
    path: str
    runner: str
    tests: list[str]

    def command(self, build):
        return [os.path.join(E2E, self.runner), build, *self.tests]

    def seconds(self):
        found = re.search(r"^# seconds: (\d+)$", Path(self.path).read_text(encoding="utf-8"), re.M)
        return int(found[1]) if found else 0


def all_jobs():
    for path in sorted(glob.glob(os.path.join(E2E, "fs", "fs_*.py"))):
        module = Path(path).stem
        functions = re.findall(r"^def (test_\w+)", Path(path).read_text(encoding="utf-8"), re.M)
        yield Job(module, path, "fs/run", [f"{module}.{function}" for function in functions])
    for case in all_cases():
        yield Job(case.name, case.path, "run", [case.name])


def matches(test, name):
    return test.startswith(name) if name.startswith("fs_") else test == name


def select(names, is_short):
    """Return the jobs, longest first, and the entries of TOO_SLOW that they omit."""
    wanted = names or (SHORT if is_short else ALL)
    jobs = list(all_jobs())
    for name in (*wanted, *TOO_SLOW):
        if not any(matches(test, name) for job in jobs for test in job.tests):
            sys.exit(f"tests/stress/old_kernel: unknown test '{name}'; tests/cases lists the tests")
    omitted = {test: reason for test, reason in TOO_SLOW.items()
               if test not in names and any(matches(test, name) for name in wanted)}
    for job in jobs:
        job.tests = [test for test in job.tests if test not in omitted and any(matches(test, name) for name in wanted)]
    return sorted((job for job in jobs if job.tests), key=Job.seconds, reverse=True), omitted

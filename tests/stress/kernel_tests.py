"""The tests that run on older kernels, and their jobs."""
import os
import re
import subprocess
import sys
from pathlib import Path

from cases import all_cases
from runner.end_to_end import MOUNT_TESTS, EndToEnd
from runner.job import SKIPPED, TESTS, Job
from user_mode_linux import RELEASES, Kernel

FUNCTION = re.compile(r"^def (test_\w+)", re.M)

# All mount tests, the differential test, the cluster cases in which a mount loses its cluster or its daemon, the
# signals of holdfast run, and a worker whose exit status these kernels do not report.
ALL = """
    fs_ differential
    control flock_cut gap lapsed_session late leader_killed lookup_outage no_quorum release_order release_outage
    wait_outage watch_cut
    daemon_killed mount_deadly mount_grace mount_kill mount_notified mount_survives
    run_signals gunicorn_timeout
""".split()

# The tests of fences, outages and the kernel's cache of names, for .ci/run.
SHORT = """
    fs_command_order. fs_fence_scope. fs_fenced_writes. fs_kernel_retry. fs_lost_walk. fs_reopen. fs_unmount.
    fs_kernel_names. fs_name_eviction. fs_second_lookup.
    fs_timeouts.test_time_out lookup_outage release_outage wait_outage
""".split()

# Tests that User-mode Linux is too slow or too small for, with the reason.  They run only if they are named.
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
    "fs_unused_names.test_directories_are_forgotten": "creates 10,000 directories",
    "fs_unused_names.test_stored_files_and_their_reports_are_forgotten": "creates 10,000 files",
    "fs_unused_names.test_unlocked_names_are_forgotten": "locks 10,000 names",
    "fs_user_limits.test_open_files_are_bounded": "opens 196,608 files, which exceeds the guest's fs.file-max",
    "fs_wait_access.test_modes_allow_the_same_users_as_holdfast_run": "starts more than 100 processes",
}

# A guest is so slow that it kills these jobs within the mount's margin of 250 ms only on an otherwise idle machine.
ALONE = {"fs_lost_trees"}


def matches(test, name):
    return test.startswith(name) if name.startswith("fs_") else test == name


def select(build, names, is_short):
    """Return the jobs that a kernel runs, each in a boot of its own, and the entries of TOO_SLOW that they omit."""
    wanted = names or (SHORT if is_short else ALL)
    e2e, cases = EndToEnd(build), all_cases()
    modules = {path.stem: [f"{path.stem}.{name}" for name in FUNCTION.findall(path.read_text("utf-8"))]
               for path in sorted(MOUNT_TESTS.glob("fs_*.py"))}
    tests = [*(case.name for case in cases), *(test for tests in modules.values() for test in tests)]
    for name in (*wanted, *TOO_SLOW):
        if not any(matches(test, name) for test in tests):
            sys.exit(f"tests/stress/old_kernel: unknown test '{name}'; tests/cases lists the tests")
    selected = {test for test in tests if any(matches(test, name) for name in wanted)}
    omitted = {test: reason for test, reason in TOO_SLOW.items() if test in selected and test not in names}
    chosen = {module: tuple(test for test in tests if test in selected and test not in omitted)
              for module, tests in modules.items()}
    return [*(e2e.case(case) for case in cases if case.name in selected),
            *(e2e.module(module, tests) for module, tests in chosen.items() if tests)], omitted


def skipped(name, reason):
    return Job(name, ["sh", "-c", f'echo "skipped: $0"; exit {SKIPPED}', reason])


def jobs(build: Path, versions=tuple(RELEASES), names=(), is_short=False) -> list[Job]:
    """Return the jobs for these kernels, after downloading them if necessary."""
    if os.uname().machine != "x86_64":
        return [skipped("old-kernels", "User-mode Linux needs an x86-64 host")]
    inner, omitted = select(build, names, is_short)
    inner.sort(key=lambda job: -job.seconds)
    found = []
    for version in versions:
        try:
            Kernel(version, str(build))
        except subprocess.CalledProcessError:
            sys.exit(f"tests/stress/old_kernel: cannot download Linux {version}; check that apt's mirror has Debian "
                     f"{RELEASES[version]}")
        found += [skipped(f"linux-{version}/{test}", reason) for test, reason in omitted.items()]
        boot = [str(TESTS / "python"), "-m", "user_mode_linux", version, str(build)]
        for job in inner:
            # Each system call switches between two processes, which is much faster if the guest is pinned.
            found.append(Job(f"linux-{version}/{job.name}", [*boot, *job.command], 3 * job.seconds + 15, 1800,
                             has_totals=job.has_totals, is_alone=job.name in ALONE, is_quiet=True, is_pinned=True))
    return found

"""List the end-to-end tests, or run some of them.  Running a test needs root.

    tests/cases                       list all tests by subject
    tests/cases --list revoke         list the tests whose name, subject or summary contains a word
    tests/cases restore fs_expiry     rebuild the programs and run these tests
    tests/cases --repeat 10 restore   run a test 10 times alongside busy processes

A NAME is a listed test or subject, the path of a test's script, or one function of a mount test
(fs_commands.test_keep).  A name without its suffix selects all variants: stored includes stored-0.4.0.
Tests with the line "# quiet: yes" run last, at most one for each core and without busy processes.
Exit status: 0 no test failed; 1 a test failed; 2 wrong usage or a failed build.
"""
import argparse
import os
import shutil
import signal
import subprocess
import sys
import textwrap
from pathlib import Path
from typing import NoReturn

import catalog
from cases import all_cases
from runner.end_to_end import EndToEnd, has_line
from runner.job import TESTS, Job
from runner.meson_queue import SLOTS, run_named
from runner.repeat import parse_with_repeat_options, repeated
from seed import SEED


def die(message: str) -> NoReturn:
    print(f"tests/cases: {message}", file=sys.stderr)
    sys.exit(2)


def print_list(entries: list[catalog.Entry], words: list[str]) -> None:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    found = [e for e in entries if all(word.lower() in f"{e.name} {e.group} {e.summary}".lower() for word in words)]
    if not found:
        die(f"no test mentions '{' '.join(words)}'; run tests/cases to list all tests")
    columns = shutil.get_terminal_size().columns if sys.stdout.isatty() else sys.maxsize
    sections = []
    for group, description in catalog.groups(entries).items():
        if members := [e for e in found if e.group == group]:
            width = max(len(e.name) for e in members)
            room = max(columns - width - 4, 20)
            rows = [f"  {e.name:{width}}  {textwrap.shorten(e.summary, room, placeholder='...')}" for e in members]
            sections.append("\n".join([f"{group}: {description}", *rows]))
    print("\n\n".join(sections))


def rebuild(build: Path) -> None:
    ninja: list[str | Path] = ["ninja", "-C", build]
    try:
        subprocess.run([*ninja, "--quiet", "build.ninja"], check=True)  # Updates the list of targets.
        targets = subprocess.check_output([TESTS / "quick-targets", build], text=True).split()
        subprocess.run([*ninja, *targets], check=True)
    except subprocess.CalledProcessError:
        die(f"cannot build {build}; correct the error above, or use --no-rebuild")


def jobs_of(build: Path, case_names: list[str], mount_tests: list[str]) -> list[Job]:
    e2e = EndToEnd(build)
    cases = [case for case in all_cases() if case.name in case_names]
    if any(has_line(case, "# released: yes") for case in cases):
        # The first build takes longer than a case may.  After a failure, the case reports the cause.
        subprocess.run([TESTS / "released" / "build"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    modules = {name.partition(".")[0] for name in mount_tests}
    return [*map(e2e.case, cases), *([e2e.chaos()] if "chaos" in case_names else []),
            *(e2e.module(module, tuple(name for name in mount_tests if name.startswith(module + ".")))
              for module in sorted(modules))]


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="tests/cases", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME")
    parser.add_argument("-l", "--list", action="store_true", help="list the tests instead of running them")
    parser.add_argument("-C", "--build", type=Path, default=TESTS.parent / "build-test", metavar="DIR",
                        help="use this build directory (default: build-test)")
    parser.add_argument("--no-rebuild", action="store_true", help="test the programs as they are")
    parser.add_argument("-j", type=int, metavar="N",
                        help=f"run N tests concurrently (default: 4, or {SLOTS} with --repeat)")
    parser.add_argument("-k", action="store_true", help="keep the logs of a failed test, except for fs_* tests")
    options = parse_with_repeat_options(parser)
    if options.j is None:
        options.j = SLOTS if options.repeat else 4
    if options.j < 1:
        parser.error("-j must be at least 1")
    return options


def main() -> int:
    options = parse_arguments()
    entries = catalog.entries()
    if options.repeat and (options.list or not options.names):
        die("--repeat needs the names of tests to run; to repeat a suite, use tests/run --repeat N")
    if options.list or not options.names:
        print_list(entries, options.names)
        return 0
    try:
        selected = catalog.select(entries, options.names)
    except catalog.UnknownName as error:
        die(str(error))
    if os.geteuid() != 0:
        die("the tests mount file systems; run them as root")
    if not (options.build / "build.ninja").exists():
        die(f"{options.build} is not a build directory; run tests/run to create build-test")
    if not options.no_rebuild:
        rebuild(options.build)
    if options.k:
        os.environ["HOLDFAST_TEST_KEEP"] = "1"
    print(f"seed {SEED} (HOLDFAST_TEST_SEED)", flush=True)
    jobs = repeated(jobs_of(options.build, *selected), options.repeat)
    return run_named(jobs, options.build, options.j, options.busy)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)

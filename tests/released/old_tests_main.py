"""Run the end-to-end tests of the previous release against the current programs.  As root:

    tests/released/old-tests [BUILDDIR] [NAME...] [--old nodes|clients] [--short] [-j N] [-k]

BUILDDIR    the current programs (build-test)
NAME        a case (restore is the release's case_restore.py), a module of mount tests (fs_flock), or one
            test of a module (fs_flock.test_adopt)
--old       use a mixed cluster: the nodes, or the mounts, gateways and command lines, come from the release
--short     a selection that does not depend on the machine's speed, including mixed clusters
-j          concurrent cases and modules
-k          keep the files of a failed test

Without NAME or --short, all tests run except those that selection.py excludes (`tests/run old-tests`).
This needs the packages of the interop tier and access to the npm registry.

Each case and module runs once, under tests/isolate, from a copy of the release's tests.  A failure is a
regression, unless tests/released/upgrade-steps lists it as the result of an upgrade step.
The last line is "N passed, N failed, N skipped", where listed failures count as passed.
Exit status: 0 if no test failed.
"""
import argparse
import os
import sys
from pathlib import Path

import old_tests
from runner.job import ROOT
from runner.meson_queue import SLOTS, run_named


def main() -> int:
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("build", nargs="?", default=ROOT / "build-test")
    parser.add_argument("names", nargs="*")
    parser.add_argument("--old", choices=("nodes", "clients"))
    parser.add_argument("--short", action="store_true")
    parser.add_argument("-j", type=int, default=SLOTS)
    parser.add_argument("-k", action="store_true")
    options = parser.parse_intermixed_args()
    if options.short and (options.names or options.old):
        parser.error("--short cannot be combined with NAME or --old")
    if options.j < 1:
        parser.error("-j must be at least 1")
    current = Path(options.build).resolve()
    if not (current / "build.ninja").exists():
        old_tests.die(f"{current} is not a build directory; run tests/run to create build-test")
    if options.k:
        os.environ["HOLDFAST_TEST_KEEP"] = "1"
    return run_named(old_tests.jobs(current, options.names, options.old, options.short), current, options.j)


if __name__ == "__main__":
    sys.exit(main())

"""Run end-to-end tests on the kernels of Debian 11, 12 and 13: Linux 5.10, 6.1 and 6.12.  As root:

    tests/stress/old_kernel [--kernel VERSION]... [--short] [--minutes M] [--build DIR] [-j N] [TEST...]

  TEST              a name that tests/cases accepts; by default, the tests of tests/stress/kernel_tests.py
  --kernel VERSION  use only this kernel; may be repeated
  --short           run only the tests of fences and outages
  --minutes M       repeat the tests for this long, or until one fails
  --build DIR       test this build (build-test)
  -j N              run N kernels concurrently (two for each processor)

Each cluster case and each module of mount tests boots its own User-mode Linux, which has one slow processor.
Ends with a line "N passed, N failed, N skipped".  Exit status: 0 if no test failed.

The kernels are downloaded into the build directory, and need an x86-64 host. A system call takes tens of microseconds
there. They have no /proc/PID/syscall, and their wchan is meaningless.
"""
import argparse
import os
import sys
import time
from pathlib import Path

import kernel_tests
from runner.meson_queue import run_named
from seed import SEED
from user_mode_linux import RELEASES, ROOT


def main():
    parser = argparse.ArgumentParser(prog="tests/stress/old_kernel", usage=__doc__)
    parser.add_argument("--kernel", action="append", choices=list(RELEASES))
    parser.add_argument("--short", action="store_true")
    parser.add_argument("--minutes", type=float, default=0)
    parser.add_argument("--build", default=os.path.join(ROOT, "build-test"))
    parser.add_argument("-j", type=int, default=len(os.sched_getaffinity(0)))
    parser.add_argument("tests", nargs="*", metavar="TEST")
    options = parser.parse_intermixed_args()
    if options.short and options.tests:
        parser.error("give either --short or the names of tests")
    if os.geteuid() != 0:
        sys.exit("tests/stress/old_kernel: must run as root, since the tests mount")
    if not os.path.isdir(options.build):
        sys.exit(f"tests/stress/old_kernel: there is no {options.build}: build it first, or name another by --build")
    build = Path(options.build).resolve()
    jobs = kernel_tests.jobs(build, options.kernel or RELEASES, options.tests, options.short)
    print(f"seed {SEED} (HOLDFAST_TEST_SEED)", flush=True)
    end = time.monotonic() + 60 * options.minutes
    while (status := run_named(jobs, build, options.j)) == 0 and time.monotonic() < end:
        pass
    return status


if __name__ == "__main__":
    sys.exit(main())

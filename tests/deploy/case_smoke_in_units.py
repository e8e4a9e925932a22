#!/usr/bin/python3
"""The smoke tests and mount_features.py pass while every node, gateway and mount runs under the restrictions of its
shipped unit, with a real systemd.  case_invitations.py covers the fourth unit."""
# seconds: 60
# sanitized: no
import glob
import os
import shutil

from booted import Booted
from cluster import PROGRAMS, check, run_case
from seed import SEED

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
CHECKOUT = "/srv/checkout"  # A copy, because the machine does not see the host's /root and /tmp.
NEEDED = ["tests/smoke", "tests/deploy", "tests/differential", "tests/e2e/lib", "packaging/man"]
EXCLUDED = "tests/smoke/case_isolation.py"  # Tests the test runner, not the daemons.


def copy_tests(t, m):
    for directory in NEEDED:
        shutil.copytree(os.path.join(ROOT, directory), f"{m.root}{CHECKOUT}/{directory}")
    shutil.copy(os.path.join(ROOT, "tests/python"), f"{m.root}{CHECKOUT}/tests")
    worker = f"{m.root}{CHECKOUT}/build/{PROGRAMS['differential_worker'][0]}"
    os.makedirs(os.path.dirname(worker))
    shutil.copy(t.program("differential_worker"), worker)


def main(t):
    cases = sorted(glob.glob("tests/smoke/case_*.py", root_dir=ROOT))
    cases.remove(EXCLUDED)
    failures = []
    with Booted(t) as m:
        copy_tests(t, m)
        for case in [*cases, "tests/deploy/mount_features.py"]:
            done = m.run(f"cd {CHECKOUT}; HOLDFAST_TEST_DIR=/tmp HOLDFAST_TEST_SEED={SEED} "
                         f"tests/python tests/e2e/lib/units.py {case} build", status=None, seconds=400)
            if done.returncode != 0:
                failures.append(f"{case}: exit status {done.returncode}\n{done.stdout}{done.stderr}")
        check(not failures, "\n".join(failures))


if __name__ == "__main__":
    run_case(main)

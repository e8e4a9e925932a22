#!/usr/bin/python3
"""Follow holdfastd(8) to set up a cluster manually, change its members and restore it."""
# seconds: 80
# sanitized: no
import os
import sys

E2E = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path[:0] = [E2E, os.path.join(E2E, "lib")]
from cluster import check, equal, run_case  # noqa: E402
from machines import Machines  # noqa: E402
from man_examples import HOSTS, run_section  # noqa: E402
from typist import Typist, roles  # noqa: E402


def main(t):
    with Machines(t, HOSTS) as machines:
        typist = Typist(t, machines)
        run_section(typist, "MANUAL SETUP")
        equal(roles(typist, "web1"), dict.fromkeys((1, 2, 3), "voter"), "members after the setup")
        run_section(typist, "MANUAL MEMBERSHIP CHANGES")
        equal(roles(typist, "web1"), dict.fromkeys((1, 2, 5), "voter"), "members after the replacement")
        output = run_section(typist, "RESTORE")
        check("nightly|web1:" in output, f"the query of the backup does not show the lease: {output}")
        check("held exclusively" in output, f"the lease was not restored from the backup: {output}")
        equal(roles(typist, "web1"), {1: "voter"}, "members after the restore from the last node")
        typist.type("web1", "holdfast show nightly")


run_case(main)

#!/usr/bin/python3
"""Follow holdfastd(8) to set up a cluster manually, change its members and restore it."""
# seconds: 80
# sanitized: no
from cluster import check, equal, run_case
from machines import Machines
from man_examples import HOSTS, run_section
from typist import Typist, roles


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

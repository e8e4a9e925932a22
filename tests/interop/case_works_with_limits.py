#!/usr/bin/python3
"""docs/works-with.md: what can't work fails as the page says, and each program on the page has a test."""
# seconds: 3
# sanitized: no
import os
import re
import sys

E2E = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e")
sys.path[:0] = [E2E, os.path.join(E2E, "lib")]
import case_works_with_jobs as jobs  # noqa: E402
import case_works_with_libraries as libraries  # noqa: E402
import case_works_with_services as services  # noqa: E402
from cluster import check, equal, run_case  # noqa: E402
from works_with import rows, two_hosts  # noqa: E402

PID_FILE = 'use Proc::PID::File; exit 1 if Proc::PID::File->running(dir => "/locks", name => "perl"); system "work"'
# The first words of a row: scripts that fail with one of the texts that the row names.
FAIL = {
    "SQLite databases": ["sqlite3 /locks/app.db 'CREATE TABLE t(x); INSERT INTO t VALUES (zeroblob(100000))'",
                         "sqlite3 /locks/wal.db 'PRAGMA journal_mode=WAL; CREATE TABLE t(x)'"],
    "git repositories": ["git init -q /locks/git && cd /locks/git && seq 20000 | git hash-object -w --stdin"],
}
# Scripts that run `work` on both hosts at once.
TWICE = {
    "Proc::PID::File": [f"perl -e '{PID_FILE}'",
                        "start-stop-daemon --start --make-pidfile --pidfile /locks/pid --startas /usr/local/bin/work"],
    "`flock` on a directory": ["flock -n /locks/directory work"],
}


def main(t):
    programs = [p.name for p in jobs.PROGRAMS + services.PROGRAMS + libraries.PROGRAMS]
    equal(sorted(programs), sorted(row[1] for row in rows()), "the programs with a test, and those on the page")
    row_of = {name: row for row in rows(1) for name in [*FAIL, *TWICE] if row[0].startswith(name)}
    equal(len(row_of), len(rows(1)), "rows about what can't work that have a test")
    with two_hosts(t) as (one, two):
        for name, scripts in FAIL.items():
            for script in scripts:
                text = one.run(script + " && echo it works", status=None)
                expected = re.findall("`(.*?)`", row_of[name][1])
                check("it works" not in text and any(e in text for e in expected), f"{script}\nprints:\n{text}")
        one.run("mkdir /locks/directory; chmod 755 /locks/directory")
        for script in sum(TWICE.values(), []):
            for host in (one, two):
                host.begin(script)
                host.wait_works(f"{script} on {host.name}")
            for host in (one, two):
                host.end(script)


if __name__ == "__main__":
    run_case(main)

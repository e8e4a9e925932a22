#!/usr/bin/python3
"""docs/guides/existing-programs.md: the documented failures occur, and each tested program has a test."""
# seconds: 3
# sanitized: no
import works_with_jobs as jobs
import works_with_libraries as libraries
import works_with_services as services
from cluster import check, equal, run_case
from works_with import rows, two_hosts

PID_FILE = 'use Proc::PID::File; exit 1 if Proc::PID::File->running(dir => "/locks", name => "perl"); system "work"'
SQLITE_ERRORS = ["disk I/O error", "no such table"]
# Keys are keywords in the first cell of a row.  Values map a script to the errors that the program may print.
FAIL = {
    "SQLite": {"sqlite3 /locks/app.db 'CREATE TABLE t(x); INSERT INTO t VALUES (zeroblob(100000))'": SQLITE_ERRORS,
               "sqlite3 /locks/wal.db 'PRAGMA journal_mode=WAL; CREATE TABLE t(x)'": SQLITE_ERRORS},
    "git": {"git init -q /locks/git && cd /locks/git && seq 20000 | git hash-object -w --stdin": ["File too large"]},
}
# Scripts that run `work` on both hosts concurrently.
TWICE = {
    "Proc::PID::File": [f"perl -e '{PID_FILE}'",
                        "start-stop-daemon --start --make-pidfile --pidfile /locks/pid --startas /usr/local/bin/work"],
}
# The same for the two caveats that the page names.  Like sudo in a terminal, setsid runs its command in a new session.
CAVEATS = ["until setsid --wait mkdir /locks/x.lock; do sleep 0.1; done; work", "flock -n /locks/directory work"]


def main(t):
    programs = [p.name for p in jobs.PROGRAMS + services.PROGRAMS + libraries.PROGRAMS]
    equal(sorted(programs), sorted(row[0] for row in rows()), "the programs with a test, and those on the page")
    equal(sorted([name for name in [*FAIL, *TWICE] if name in row[0]] for row in rows("What does not work")),
          sorted([name] for name in [*FAIL, *TWICE]), "the tests of each documented limitation")
    with two_hosts(t) as (one, two):
        for scripts in FAIL.values():
            for script, expected in scripts.items():
                text = one.run(script + " && echo it works", status=None)
                check("it works" not in text and any(e in text for e in expected), f"{script}\nprints:\n{text}")
        one.run("mkdir /locks/directory; chmod 755 /locks/directory")
        for script in sum(TWICE.values(), CAVEATS):
            for host in (one, two):
                host.begin(script)
                host.wait_works(f"{script} on {host.name}")
            for host in (one, two):
                host.end(script)


if __name__ == "__main__":
    run_case(main)

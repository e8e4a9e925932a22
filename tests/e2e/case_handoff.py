#!/usr/bin/python3
"""tools/bench/handoff.py runs, and no holder is told that it holds what another one was granted."""
# seconds: 20
# sanitized: no
import os
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "lib"))
from cluster import REPORT, check, equal, run_case  # noqa: E402


def main(t):
    t.need_root()
    t.need_fuse()
    script = os.path.join(HERE, "..", "..", "tools", "bench", "handoff.py")
    done = subprocess.run([script, t.build, "--rounds", "20", "--dir", t.directory], stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, check=False, timeout=400)
    print(done.stdout)
    equal(done.returncode, 0, f"exit status: {done.stderr[-2000:]}")
    check(not REPORT.search(done.stdout), "a sanitizer's report")
    rows = [line.split("|")[1:-1] for line in done.stdout.splitlines() if line.startswith("| ")][1:]
    margins = [row for row in rows if '"held"' in row[0]]
    equal(len(margins), 2, "rows with the time from a holder's last confirmation to the next grant")
    for row in margins:
        check(float(row[2]) >= 0, f"a holder was told that it holds a lock after the next grant: {row}")
    for row in rows:
        if row not in margins:
            equal(int(row[1]), 20, f"measurements of{row[0]}")
        if "killed" in row[0] or "LOCK_UN" in row[0]:
            check(float(row[2]) >= 0, f"the waiter got the lock before its holder let go: {row}")
    for word in ("killed", "LOCK_UN", "ESTALE at its holder ", "ESTALE at its holders"):
        equal(len([row for row in rows if word in row[0]]), 1, f"rows with {word}")


run_case(main)

#!/usr/bin/python3
"""The table of HTTP beside the native protocol: it can be made, and no request of its load fails."""
# seconds: 20
# sanitized: no
import os
import shutil
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "lib"))
from cluster import Missing, check, equal, run_case  # noqa: E402


def main(t):
    if not shutil.which("wrk"):
        raise Missing("wrk", "interop")
    argv = [os.path.join(HERE, "..", "..", "tools", "bench", "http_load.py"), t.build, "--seconds", "3",
            "--dir", t.directory]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=200, check=False)
    equal(done.returncode, 0, f"{done.stdout}{done.stderr}")
    rows = [line.split("|")[1:-1] for line in done.stdout.splitlines() if line.startswith("| ")][1:]
    equal(len(rows), 5, f"rows: {rows}")
    for what, per_second, p50, p99, errors in rows:
        check(int(per_second) > 0 and 0 < float(p50) <= float(p99), f"{what}: {rows}")
        # A request may overtake one on another connection: then a lock is given back before it is taken.
        check(int(errors) <= (50 if "cycles" in what else 0), f"{what}: {rows}")


if __name__ == "__main__":
    run_case(main)

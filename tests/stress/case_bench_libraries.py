#!/usr/bin/python3
"""tools/bench/libraries.py measures each client library and its bare loop.  The test does not check their speed."""
# seconds: 50
# sanitized: no
import os
import re

from client_drivers import ROOT, run
from cluster import equal, run_case


def main(t):
    output = run([ROOT / "tools/bench/libraries.py", t.build, "--rows=http,https,waiters", "--networks=loopback",
                  "--rounds=2", "--tasks=20,40", "--task-rounds=1", "--java-warmup=0.5"], t.directory,
                 GOCACHE=os.path.join(t.build, "tests/e2e/go-cache"))
    equal(len(re.findall(r", HTTPS? \| [\d. ]+ / [\d. ]+ \(\d", output)), 12, f"rows with cycles in {output}")
    equal(len(re.findall(r"(\| [\d.]+ s ){2}\| \d", output)), 3, f"rows with waiters in {output}")


if __name__ == "__main__":
    run_case(main)

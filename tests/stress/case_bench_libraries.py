#!/usr/bin/python3
"""tools/bench/libraries.py measures each client library, its bare loop and a baseline, and rejects a lock that does not
exclude.  The test does not check their speed."""
# seconds: 60
# sanitized: no
import os
import re
import shutil
import subprocess
from pathlib import Path

from client_drivers import ROOT, run
from cluster import check, equal, run_case

BENCHMARK = ROOT / "tools/bench/libraries.py"
RATIO = r"[\d. ‡]+ / [\d. ‡]+ \(\d"
WITHOUT_EXCLUSION = """
class AsyncClient:
    def __init__(self, *args, **options): pass
    async def lock(self, *args, **options): return self
    async def release(self): pass
"""


def measures_every_library(t):
    output = run([BENCHMARK, t.build, "--against=http,https", "--networks=loopback", "--rounds=2", "--seconds=0.1",
                  "--holds=64", "--tasks=20,40", "--task-rounds=1", "--max-warmup=0.2"], t.directory,
                 GOCACHE=os.path.join(t.build, "tests/e2e/go-cache"))
    equal(len(re.findall(rf", HTTPS? \| {RATIO}", output)), 12, f"rows with cycles in {output}")
    equal(len(re.findall(r"(?m)^\| [^|]+ \| \d[\d. ‡]* \|$", output)), 7, f"rows with handoffs in {output}")
    equal(len(re.findall(r"(\| [\d.]+ s ){2}\| \d", output)), 3, f"rows with waiters in {output}")


def rejects_only_the_baseline_that_does_not_exclude(t):
    baseline = Path(t.directory, "baseline")
    shutil.copytree(ROOT / "tools/clients/python", baseline / "tools/clients/python")
    with open(baseline / "tools/clients/python/holdfast/__init__.py", "a", encoding="utf-8") as module:
        module.write(WITHOUT_EXCLUSION)
    done = subprocess.run([BENCHMARK, t.build, "--tables=handoffs", "--clients=python,async", "--against=http",
                           "--networks=loopback", "--rounds=1", "--holds=64", "--baseline", baseline],
                          cwd=t.directory, capture_output=True, text=True, timeout=300, check=False)
    output = done.stdout + done.stderr
    equal(done.returncode, 1, f"exit status after {output}")
    for expected in (rf"\| Python, handoffs \| {RATIO}", r"\| Python, asyncio \| \d",
                     r"\| Python, asyncio, handoffs \| failed", r"baseline async .* held the lock at the same time"):
        check(re.search(expected, output), f"no match for {expected} in {output}")


def main(t):
    measures_every_library(t)
    rejects_only_the_baseline_that_does_not_exclude(t)


if __name__ == "__main__":
    run_case(main)

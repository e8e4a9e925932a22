#!/usr/bin/python3
"""bench-delay delays round trips and syncs, and tools/bench/targets.py measures a build on that network."""
# seconds: 10
# sanitized: no
import os
import re
import subprocess

import slow_network
from cluster import Skip, check, equal, run_case

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
BENCH = os.path.join(ROOT, "tools", "bench")


def targets(t, *arguments):
    return subprocess.run([os.path.join(BENCH, "targets.py"), t.build, t.build, *arguments], capture_output=True,
                          text=True, timeout=120, check=False)


def main(t):
    t.need_root()
    t.need_fuse()
    available = subprocess.run([slow_network.program(t.build), "0", "0", "true"], capture_output=True, text=True,
                               timeout=60, check=False)
    if "bench-delay: cannot" in available.stderr:
        raise Skip(available.stderr.strip())
    # Only lower bounds are checked, because a busy machine lengthens the delays.
    measured = slow_network.call(t.build, slow_network.Delays(2, 4), slow_network.probe)
    check(measured.round_trip_ms > 1.9 and measured.sync_ms > 3.9, f"the delays are too short: {measured}")

    done = targets(t, "--rows", "flock-1", "--networks", "1ms", "--rounds", "1", "--seconds", "2")
    equal(done.returncode, 0, f"exit status of targets.py: {done.stdout}{done.stderr}")
    rates = re.search(r"1 client \| (\d+) .*? \| (\d+) ", done.stdout)
    # An acquire and a release each need two round trips and a sync, so a cycle takes about 6 ms or more.
    check(rates and all(int(rate) < 200 for rate in rates.groups()), f"the cluster is not delayed: {done.stdout}")
    for invalid in (["--rows", "nonsense"], ["--networks", "2ms"], ["--rounds", "0"]):
        equal(targets(t, *invalid).returncode, 2, f"exit status of {invalid}")


if __name__ == "__main__":
    run_case(main)

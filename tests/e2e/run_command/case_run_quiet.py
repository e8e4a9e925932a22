#!/usr/bin/python3
"""A skipped `holdfast run --quiet` prints nothing, but one whose command starts still prints its warnings."""
# seconds: 3
# sanitized: no
import subprocess

from case_run import SECONDS
from cluster import Test, check, equal, run_case
from run_as_user import NameBench

# A part of each warning, and the commands that cause it in a mount namespace.
FAULTS = {
    "MemoryMax=": "mount -t tmpfs tmpfs /sys/fs/cgroup && echo 1000000 >/sys/fs/cgroup/memory.high && "
                  "echo 0::/job >/sys/fs/cgroup/own && mount --bind /sys/fs/cgroup/own /proc/$$/cgroup",
    "/proc is missing": "mount -t tmpfs tmpfs /proc",
}


def main(t: Test) -> None:
    t.need_root()
    bench = NameBench(t, tls=True)
    held = bench.listener("busy")
    for warning, fault in FAULTS.items():
        for name, status in ("busy", 75), ("free", 0):
            done = subprocess.run(["unshare", "-m", "sh", "-c", f'{fault} && exec "$@"', "sh",
                                   *bench.argv("--wait", "0", "--quiet", name, "--", "true")],
                                  capture_output=True, text=True, timeout=SECONDS, check=False)
            equal(done.returncode, status, f"exit status for {name} ({done.stderr})")
            check(warning in done.stderr if status == 0 else done.stderr == "", f"{name} printed {done.stderr!r}")
    bench.end(held)

    name = ".wait=1s/job"
    argv = bench.argv("--wait", "0", "--quiet", name, "--", "true")
    done = subprocess.run(argv, capture_output=True, text=True, timeout=SECONDS, check=False)
    check(done.returncode == 0 and done.stderr.count("lock of its own") == 1, f"a run of {name}: {done}")
    held = bench.listener(name)
    done = subprocess.run(argv, capture_output=True, text=True, timeout=SECONDS, check=False)
    equal((done.returncode, done.stderr), (75, ""), f"a skipped run of {name}")
    bench.end(held)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""`holdfast run --quiet` prints warnings only if its command starts, and always prints a refusal."""
# seconds: 3
# sanitized: no
import subprocess

from case_run import SECONDS
from cluster import Test, check, equal, run_case
from run_as_user import NameBench

THROTTLE = ("mount -t tmpfs tmpfs /sys/fs/cgroup && echo 1000000 >/sys/fs/cgroup/memory.high && "
            "echo 0::/job >/sys/fs/cgroup/own && mount --bind /sys/fs/cgroup/own /proc/$$/cgroup")


def main(t: Test) -> None:
    def run(name, namespaces, setup):
        return subprocess.run(["unshare", *namespaces.split(), "sh", "-c", f'{setup} && exec "$@"', "sh",
                               *bench.argv("--wait", "0", "--quiet", name, "--", "echo", "ran")],
                              capture_output=True, text=True, timeout=SECONDS, check=False)

    t.need_root()
    bench = NameBench(t, tls=True)
    held = bench.listener("busy")
    done = run("busy", "-m", THROTTLE)
    equal((done.returncode, done.stderr), (75, ""), "a skipped run")
    done = run("free", "-m", THROTTLE)
    check(done.stdout == "ran\n" and "MemoryMax=" in done.stderr, f"a throttled run: {done}")
    for namespaces, setup in ("-m", "mount -t tmpfs tmpfs /proc"), ("--pid --fork", "true"):
        done = run("free", namespaces, setup)
        check((done.returncode, done.stdout) == (71, "") and "mount /proc" in done.stderr, f"without /proc: {done}")
    bench.end(held)
    bench.refused(2, "lock of its own", "--quiet", ".wait=1s/job")


if __name__ == "__main__":
    run_case(main)

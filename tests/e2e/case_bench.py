#!/usr/bin/python3
"""holdfast-bench: every mode runs, its output parses, and it sees no two holders."""
# seconds: 35
# sanitized: no
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import REPORT, check, equal, run_case, wait_for  # noqa: E402

SECONDS = 3  # Of each measurement.  The test needs one completed operation of each kind in that time.


def run(t, seconds, *arguments):
    argv = [t.program("holdfast-bench"), "--seconds", str(seconds), *arguments]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=200, check=False, cwd=t.directory)
    check(not REPORT.search(done.stderr), done.stderr[-2000:])
    return done


def line_of(out, mode, op):
    return next((x for x in out if x.get("mode") == mode and x["op"] == op), None)


def figures(t, modes, *arguments):
    """The lines of a run in which each of the modes ended each of its operations."""
    done = run(t, SECONDS, "--json", *arguments, *(m for m in modes if not m.startswith("libraft")))
    check(done.returncode == 0, f"{arguments}: {done}")
    out = [json.loads(line) for line in done.stdout.splitlines()]
    verify(out, modes)
    return out


def verify(out, modes):
    for mode, ops in modes.items():
        for op in ops:
            x = line_of(out, mode, op)
            check(x is not None and x["n"] > 0, f"{mode}: no {op} in {out}")
            check(0 < x["p50_us"] <= x["p99_us"] <= x["p999_us"] <= x["max_us"], f"{mode}: {x}")
            equal(x["errors"], 0, f"errors of {mode} {op}")
        equal(line_of(out, mode, "all")["overlaps"], 0, f"{mode}: two holders at once")


def main(t):
    c = t.cluster(3).start()
    modes = {"cycle": ["acquire", "release"], "read": ["read"], "renew": ["renew"],
             "mix": ["read", "acquire", "release"], "contend": ["acquire", "release", "handoff"]}
    figures(t, modes, "--cluster", c.addresses(), "--clients", "8", "--no-baseline")
    figures(t, {"cycle": modes["cycle"], "contend": modes["contend"]}, "--cluster", c.addresses(), "--clients", "4",
            "--sessions", "one", "--inflight", "4", "--no-baseline", "--pids", str(c.nodes[1].process.pid))
    out = figures(t, {"cycle": modes["cycle"], "libraft-3": ["commit"], "libraft-3-tuned": ["commit"]},
                  "--cluster", c.addresses())
    ratio = [x for x in out if "ratio" in x]
    check(len(ratio) == 1 and ratio[0]["value"] > 0, f"no ratio in {out}")
    print("acquire / bare libraft:", ratio[0])
    if os.path.exists("/dev/fuse"):
        a, b = c.mount("a", options="ttl=10m,timeout=60s"), c.mount("b", options="ttl=10m,timeout=60s")
        figures(t, modes, "--mount", f"{a.dir},{b.dir}", "--clients", "4", "--no-baseline")
        check(os.listdir(a.dir) == [], f"left on the mount: {os.listdir(a.dir)}")
    # What it took is given back, and its sessions are closed.
    wait_for("the locks to be released", 60, lambda: c.wait_leader().status()["locks"] == 0)
    for wrong in (["nonsense"], [], ["--clients", "0", "cycle"], ["cycle"],
                  ["--mount", "/", "--inflight", "4", "cycle"], ["--seconds", "x", "cycle"]):
        equal(run(t, 1, *wrong).returncode, 2, f"exit status of {wrong}")
    nobody = run(t, 1, "--no-baseline", "--cluster", f"127.0.0.1:{t.free_port('127.0.0.1')}", "cycle")
    check(nobody.returncode == 1 and "1 s" in nobody.stderr, f"no cluster: {nobody}")


if __name__ == "__main__":
    run_case(main)

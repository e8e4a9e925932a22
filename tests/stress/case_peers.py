#!/usr/bin/python3
"""peers-load, the load generator of tools/bench/peers, works with every Holdfast interface and with a plain disk."""
# seconds: 52
# sanitized: no
import json
import os
import subprocess
import sys

E2E = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e")
sys.path[:0] = [E2E, os.path.join(E2E, "lib")]
from cluster import check, equal, run_case, wait_for  # noqa: E402
from gateway import Gateway  # noqa: E402

SECONDS = 3  # Per measurement.  The test needs one completed operation in that time.


def run(t, *arguments):
    return subprocess.run([t.program("peers-load"), *arguments], capture_output=True, text=True, timeout=60,
                          check=False)


def load(t, figure, *arguments):
    """Return the results of a run, after checking that the measured value is not 0."""
    done = run(t, "--seconds", str(SECONDS), *arguments)
    equal(done.returncode, 0, f"{arguments}: {done.stdout}{done.stderr}")
    found = json.loads(done.stdout)
    check(found[figure] > 0, f"{arguments}: no {figure} in {found}")
    return found


def verify(t, figure, service, mode, targets, clients=4):
    found = load(t, figure, "--clients", str(clients), service, mode, *targets)
    equal((found["errors"], found["overlaps"]), (0, 0), f"errors and double holders of {service} {mode}: {found}")
    return found


def leader_kill_is_measured(t, c, nodes):
    """The measured outage starts with the kill and ends without intervention."""
    argv = [t.program("peers-load"), "--clients", "3", "--seconds", "10", "native", "gap", *nodes]
    leader = c.wait_leader()
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as p:
        check(json.loads(p.stdout.readline()) == {"begun": True}, "no word that the window is open")
        leader.kill()
        found = json.loads(p.stdout.read())
    leader.start()
    check(found["gap_over"] and found["gap_ms"] > 0 and found["cycles_per_s"] > 0, found)


def main(t):
    c = t.cluster(3).start()
    nodes = [n.client_address for n in c.nodes.values()]
    g = Gateway(c).wait_ready()
    pid = str(c.wait_leader().process.pid)
    found = load(t, "acquire_p50_us", "--clients", "4", "--pids", pid, "native", "cycle", *nodes)
    check(found["cycles_per_s"] > 0 and found["cpu_us_per_cycle"] > 0, found)
    verify(t, "handovers_per_s", "native", "handoff", nodes)
    verify(t, "reads_per_s", "native", "read", nodes)
    verify(t, "handovers_per_s", "http", "handoff", [f"{g.host}:{g.port}"])
    verify(t, "reads_per_s", "http", "read", [f"{g.host}:{g.port}"])
    if os.path.exists("/dev/fuse"):
        mounts = [c.mount(name, options="ttl=10m,timeout=60s").dir for name in "ab"]
        verify(t, "cycles_per_s", "excl", "cycle", mounts)
        verify(t, "handovers_per_s", "flock", "handoff", mounts)
        verify(t, "cycles_per_s", "reopen", "cycle", mounts)
        verify(t, "handovers_per_s", "reopen", "handoff", mounts)
    load(t, "entry_p50_us", "disk", "sync", t.directory)
    # The benchmark releases its locks.
    wait_for("the locks to be released", 60, lambda: c.wait_leader().status()["locks"] == 0)
    leader_kill_is_measured(t, c, nodes)

    for wrong in ([], ["native", "cycle"], ["nonsense", "cycle", "x"], ["native", "nonsense", "x"],
                  ["--clients", "0", "native", "cycle", "x"], ["--seconds", "61", "native", "cycle", "x"]):
        equal(run(t, *wrong).returncode, 2, f"exit status of {wrong}")
    done = run(t, "excl", "cycle", os.path.join(t.directory, "missing"))
    check(done.returncode == 0 and json.loads(done.stdout)["errors"] > 0, f"errors are not counted: {done}")


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""Snapshots with 100 000 leases held: how long the nodes' loops stood still, by their own figures.
The time is reported, not judged; that all locks survive is judged, and that the leader grants a lock
while the write of its snapshot hangs."""
# seconds: 40
# sanitized: no
import glob
import json
import os
import subprocess
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import check, equal, run_case, wait_for  # noqa: E402

LOCKS = 20000 if os.environ.get("HOLDFAST_TEST_SLOW") else 100000


def grants_during_a_snapshot(c, hang):
    """While the file `hang` exists, writes of snapshots block.  A loop that waited for one would grant nothing."""
    leader = c.wait_leader()
    open(hang, "w").close()
    c.cli("acquire", "before", "--ttl", "1h", "--owner", "test")  # The snapshot needs a new log entry.
    with leader.connect() as w:
        compact = threading.Thread(target=w.admin, args=(6,), kwargs={"timeout": 300})  # COMPACT
        compact.start()
        try:
            wait_for("a snapshot to begin", 60, lambda: glob.glob(leader.data + "/image-*"))
            c.cli("acquire", "during", "--ttl", "1h", "--owner", "test")
            for name in ("before", "during"):
                c.cli("release", name, "--owner", "test")
            during = leader.status(60)["snapshots"]
            check(glob.glob(leader.data + "/image-*"), "the snapshot did not hang")
        finally:
            os.unlink(hang)
            compact.join()
    wait_for("the snapshot to complete", 60, lambda: leader.status(60)["snapshots"] > during)


def main(t):
    locks = int(t.arguments[0]) if t.arguments else LOCKS
    c = t.cluster(3)
    hang = os.path.join(t.directory, "hang")
    for node in c.nodes.values():
        node.start({"LD_PRELOAD": t.program("failio.so"), "FAILIO_DIR": node.data + "/image-", "FAILIO_CALL": "write",
                    "FAILIO_FILE": hang, "FAILIO_HANG": "1",
                    "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"})
    c.wait_leader()
    began = time.monotonic()
    argv = [t.program("holdfast-bench"), "--cluster", c.addresses(), "--locks", str(locks),
            "--directories", "64", "--ttl", "3600", "--json", "--no-baseline", "fill"]
    done = subprocess.run(argv, capture_output=True, text=True, timeout=max(100, locks // 2000),
                          check=False)
    equal(done.returncode, 0, f"fill: {done.stdout[-500:]}{done.stderr[-500:]}")
    line = [json.loads(x) for x in done.stdout.splitlines()][0]
    equal(line["n"], locks, "leases taken")
    print(f"{locks} leases in {time.monotonic() - began:.1f} s")
    before = {n.id: n.status(10)["snapshots"] for n in c.nodes.values()}
    with c.wait_leader().connect() as w:
        w.admin(6, timeout=60)  # COMPACT
    wait_for("a snapshot", 60, lambda: any(
        n.status(10)["snapshots"] > before[n.id] or n.status(10)["snapshot_index"] > 0
        for n in c.nodes.values()))
    c.wait_digests_equal(60)
    for node in c.nodes.values():
        s = node.status(10)
        cpu_us = s["metrics"]["stall_cpu_max_us"]
        print(f"node {node.id} ({s['state']}): longest stall {s['stall_max_us'] / 1000:.1f} ms, of "
              f"its own doing {cpu_us / 1000:.1f} ms at most, while "
              f"taking a snapshot {s['snapshot_stall_max_us'] / 1000:.1f} ms; the last one took "
              f"{s['snapshot_ms']} ms; {s['snapshots']} taken; resident "
              f"{s['resident_bytes'] >> 20} MiB")
        equal(s["holds"], locks, f"holds on node {node.id}")
    grants_during_a_snapshot(c, hang)
    c.wait_digests_equal(60)
    # From disk: the image and the log behind it.
    for node in c.nodes.values():
        node.process.end(60)
    began = time.monotonic()
    for node in c.nodes.values():
        node.start()
    c.wait_leader(60)
    print(f"restart with {locks} leases: {time.monotonic() - began:.1f} s to a leader")
    c.wait_digests_equal(60)
    for node in c.nodes.values():
        equal(node.status(10)["holds"], locks, f"holds on node {node.id} after the restart")


if __name__ == "__main__":
    run_case(main)

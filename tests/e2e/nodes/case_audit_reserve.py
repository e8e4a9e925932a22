#!/usr/bin/python3
"""The audit logs of a node and a gateway leave space for the node's data, and count the lines that they drop."""
# seconds: 3
import os
import pathlib
import shutil
import subprocess

from cluster import check, equal, run_case, wait_for
from gateway import PATIENT, Gateway

MIB = 1 << 20
DISK_MIB, RESERVE_MIB = 100, 80


def main(t):
    t.need_root()
    disk = os.path.join(t.directory, "disk")
    os.mkdir(disk)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "tmpfs", disk], check=True)
    logs = [os.path.join(disk, name) for name in ("node.log", "gateway.log")]
    c = t.cluster(1, options=("--audit", logs[0]))
    c.nodes[1].data = os.path.join(disk, "data")
    g = Gateway(c.start(), "1", (*PATIENT, "--audit", logs[1])).wait_ready()

    def break_lock(name):
        """Both programs record a break."""
        token = g.acquire(name, "me").json["token"]
        equal(g.post("break", {"lock_id": name, "token": token}).status, 200, f"break {name}")

    def contents():
        return [pathlib.Path(log).read_text(encoding="utf-8") for log in logs]

    filler = os.path.join(disk, "node.log.1")
    with open(filler, "wb") as f:
        os.posix_fallocate(f.fileno(), 0, shutil.disk_usage(disk).free - (RESERVE_MIB - 1) * MIB)
    break_lock("first")
    wait_for("the node to drop lines", 60, lambda: c.nodes[1].status()["metrics"]["audit_dropped"] > 0)
    wait_for("the gateway to drop lines", 60, lambda: g.metric("holdfast_gateway_audit_dropped_total") > 0)
    check("reserved for the nodes' data" in c.nodes[1].process.text(), "the node's log lacks the cause")

    os.unlink(filler)
    break_lock("second")
    wait_for("both logs to continue", 60, lambda: all("second" in s and "event=dropped" in s for s in contents()))


if __name__ == "__main__":
    run_case(main)

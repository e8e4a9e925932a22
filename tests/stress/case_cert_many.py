#!/usr/bin/python3
"""A CA rotation sees every report when a node's list has several pages, and names only the host that is behind."""
# seconds: 90
# sanitized: no
from pathlib import Path

from advice import Operator, scripts
from cluster import equal, run_case
from machines import Machines

E2E = Path(__file__).resolve().parents[1] / "e2e"
CA = "/etc/holdfast/ca"
HOSTS = 2100  # A page has 2,048 reports.
# Sends the report of `holdfast cert renew` for each directory in argv, which is faster than that command.
REPORT = """
import json, sys, time, wire
generation = json.load(open("/etc/holdfast/tls/authority.json"))["generation"]
request = wire.field(1, 10) + wire.field(5, json.dumps({"action": "check", "generation": generation}))
for directory in sys.argv[1:]:
    with wire.Client("a", 7100, tls=directory) as client:
        client.request(7, request)
    time.sleep(0.011)  # A node serves 100 reports a second.
"""


def main(t):
    with Machines(t, ["a"]) as machines:
        op = Operator(t, machines)
        machines["a"].write("/root/wire.py", (E2E / "lib/wire.py").read_text())
        machines["a"].write("/root/report.py", REPORT)
        op.type("a", "holdfast cluster create && systemctl stop holdfast-renew")
        batches = [f"h{{{first}..{first + 299}}}" for first in range(0, HOSTS, 300)]
        for batch in batches:
            op.type("a", f"holdfast cert {CA} mount/{batch}")
        long_names = ",".join(f"n{i}.{'x' * 60}.{'y' * 60}" for i in range(16))
        op.type("a", f"holdfast cert {CA} gateway/large={long_names} && holdfast cert rotate")
        for batch in batches:
            op.type("a", f"python3 report.py {CA}/mount-{batch}")
        remedy, = scripts(op.refused("a", "holdfast cert rotate", 1, "gateway/large"))
        equal(len(remedy.splitlines()), 1, "certificates that are behind")
        op.paste("a", remedy)
        equal(op.ask("cert rotate", "a", "holdfast cert rotate")["step"], 2, "step")


if __name__ == "__main__":
    run_case(main)

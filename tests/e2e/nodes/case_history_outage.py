#!/usr/bin/python3
"""Every node lists an outage of the whole cluster, and --failed includes only the hold that spans it."""
# seconds: 8
import json
import subprocess
import time
from datetime import datetime
from typing import Any

from cluster import Test, check, equal, run_case, wait_for
from gateway import PATIENT, Gateway
from history_records import make_leader


def main(t: Test) -> None:
    def history(*options: str) -> Any:
        command = [t.program("holdfast"), "history", "--cluster", c.addresses(), "--timeout", "60s", "--json"]
        return json.loads(subprocess.check_output([*command, *options]))

    c = t.cluster(3).start()
    c.wait_files()
    g = Gateway(c, options=PATIENT).wait_ready()
    for name in ("spanning", "earlier"):
        equal(g.acquire(name, "worker", ttl=600).status, 200, "acquire")
    equal(g.release("earlier", "worker").status, 200, "release")
    time.sleep(1)  # A node stores the time at intervals.
    for node in c.nodes.values():
        node.kill()
    down = time.time()
    time.sleep(2.5)
    for node in c.nodes.values():
        node.start()
    equal(g.release("spanning", "worker").status, 200, "release")
    wait_for("the outage", 60, lambda: history()["outages"])
    outage = history()["outages"][0]
    start, end = (datetime.fromisoformat(outage[key]).timestamp() for key in ("from", "to"))
    check(start < down + 1 < end, f"{outage} covers the downtime")
    for node in c.nodes.values():
        make_leader(c, node)
        page = history("--failed")
        check(outage in page["outages"], f"node {node.id} lists the outage")
        equal([(r["path"], r["spans_outage"], r["may_be_lost"], r["failed"]) for r in page["records"]],
              [("spanning", True, True, False)], "the holds that may have failed")
    equal(history("--until", "1h")["outages"], [], "the outages of an earlier period")


if __name__ == "__main__":
    run_case(main)

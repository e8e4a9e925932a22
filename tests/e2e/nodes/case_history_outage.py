#!/usr/bin/python3
"""The history lists each period in which no leader served requests, and marks only the holds that span it."""
# seconds: 25
import contextlib
import json
import os
import sqlite3
import subprocess
import time
from datetime import datetime
from typing import Any

from cluster import Cluster, Test, check, equal, run_case, wait_for
from gateway import PATIENT, Gateway
from history_records import make_leader
from simulated_time import DAY, Clock

OUTAGE_SECONDS = 2.5


def history_text(c: Cluster, *options: str) -> str:
    command = [c.test.program("holdfast"), "history", "--cluster", c.addresses(), "--timeout", "60s"]
    return subprocess.check_output([*command, *options], text=True)


def history(c: Cluster, *options: str) -> Any:
    return json.loads(history_text(c, "--json", *options))


def outages_at(c: Cluster, moment: float) -> list[dict[str, str]]:
    return [o for o in history(c)["outages"]
            if datetime.fromisoformat(o["from"]).timestamp() < moment < datetime.fromisoformat(o["to"]).timestamp()]


def stay_down() -> float:
    """Wait for the length of an outage, and return the time of its middle."""
    time.sleep(OUTAGE_SECONDS)
    return time.time() - OUTAGE_SECONDS / 2


def every_node_lists_an_outage_of_all_nodes(c: Cluster, g: Gateway, fault: str) -> None:
    for name in ("spanning", "earlier"):
        equal(g.acquire(f"{fault}/{name}", "worker", ttl=600).status, 200, "acquire")
    equal(g.release(f"{fault}/earlier", "worker").status, 200, "release")
    time.sleep(1)  # A node stores the time at intervals.
    for node in c.nodes.values():
        (node.process.freeze if fault == "stall" else node.kill)()
    moment = stay_down()
    for node in c.nodes.values():
        (node.process.cont if fault == "stall" else node.start)()
    equal(g.release(f"{fault}/spanning", "worker").status, 200, "release")
    wait_for(f"the outage of the {fault}", 60, lambda: outages_at(c, moment))
    [outage] = outages_at(c, moment)
    for node in c.nodes.values():
        make_leader(c, node)
        page = history(c, "--failed", fault)
        check(outage in page["outages"], f"node {node.id} lists the outage")
        equal([(r["path"], r["spans_outage"], r["may_be_lost"], r["failed"]) for r in page["records"]],
              [(f"{fault}/spanning", True, True, False)], "the holds that may have failed")
    equal(history(c, "--until", "1h")["outages"], [], "the outages of an earlier period")


def stall_of_a_replaced_leader_is_not_an_outage(c: Cluster) -> None:
    old = c.wait_leader()
    old.process.freeze()
    others = c.addresses(*(number for number in c.nodes if number != old.id))
    subprocess.check_output([c.test.program("holdfast"), "ls", "--cluster", others, "--timeout", "60s"])
    moment = stay_down()
    old.process.cont()
    make_leader(c, old)
    equal(outages_at(c, moment), [], "the outages while another node was the leader")


def next_leader_logs_an_outage_that_its_predecessor_did_not(c: Cluster) -> None:
    node = c.nodes[1]
    path = os.path.join(node.data, "leader-seen")
    wait_for("the node to store the time", 60, lambda: os.stat(path).st_mtime)
    node.kill()
    moment = stay_down()
    # Without the file, a leader starts its term but logs no outage, like one that crashes between the two.
    seen = os.stat(path).st_mtime
    os.unlink(path)
    node.start()
    equal(outages_at(c, moment), [], "the outages that the first leader logs")
    node.kill()
    os.utime(path, (seen, seen))
    node.start()
    wait_for("the outage", 60, lambda: outages_at(c, moment))


def outages_before_an_upgrade_are_unknown(c: Cluster, g: Gateway) -> None:
    check("outages_since" not in history(c), "a new cluster knows all outages")
    node = c.nodes[1]
    node.kill()
    with contextlib.closing(sqlite3.connect(os.path.join(node.data, "history.db"))) as db:
        db.execute("DROP TABLE outages")  # Version 0.8.0 has no such table.
    before = time.time()
    node.start()
    since = history(c)["outages_since"]
    check(before <= datetime.fromisoformat(since).timestamp() <= time.time(), f"{since} is the time of the upgrade")
    check("Outages before the upgrade" in history_text(c), "the footer names the unknown period")
    page = g.wait_ready().get("/history").json
    equal((page["outages_since"], page["outages"]), (since, history(c)["outages"]), "the gateway's response")
    check("outages_since" not in history(c, "--since", "1ms"), "the outages of a later period are known")


def outages_beyond_the_history_age_are_omitted(t: Test) -> None:
    clock = Clock(t)
    c = t.cluster(1, options=("--history-age", "2d"))
    node = c.nodes[1]
    node.data += "-aged"
    node.start(env=clock.env)
    c.wait_files()
    g = Gateway(c, "aged", options=PATIENT)
    moments = []
    for days in 1, 1.5, 1:
        c.cli("acquire", f"aged/{len(moments)}", "--ttl", "1m", "--timeout", "60s")
        node.process.shut_down()
        moments.append(clock.now() + days * DAY / 2)
        clock.skip_to(clock.now() + days * DAY)
        node.start(env=clock.env)
        wait_for("the new outage", 60, lambda: outages_at(c, moments[-1]))
    equal([len(outages_at(c, moment)) for moment in moments], [0, 1, 1], "outages that ended 2.5, 1 and 0 days ago")
    equal(history_text(c).count("Outage from"), 2, "outages in the footer")
    equal(len(g.wait_ready().get("/history").json["outages"]), 2, "outages in the gateway's response")


def main(t: Test) -> None:
    c = t.cluster(3).start()
    c.wait_files()
    g = Gateway(c, options=PATIENT).wait_ready()
    for fault in ("crash", "stall"):
        every_node_lists_an_outage_of_all_nodes(c, g, fault)
    stall_of_a_replaced_leader_is_not_an_outage(c)

    c = t.cluster(1)
    c.nodes[1].data += "-single"
    c.start().wait_files()
    next_leader_logs_an_outage_that_its_predecessor_did_not(c)
    g = Gateway(c, "single", options=PATIENT).wait_ready()
    every_node_lists_an_outage_of_all_nodes(c, g, "stall")
    outages_before_an_upgrade_are_unknown(c, g)
    outages_beyond_the_history_age_are_omitted(t)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""Nodes that stall for longer than the election timeout, because they are stopped or their disks hang, start no
election and keep their leader."""
# seconds: 25
# sanitized: no
import os
import threading
import time

import telemetry
from cluster import equal, run_case, wait_for
from leader import LeaderClient, stop_node
from load import Load

ELECTION_MS = 2000
LONG_S = 4.5  # The randomized election timeout is one to two times the value above.


def elections(c):
    """Return each node's term and number of candidacies."""
    return {n.id: (s["term"], s["elections"]) for n in c.nodes.values() for s in [n.wait_ready()]}


def pending_writes(port):
    return telemetry.metrics(port)["holdfast_node_store_writes_pending"].value()


def hang(t, c, load):
    """Stall all disks simultaneously while every node has a write in flight."""
    trigger = os.path.join(t.directory, "hang")
    for node in c.nodes.values():
        node.process.end()
    ports = [t.free_port(c.host) for _ in c.nodes]
    for node, port in zip(c.nodes.values(), ports):
        node.start(options=["--http", f"{c.host}:{port}"],
                   env={"LD_PRELOAD": t.program("failio.so"), "FAILIO_DIR": node.data, "FAILIO_CALL": "sync",
                        "FAILIO_AFTER": "0", "FAILIO_FILE": trigger, "FAILIO_HANG": "1",
                        "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"})
    load.write(300)
    c.wait_digests_equal()
    before = elections(c)
    with LeaderClient(c) as w:
        w.open_session()
        # The followers can commit the session first.  A leader whose disk then hangs on that entry rightly gives way.
        wait_for("every write to be durable", 60, lambda: not any(map(pending_writes, ports)))
        results = []
        writer = threading.Thread(target=lambda: results.append(w.acquire(b"late", b"me")))
        with open(trigger, "w", encoding="ascii"):
            pass
        try:
            writer.start()
            time.sleep(LONG_S)
            equal(results, [], "what was acknowledged while there was no disk")
        finally:
            os.unlink(trigger)
            writer.join(60)
    equal([r["code"] for r in results], ["ok"], "the write, with the disks there again")
    equal(elections(c), before, "terms and elections after the disks hung")


def main(t):
    c = t.cluster(3, options=["--election-timeout-ms", str(ELECTION_MS)]).start()
    c.wait_leader()
    load = Load(c)
    load.write(20)
    c.wait_digests_equal()
    for follower in c.followers():
        before = elections(c)
        stop_node(follower)
        time.sleep(LONG_S)
        follower.process.cont()
        load.write(20)
        c.wait_digests_equal()
        equal(elections(c), before, f"terms and elections after node {follower.id} was stopped")
    hang(t, c, load)
    for node in c.nodes.values():
        load.verify(node)


if __name__ == "__main__":
    run_case(main)

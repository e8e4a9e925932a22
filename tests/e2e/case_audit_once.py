#!/usr/bin/python3
"""Each grant has one audit line among the nodes together: 1 000 acquires while a leader is killed, one is
paused and one hands over; after a restart of all."""
# seconds: 7
# sanitized: no
import concurrent.futures
import os
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from audit import Audit, told_once  # noqa: E402
from cluster import Failed, check, equal, run_case, wait_for  # noqa: E402
from gateway import PATIENT, Gateway  # noqa: E402


def thousand(c, gateways, disturb):
    """1 000 acquires of 1 000 locks by 8 clients, who ask again until they have it."""
    tokens = {}
    permits = threading.Semaphore(100)  # Keeps the clients from finishing before the last fault.
    n_reached = 0

    def reach(n):
        """Wait for n grants, and let the clients run up to 100 ahead."""
        nonlocal n_reached
        permits.release(n - n_reached)
        n_reached = n
        wait_for(f"{n} grants", 120, lambda: len(tokens) >= n)

    def take(i):
        g = gateways[i % len(gateways)]
        permits.acquire()
        for _ in range(200):
            a = g.acquire(f"many/{i}", "me", ttl=600)
            if a.status == 200:
                tokens[i] = a.json["token"]
                return
            check(a.status == 503, f"{a}")
            time.sleep(0.05)
        raise Failed(f"many/{i} can't be had")

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        work = [pool.submit(take, i) for i in range(1000)]
        try:
            disturb(reach)
        finally:
            permits.release(1000)
        for w in work:
            w.result()
    equal(len(set(tokens.values())), 1000, "tokens of 1 000 acquires")
    return set(tokens.values())


def main(t):
    audit = Audit(t)
    c = t.cluster(3)

    def options(node):
        return ("--audit", audit.path(node.id), "--snapshot-log-entries", "300")
    for node in c.nodes.values():
        node.start(options=options(node))
    c.wait_leader()
    gateways = [Gateway(c, str(i), PATIENT).wait_ready() for i in (1, 2)]
    told_once(c, audit, "nothing yet", all_held=True)
    for i in range(20):
        equal(gateways[0].acquire(f"rest/{i}", "me", ttl=600).status, 200, "acquire")
        equal(gateways[0].acquire(f"rest/{i}", "me", ttl=600).status, 200, "again: a renewal")
    equal(len(told_once(c, audit, "at rest", all_held=True)), 20, "20 acquires")

    def disturb(reach):
        reach(150)
        node = c.wait_leader()
        node.kill()
        reach(350)
        node.start(options=options(node))
        reach(500)
        node.wait_ready()
        paused = c.wait_leader()
        paused.process.stop()  # Deposed without its knowledge, with entries of its own under way.
        reach(700)
        paused.process.cont()
        reach(850)
        c.cli("leader", "transfer")
    tokens = thousand(c, gateways, disturb)
    got = told_once(c, audit, "over three changes of leaders", all_held=True)
    check(tokens <= set(got), "a token that a client has is not told of")
    check(len({a["node"] for a in audit.nodes() if a["event"] == b"grant"}) >= 2, "one node told all")
    # All at once: what was told is not told again.
    for node in c.nodes.values():
        node.kill()
    for node in c.nodes.values():
        node.start(options=options(node))
    c.wait_leader()
    for g in gateways:
        g.wait_ready()
    equal(gateways[1].acquire("behind", "me", ttl=600).status, 200, "acquire")
    got = told_once(c, audit, "after a restart of all", all_held=True)
    for g in gateways:
        equal(g.process.end(), 0, "a clean end")
    for node in c.nodes.values():
        node.process.end()
    told = [int(a["token"]) for a in audit.nodes() if a["event"] == b"grant"]
    equal(sorted(told), sorted(got), "at the end")


if __name__ == "__main__":
    run_case(main)

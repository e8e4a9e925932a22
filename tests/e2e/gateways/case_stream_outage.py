#!/usr/bin/python3
"""Event streams survive an election.  A gateway that has lost the cluster ends them and refuses new ones."""
# seconds: 30
from cluster import equal, run_case, wait_for
from gateway import PATIENT, Events, Gateway, problem

PATHS = "/locks/job/events", "/events"


def open_streams(g):
    streams = [Events(g, path) for path in PATHS]
    for stream in streams:
        stream.until("state")
    return streams


def check_delivery(g, streams, name):
    equal(g.acquire(name, "me").status, 200, f"acquire {name}")
    for stream in streams:
        equal(stream.until("granted")["lock_id"], name, "the granted lock")


def check_ended_and_refused(g, streams):
    for stream in streams:
        wait_for("the stream to end", 60, lambda stream=stream: stream.next() is None)
        stream.close()
    for path in PATHS:
        equal(g.call("HEAD", path).status, 503, f"HEAD {path}")
        problem(g.get(path), 503, "no-majority", f"GET {path}")


def reachable_nodes(g):
    return [n["node_id"] for n in g.get("/events").json.get("cluster", {}).get("nodes", []) if n["reachable"]]


def main(t):
    c = t.cluster(3).start()
    g = Gateway(c, "1", PATIENT).wait_ready()
    streams = open_streams(g)
    c.wait_leader().kill()
    streams += open_streams(g)
    check_delivery(g, streams, "job/after-election")

    survivor = c.wait_leader()
    follower = next(n for n in c.nodes.values() if n.alive() and n is not survivor)
    follower.kill()
    check_ended_and_refused(g, streams)
    wait_for("the refusal to name the survivor", 60, lambda: reachable_nodes(g) == [survivor.id], 0.2)
    follower.start()
    wait_for("the gateway to accept streams", 60, lambda: g.call("HEAD", "/events").status == 200, 0.1)
    streams = open_streams(g)
    check_delivery(g, streams, "job/after-outage")

    for node in survivor, follower:  # Their connections stay open, as when packets are dropped.
        node.process.stop()
    check_ended_and_refused(g, streams)
    equal(g.process.end(), 0, "the gateway's exit status during an outage")
    for node in survivor, follower:
        node.process.cont()


if __name__ == "__main__":
    run_case(main)

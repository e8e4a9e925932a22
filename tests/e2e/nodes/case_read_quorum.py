#!/usr/bin/python3
"""A read needs no message between nodes, and a deposed leader's response is never accepted."""
# seconds: 10
import contextlib
import errno
import os

from cluster import check, run_case, wait_for
from proxy import Relay
from wire import Failure

# Node 1 does not step down while it is partitioned.  It is also slow to vote, so node 2 does not wait for it.
OPTIONS = {1: ("--election-timeout-ms", "60000"), 2: ("--bootstrap",), 3: ()}


class Links:
    """Starts the nodes with relays between them."""

    def __init__(self, t, c):
        self.relays = {}
        for node in c.nodes.values():
            behind = t.free_port("127.0.0.1")
            # A node's hello names its Raft address, by which the relay recognizes the sender.
            self.relays[node] = Relay([other.raft_address for other in c.nodes.values()])
            self.relays[node].listen(node.raft_port, behind)
            node.start(options=("--listen", f"127.0.0.1:{behind},{node.client_address}", *OPTIONS[node.id]))

    def connect_only(self, *nodes):
        for target, relay in self.relays.items():
            for source in self.relays:
                (relay.heal if target in nodes and source in nodes else relay.cut)(source.raft_address)


def lookup(path):
    """Return 0 if the name exists, else the errno."""
    try:
        os.stat(path)
        return 0
    except OSError as e:
        return e.errno


def isolate_all(c, links, path):
    """Cut all links between nodes.  Return true if node 1 then leads and no node has a later term."""
    old = c.nodes[1]
    links.connect_only(*c.nodes.values())
    if c.wait_leader() is not old:
        c.cli("leader", "transfer", 1, ok=False)

    def reads_without_round():
        before = old.status(60)
        return lookup(path) == 0 and old.status(60)["read_rounds"] == before["read_rounds"]

    wait_for("a read without a ReadIndex round", 60, reads_without_round)
    links.connect_only()
    return c.leader() is old and len({node.status(60)["term"] for node in c.nodes.values()}) == 1


def main(t):
    t.need_fuse()
    c = t.cluster(3)
    links = Links(t, c)
    old, others = c.nodes[1], (c.nodes[2], c.nodes[3])
    with c.wait_leader().connect() as writer:
        writer.open_session()
        token = writer.acquire(b"held", b"writer")["token"]
    # With the root's attributes cached, each lookup is a single read.
    path = c.mount("a", options="timeout=1s,session_ttl=10m,dircache=1m").path("held")

    wait_for("node 1 to lead while all nodes are isolated", 120, lambda: isolate_all(c, links, path))
    reads = old.status(60)["reads"]
    wait_for("a read while no node can reach another", 60, lambda: lookup(path) == 0)
    check(old.status(60)["reads"] > reads, "the leader has not counted the read")

    links.connect_only(*others)

    def release():
        leader = c.leader()
        if leader not in others:
            return False
        with contextlib.suppress(Failure), leader.connect() as w:
            w.open_session()
            w.release(b"held", token)
            return w.tokens(b"held") == []
        return False

    wait_for("a new leader to release the lock", 60, release)
    check(old.status(60)["state"] == "leader", "node 1 has stepped down, so it cannot send a stale response")

    def lookup_released():
        result = lookup(path)
        check(result != 0, "the mount accepted the response of a deposed leader")
        return result

    lookup_released()

    links.connect_only(*c.nodes.values())
    wait_for("the mount to reach the new leader", 60, lambda: lookup_released() == errno.ENOENT)
    old.kill()  # A graceful stop could take as long as its election timeout.


if __name__ == "__main__":
    run_case(main)

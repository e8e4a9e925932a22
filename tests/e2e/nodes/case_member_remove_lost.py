#!/usr/bin/python3
"""`member remove` reports the right result when the leader's response is lost."""
# seconds: 5
import socket

import wire
from cluster import check, equal, run_case
from proxy import Relay

MEMBER_REMOVE = 3


class LossyRelay(Relay):
    """Forwards the next request that contains `pattern`, but disconnects its client first."""
    pattern = None

    def on_client_data(self, link, data):
        if self.pattern and self.pattern in data:
            self.pattern = None
            link.client.shutdown(socket.SHUT_WR)


def remove_without_response(c, relay, node_id):
    relay.pattern = wire.field(1, MEMBER_REMOVE) + wire.field(2, node_id)
    done = c.cli("member", "remove", node_id, ok=False)
    check(relay.pattern is None, "the relay did not see the request")
    return done


def main(t):
    relay = LossyRelay([])
    c = t.cluster(1)
    node, behind = c.nodes[1], t.free_port("127.0.0.1")
    relay.listen(node.client_port, behind)
    node.start(options=("--listen", f"{node.raft_address},127.0.0.1:{behind}"))
    c.wait_leader()
    c.cli("member", "add", "9=127.0.0.1:1,127.0.0.1:2")

    done = remove_without_response(c, relay, 77)
    equal(done.returncode, 1, "the exit status for an unknown id")
    check("node 77 is not a member" in done.stderr, done.stderr)

    equal(remove_without_response(c, relay, 9).returncode, 0, "the exit status for a member")
    equal([m["id"] for m in c.cli_json("member", "list")["members"]], [1], "the members")


if __name__ == "__main__":
    run_case(main)

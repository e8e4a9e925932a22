"""A cluster of one node whose clients' traffic can be delayed and dropped."""
import contextlib
import socket
import time

from proxy import Relay


class FaultyRelay(Relay):
    """A relay that can stall the requests or the responses of a host."""

    def __init__(self, hosts):
        super().__init__(list(hosts))
        self.stalled = set()  # (host, is_request)

    def move(self, link, source):
        with self.mutex:
            if source.fileno() >= 0 and (link.host, source is link.client) in self.stalled:
                self.selector.unregister(source)
                self.held.append((link, source))
                return
        super().move(link, source)

    def stall(self, host, directions, seconds, drops):
        """`drops`: reset the connections at the end, instead of delivering the stalled data."""
        with self.mutex:
            self.stalled = {(host.encode(), is_request) for is_request in directions}
        time.sleep(seconds)
        with self.mutex:
            self.stalled = set()
            for link, _ in self.held if drops else ():
                for end in link.client, link.node:
                    with contextlib.suppress(OSError):  # The mount has already closed the connection.
                        end.shutdown(socket.SHUT_RDWR)
        self.wake_write.send(b"x")


def start_behind_relay(t, hosts):
    """Return the cluster and its relay."""
    c = t.cluster(1)
    node, relay, behind = c.nodes[1], FaultyRelay(hosts), t.free_port("127.0.0.1")
    relay.listen(node.client_port, behind)
    node.start(options=("--listen", f"{node.raft_address},127.0.0.1:{behind}"))
    c.wait_leader()
    return c, relay

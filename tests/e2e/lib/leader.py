"""Support for tests that must pass regardless of when the cluster elects a new leader."""
import wire
from cluster import wait_for

# Node options for tests that need the leader to stay.  A busy machine can exceed the default election timeout
# (250 ms).  The first election takes one or two timeouts, which limits the value.
STABLE_LEADER = ("--election-timeout-ms", "3000", "--heartbeat-ms", "50")
TIMEOUT_S = 60
TTL_MS = 600000


class LeaderClient(wire.Client):
    """A client that follows the leader.

    A command is resent with the same sequence number, so the cluster applies it only once."""

    def __init__(self, cluster):  # pylint: disable=super-init-not-called
        self.cluster = cluster
        self.connection = None
        self.session_id = 0
        self.seq = 0

    def close(self):
        if self.connection:
            self.connection.close()
        self.connection = None

    def request(self, number, body, timeout=None):
        return wait_for("a response from the leader", TIMEOUT_S, lambda: self.send_to_leader(number, body))

    def send_to_leader(self, number, body):
        """Return the response, or None if the node is no longer the leader."""
        try:
            self.connection = self.connection or self.cluster.wait_leader().connect(TIMEOUT_S)
            return self.connection.request(number, body, TIMEOUT_S)
        except wire.Failure as e:
            if e.code not in ("NOT_LEADER", "NO_QUORUM"):
                raise
        except ConnectionError:
            pass
        self.close()
        return None

    def open_session(self, ttl_ms=TTL_MS, host="test"):
        return super().open_session(ttl_ms, host)

    def acquire(self, path, owner, ttl_ms=TTL_MS, timeout=None, seq=None):
        return super().acquire(path, owner, ttl_ms, timeout, seq)


def wait_leader_known(cluster):
    """Wait until all running nodes follow the same leader, and return that node."""
    def agreed():
        statuses = [node.status() for node in cluster.nodes.values() if node.alive()]
        leaders = {s["leader_id"] if s and not s["reason"] else 0 for s in statuses}
        leader = cluster.nodes.get(leaders.pop()) if len(leaders) == 1 else None
        return leader if leader and leader.alive() else None
    return wait_for("all nodes to know the leader", TIMEOUT_S, agreed)


def stop_node(node):
    """Send SIGSTOP and wait until it has taken effect."""
    def is_stopped():
        with open(f"/proc/{node.process.pid}/stat") as f:
            return f.read().rsplit(")", 1)[1].split()[0] == "T"
    node.process.stop()
    wait_for(f"node {node.id} to stop", TIMEOUT_S, is_stopped)

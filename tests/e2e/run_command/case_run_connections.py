#!/usr/bin/python3
"""holdfast run takes the mount's spare connection, and only the links between nodes have the special TCP options."""
# seconds: 15
import re
import subprocess
from pathlib import Path

from cluster import check, equal, run_case, wait_for

HELLO_LIMIT_S = 5  # A node closes an ordinary connection that has sent no hello for this long.


def sockets(port):
    """Return the details that ss(8) has of each connection to a port, by the client's port."""
    text = subprocess.check_output(["ss", "-HOnti", "state", "established", f"dport = {port}"], text=True)
    return {line.split()[2]: line for line in text.splitlines()}


def run(t, mount, *command):
    return subprocess.check_output([t.program("holdfast"), "run", "--ttl", "10m", "--wait", "60s", mount.path("job"),
                                    "--", *command], text=True, timeout=90)


def wait_for_spare(node, known):
    (spare,) = wait_for("one spare connection", 60,
                        lambda: len(new := set(sockets(node.client_port)) - known) == 1 and new, 0.1)
    return spare


def run_uses_the_spare_connection(t, mount, node):
    own = set(sockets(node.client_port))
    equal(len(own), 1, "the connections of a mount whose socket has had no client")
    run(t, mount, "true")
    spare = wait_for_spare(node, own)

    def idle_s():
        idle = re.search(r"lastsnd:(\d+)", sockets(node.client_port)[spare])
        return int(idle[1]) / 1000 if idle else 0

    wait_for("the spare connection to outlast the limit", 60, lambda: idle_s() > HELLO_LIMIT_S + 2, 0.5)
    run(t, mount, "true")
    wait_for("the run to close the connection", 60, lambda: spare not in sockets(node.client_port))
    wait_for_spare(node, own)


def run_works_after_the_spare_connection_has_died(t, mount, node):
    node.kill()
    node.start().wait_ready()
    equal(run(t, mount, "echo", "done"), "done\n", "the job's output")


def only_links_between_nodes_use_reno(c, node):
    other = c.add_node(2)
    other.joining = True
    other.start().wait_ready()
    c.cli("member", "add", other.member)
    wait_for("a link with Reno", 60, lambda: any(" reno " in line for line in sockets(other.raft_port).values()))
    default = Path("/proc/sys/net/ipv4/tcp_congestion_control").read_text().strip()
    check(all(f" {default} " in line for line in sockets(node.client_port).values()), "a client has other options")


def main(t):
    t.need_fuse()
    c = t.cluster(1, tls=True).start()
    mount, node = c.mount("a", options="timeout=60s,session_ttl=10m"), c.nodes[1]
    run_uses_the_spare_connection(t, mount, node)
    run_works_after_the_spare_connection_has_died(t, mount, node)
    only_links_between_nodes_use_reno(c, node)


if __name__ == "__main__":
    run_case(main)

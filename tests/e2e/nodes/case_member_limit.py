#!/usr/bin/python3
"""A cluster grows to 32 nodes, and every program accepts a list of that many."""
# seconds: 5
import subprocess

from cluster import check, equal, run_case
from gateway import PATIENT, Gateway

LIMIT = 32
MEMBER_ADD = 0


def main(t):
    t.need_fuse()
    c = t.cluster(1).start()
    c.wait_files()
    with c.nodes[1].connect() as client:  # `member add` would wait for each node to start.
        for node in map(c.add_node, range(2, LIMIT + 1)):
            client.admin(MEMBER_ADD, f2=node.id, f3=node.raft_address, f4=node.client_address)
    members = [word for node in c.nodes.values() for word in ("--member", node.member)]
    subprocess.run([t.program("holdfastd"), "--check", "--join", "--id", str(LIMIT), "--data", c.nodes[LIMIT].data,
                    *members], stdout=subprocess.DEVNULL, check=True, timeout=60)
    m = c.mount("a")
    subprocess.run([t.program("holdfast"), "run", "--wait", "60s", m.path("job"), "--", "true"], check=True, timeout=90)
    equal(Gateway(c, "1", PATIENT).wait_ready().acquire("job", "me").status, 200, "acquire over HTTP")
    done = c.cli("member", "add", c.add_node(LIMIT + 1).member, cluster=c.addresses(1), ok=False)
    check(done.returncode == 1 and "maximum" in done.stderr, f"one node too many: {done}")


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""A node that lost its data comes back empty under its old id: it has voted before, so it is
refused, with a clear message; `holdfast member replace` brings it back under a new id."""
# seconds: 12
import os
import shutil
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import check, equal, run_case, wait_for  # noqa: E402
from leader import stop_node  # noqa: E402
from load import Load  # noqa: E402
import wire  # noqa: E402


def refused(node):
    """What the node says about having been wiped."""
    lines = node.process.last_text().splitlines()
    return [x for x in lines if "level=error" in x and "remedy=" in x and "--join" in x]


def main(t):
    c = t.cluster(3).start()
    load = Load(c)
    load.write(50)
    c.wait_digests_equal()
    victim = c.wait_leader()
    victim.kill()
    c.wait_leader()
    load.write(20)
    shutil.rmtree(victim.data)
    victim.start()

    def has_exited():
        s = victim.status()
        check(s is None or s["state"] != "leader", "the wiped node leads")
        return not victim.alive()

    wait_for("the wiped node to exit", 60, has_exited)
    equal(victim.process.wait(60), 4, "exit status of the wiped node")
    check(refused(victim), f"the wiped node logged no remedy: {victim.process.last_text()}")
    others = [n for n in c.nodes.values() if n is not victim]

    # With it and one other the cluster would have a majority, of which one has forgotten: none.
    stop_node(others[0])
    try:
        with others[1].connect(1.0) as w:
            tokens = w.tokens(b"disk0", timeout=1.0)
            check(False, f"a read was answered ({tokens}) by one node and one that has forgotten")
    except (OSError, wire.Failure):
        pass  # No majority that remembers.
    others[0].process.cont()
    load.write(20)
    c.wait_digests_equal(nodes=others)

    new = c.add_node(4)
    new.joining = True
    new.start()
    c.cli("member", "replace", victim.id, new.member,
          cluster=",".join(n.client_address for n in others))
    c.nodes.pop(victim.id)
    load.write(20)
    c.wait_digests_equal()
    for node in c.nodes.values():
        load.verify(node)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""Two of three nodes are lost for good: the last one's data founds a cluster, with all that it knew;
others join."""
# seconds: 15
import os
import shutil
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import check, equal, run_case  # noqa: E402
from restored import restore, told  # noqa: E402


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(3).start()
    last = c.wait_leader()
    # With one node down, a commit requires the entry to be on the disk of the last node.
    next(node for node in c.nodes.values() if node is not last).kill()
    a = c.mount("a", nodes=[last.id], options="ttl=10m,session_ttl=3s,timeout=60s")
    long = a.acquire("long")
    os.write(long, b"renew 10m")
    token = a.token("long")
    for node in list(c.nodes.values()):
        node.kill()
        if node is not last:
            shutil.rmtree(node.data)
            c.nodes.pop(node.id)

    old = last.data + "-old"
    os.rename(last.data, old)
    done = restore(last, old, "--restore-wait", "3s", members=[last.member])
    equal(done.returncode, 0, f"exit of restore: {done.stderr}")
    last.start()
    c.wait_leader()
    check(not told(long), "the lease was lost")
    equal(a.token("long"), token, "its token")
    os.close(a.acquire("next"))
    check(a.token("next") > token, "a token came again")
    for number in (4, 5):
        node = c.add_node(number)
        node.joining = True
        node.start()
        c.cli("member", "add", node.member, cluster=last.client_address)
        c.cli("member", "promote", number, cluster=last.client_address)
    c.wait_digests_equal()


if __name__ == "__main__":
    run_case(main)

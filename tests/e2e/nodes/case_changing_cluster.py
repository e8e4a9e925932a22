#!/usr/bin/python3
"""A leader change does not restart the leases of an idle cluster, and running clients learn of new members."""
# seconds: 20
import os
import subprocess
import time

from cluster import check, equal, run_case


def idle_lease_keeps_running(c):
    c.cli("acquire", "idle", "--ttl", "600s")
    time.sleep(5)
    old = c.wait_leader()
    old.kill()
    c.wait_leader()
    left_ms = c.cli_json("show", "idle")["holds"][0]["remaining_ms"]
    check(left_ms < 598000, f"{left_ms} ms of 600 s are left after 5 s")
    old.start().wait_ready()


def clients_follow_replaced_nodes(t, c):
    m = c.mount("a", options="session_ttl=10m,timeout=60s")
    run = subprocess.Popen([t.program("holdfast"), "run", "--ttl", "10m", m.path("job"), "--", "sh", "-c", "echo; cat"],
                           stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
    run.stdout.readline()
    first = c.wait_leader()
    for number, old in enumerate(c.followers(), 4):
        new = c.add_node(number)
        new.joining = True
        new.start()
        c.cli("member", "replace", old.id, new.member)
        c.nodes.pop(old.id).kill()
    first.kill()
    os.close(m.acquire("later"))
    c.cli("break", "job", "--token", m.token("job"))
    equal(run.wait(60), 79, "the status of a command whose lock the new nodes have broken")


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(3).start()
    idle_lease_keeps_running(c)
    clients_follow_replaced_nodes(t, c)


if __name__ == "__main__":
    run_case(main)

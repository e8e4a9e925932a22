#!/usr/bin/python3
"""Client connections with TLS: a long-running command connects to every node and survives a failover, and
--connections-max is validated, enforced and explained."""
# seconds: 8
import contextlib
import os
import subprocess

import wire
from cluster import Process, check, equal, run_case, wait_for
from leader import STABLE_LEADER

LIMIT = 16


def connections(pid):
    """Return the established TCP connections of a process, as a set of remote ports."""
    inodes = set()
    for fd in os.listdir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            inodes.add(os.readlink(f"/proc/{pid}/fd/{fd}"))
    with open(f"/proc/{pid}/net/tcp") as f:
        rows = [line.split() for line in f][1:]
    return {int(row[2][-4:], 16) for row in rows if row[3] == "01" and f"socket:[{row[9]}]" in inodes}


def failover(t, c):
    run = Process(t, "run", [t.program("holdfast"), "run", "--cluster", c.addresses(), "--tls", c.tls("client/test"),
                             "--ttl", "60s", "job", "--", "sleep", "600"])
    wait_for("a connection to every node", 60, lambda: len(connections(run.pid)) == 3)
    leader = c.wait_leader()
    leader.kill()
    c.wait_leader()
    wait_for("connections to both survivors", 60, lambda: len(connections(run.pid)) == 2)
    check(run.alive(), "holdfast run survives the failover")
    run.end()


def connection_limit_is_enforced(c):
    node = c.wait_leader()
    clients = []
    try:
        while len(clients) <= LIMIT:
            clients.append(node.connect())
        check(False, f"the node accepted more than {LIMIT} connections")
    except wire.Failure as e:
        check(f"limit of {LIMIT} client connections" in str(e) and "--connections-max" in str(e), f"the refusal: {e}")
    equal(clients[0].status()["state"], "leader", "an accepted client is still served")
    clients.pop().close()
    wait_for("room for a new client", 60, node.status)
    for client in clients:
        client.close()


def connection_limit_is_validated(t):
    argv = ["prlimit", "--nofile=1000", t.program("holdfastd"), "--id", "1", "--data", f"{t.directory}/single",
            "--member", f"1=127.0.0.1:{t.free_port('127.0.0.1')},127.0.0.1:{t.free_port('127.0.0.1')}"]
    for value, code, message in (("15", 2, "from 16 to 1000000"), ("many", 2, "from 16 to 1000000"),
                                 ("5000", 0, "needs 5400 file descriptors")):
        done = subprocess.run([*argv, "--check", "--connections-max", value], capture_output=True, text=True,
                              timeout=60, check=False)
        equal(done.returncode, code, f"the exit status of --check with {value}")
        check(message in done.stderr, f"--check with {value}: {done.stderr}")
    node = Process(t, "node-single", argv)
    wait_for("the lowered limit in the log", 60, lambda: "max=600 wanted=65000" in node.text())
    node.end()


def main(t):
    connection_limit_is_validated(t)
    c = t.cluster(3, tls=True, options=(*STABLE_LEADER, "--connections-max", str(LIMIT))).start()
    failover(t, c)
    connection_limit_is_enforced(c)


run_case(main)

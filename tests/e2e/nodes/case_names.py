#!/usr/bin/python3
"""The leader dies while the DNS server does not respond: no lock is lost, and no program blocks on DNS.

The test runs its own DNS servers in private network and mount namespaces.
"""
# seconds: 15
import ctypes
import os
import shutil
import socket
import struct
import subprocess
import threading

import prometheus
from cluster import Missing, equal, run_case, wait_for

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
GOOD, SILENT = "127.0.0.62", "127.0.0.61"
# With the unresponsive server, getaddrinfo() blocks far longer than any timeout in this test.
OPTIONS = "options timeout:30 attempts:5\n"


def serve_dns(server, answered):
    """Resolve every name to 127.0.0.1, without an IPv6 address.  Add the queried names to the set `answered`."""
    while True:
        query, client = server.recvfrom(512)
        end = 12
        while query[end]:
            end += query[end] + 1
        is_a = struct.unpack(">H", query[end + 1:end + 3])[0] == 1
        reply = query[:2] + b"\x85\x80" + struct.pack(">HHHH", 1, is_a, 0, 0) + query[12:end + 5]
        if is_a:
            reply += b"\xc0\x0c" + struct.pack(">HHIH", 1, 1, 60, 4) + socket.inet_aton("127.0.0.1")
        server.sendto(reply, client)
        answered.add(query[13:end].split(b"\x04test")[0].decode())


class NameServers:
    def __init__(self, t):
        """Enter a private network namespace."""
        t.need_root()
        if not shutil.which("ip"):
            raise Missing("iproute2", "e2e")
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS | CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "unshare")
        subprocess.run(["mount", "--make-rprivate", "/"], check=True, timeout=60)
        subprocess.run(["ip", "link", "set", "lo", "up"], check=True, timeout=60)
        self.directory = t.directory
        self.sockets = {}
        for host in (GOOD, SILENT):
            self.sockets[host] = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
            self.sockets[host].bind((host, 53))
        self.answered = set()
        threading.Thread(target=serve_dns, args=(self.sockets[GOOD], self.answered), daemon=True).start()
        self.use(GOOD)
        self.write("hosts", "127.0.0.1 localhost\n")
        self.write("nsswitch.conf", "hosts: files dns\n")
        for name in ("resolv.conf", "hosts", "nsswitch.conf"):
            subprocess.run(["mount", "--bind", os.path.join(self.directory, name), "/etc/" + name], check=True,
                           timeout=60)

    def write(self, name, text):
        with open(os.path.join(self.directory, name), "w") as f:
            f.write(text)

    def use(self, server):
        self.write("resolv.conf", f"nameserver {server}\n{OPTIONS}")

    def wait_silent_asked(self, name):
        self.sockets[SILENT].settimeout(60)
        while name not in self.sockets[SILENT].recv(512):
            pass


def failover_needs_no_dns(c, names):
    """The mount switches to a new leader that it has never contacted, and keeps its lock."""
    names.answered.clear()  # Discard the nodes' queries.
    mount = c.mount("a", options="ttl=10m,session_ttl=60s,timeout=60s")
    lock = mount.acquire("held")
    token = mount.token("held")
    leader = c.wait_leader()
    # The names are resolved before the outage.
    wait_for("all names to be known", 60, lambda: {f"node{i}" for i in c.nodes} <= names.answered)
    names.use(SILENT)
    leader.kill()
    with open(mount.path("another"), "x"):
        pass
    equal(mount.token("held"), token, "the lock's token")
    os.close(lock)
    with open(mount.path(".holdfast/metrics"), encoding="ascii") as f:
        events = prometheus.parse(f.read())["holdfast_mount_session_events_total"]
    equal(events.value(event="lost"), 0, "lost sessions")


def programs_time_out_without_dns(t, c, names):
    """A program that cannot resolve any address reports that and exits at its timeout."""
    done = c.cli("member", "list", "--timeout", "3s", cluster="new.test:7100", ok=False)
    equal(done.returncode, 69, f"exit status of holdfast: {done.stderr}")
    names.wait_silent_asked(b"new")
    where = os.path.join(t.directory, "never")
    os.mkdir(where)
    done = subprocess.run([t.program("mount.holdfast"), "new.test:7100", where, "-f", "-o", "timeout=500ms"],
                          capture_output=True, timeout=60, check=False)
    equal(done.returncode, 32, f"exit status of mount.holdfast: {done.stderr}")


def main(t):
    t.need_fuse()
    names = NameServers(t)
    c = t.cluster(3)
    for node in c.nodes.values():
        node.raft_address = f"raft{node.id}.test:{node.raft_port}"
        node.client_address = f"node{node.id}.test:{node.client_port}"
        node.member = f"{node.id}={node.raft_address},{node.client_address}"
    c.start()
    failover_needs_no_dns(c, names)
    programs_time_out_without_dns(t, c, names)


if __name__ == "__main__":
    run_case(main)

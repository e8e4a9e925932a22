#!/usr/bin/python3
"""Two nodes join a cluster through holdfast-invitations.service, on three hosts that each run a real systemd.

The shipped units are unmodified, and the nodes and mounts use TLS."""
# seconds: 30
# sanitized: no
import json
import subprocess

from booted import Booted
from cluster import equal, run_case, wait_for

MOUNT_CONFIG = "/etc/holdfast/mounts/locks.conf"


def attach(hub, m, address):
    """Connect a machine to the bridge in `hub`."""
    subprocess.run(["ip", "link", "add", "to-" + m.name, "netns", hub.pid, "type", "veth", "peer", "name", "eth0",
                    "netns", m.pid], check=True)
    hub.run(f"ip link set to-{m.name} master hub up")
    m.run(f"ip address add {address}/24 dev eth0 && ip link set eth0 up")


def connect(machines):
    """Connect the machines to a bridge in the first one, and return their addresses."""
    hub, addresses = machines[0], [f"10.99.0.{i + 1}" for i in range(len(machines))]
    hub.run(f"ip link add hub up type bridge && ip address add {addresses[0]}/24 dev hub")
    for m, address in zip(machines[1:], addresses[1:]):
        attach(hub, m, address)
    return addresses


def main(t):
    with Booted(t, name="first") as a, Booted(t, name="second") as b, Booted(t, name="third") as c:
        addresses = connect([a, b, c])
        created = json.loads(a.run(f"holdfast cluster create --name {addresses[0]} --json").stdout)
        token = created["invitations"][0]["word"]
        for m, address in zip((b, c), addresses[1:]):
            m.run(f"holdfast cluster join {token} --name {address}")
            wait_for(f"the service to add {m.name} to the mount's configuration", 90,
                     lambda address=address: address in a.read(MOUNT_CONFIG))
        equal(len(a.run("cat /locks/.holdfast/members").stdout.splitlines()), 3, "number of nodes")
        b.run("holdfast acquire /locks/job --ttl 1h")
        for m in (a, c):
            m.run("flock --nonblock /locks/job true", status=1)


if __name__ == "__main__":
    run_case(main)

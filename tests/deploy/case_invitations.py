#!/usr/bin/python3
"""Two nodes join a cluster through holdfast-invitations.service, on three hosts that each run a real systemd.

The shipped units are unmodified, and the nodes and mounts use TLS."""
# seconds: 30
# sanitized: no
import json

from booted import Booted
from cluster import equal, run_case, wait_for
from invitations import connect

MOUNT_CONFIG = "/etc/holdfast/mounts/locks.conf"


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

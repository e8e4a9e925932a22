#!/usr/bin/python3
"""The registry does not lock members out after a change of their keys or a manual CA replacement."""
# seconds: 20
import json
import shutil
import subprocess
from pathlib import Path

import wire
from cluster import run_case, wait_for
from wire import field, one

IDENTITIES = 11  # Admin.What
SNAPSHOT_ENTRIES = 8


def request(c, node, **fields):
    """Send a registry request with the node's own certificate.  Return None if it fails."""
    try:
        with wire.Client(node.host, node.client_port, tls=c.tls(f"node/{node.id}")) as client:
            frame = client.request(7, field(1, IDENTITIES) + field(5, json.dumps(fields)))
    except (wire.Failure, OSError):
        return None
    return one(wire.decode(one(frame, 8)), 2, b"") or b"{}"


def install_authority(c, ca):
    for number in c.nodes:
        Path(c.tls(f"node/{number}"), "authority.json").write_text(json.dumps(
            {"generation": 1, "trust": (ca / "ca.crt").read_text(), "key": (ca / "ca.key").read_text()}))


def issue(c, ca):
    names = ["client/test", *(f"node/{number}" for number in c.nodes)]
    subprocess.run([c.test.program("holdfast"), "cert", "--force", ca, *names], check=True, capture_output=True)


def restart(c, ca=None, options=()):
    """Restart all nodes, with the certificates in the directory `ca`, and wait until they agree."""
    for node in c.nodes.values():
        node.kill()
    if ca:
        shutil.copytree(ca, c.certificates, dirs_exist_ok=True)
        install_authority(c, ca)
    for node in c.nodes.values():
        node.start(options=options)
    c.cli("--timeout", "60s", "ls")
    c.wait_digests_equal()


def members_restart_with_keys_newer_than_their_snapshots(c):
    restart(c, options=("--snapshot-log-entries", str(SNAPSHOT_ENTRIES)))
    index = c.wait_leader().wait_ready()["applied_index"]

    def have_snapshots():
        request(c, c.wait_leader(), action="revoke", name="client/filler")
        return all(node.wait_ready()["snapshot_index"] > index for node in c.nodes.values())

    wait_for("snapshots with the old keys", 60, have_snapshots)
    restart(c)
    ca = Path(shutil.copytree(c.certificates, c.test.directory + "/same", ignore=shutil.ignore_patterns("*-*")))
    issue(c, ca)
    for number in c.nodes:
        pem = (ca / f"node-{number}/tls.crt").read_text()
        wait_for("the record", 60, lambda: request(c, c.wait_leader(), action="issue", certificate=pem))
    c.wait_digests_equal()
    restart(c, ca)


def members_restart_with_keys_from_another_ca(c):
    ca = Path(c.test.directory, "other")
    issue(c, ca)
    restart(c, ca)


def main(t):
    c = t.cluster(3, tls=True)
    install_authority(c, Path(c.tls("client/test")).parent)
    c.start()
    wait_for("the members' records", 60,
             lambda: len(json.loads(request(c, c.wait_leader(), action="list") or "[]")) == 3)
    members_restart_with_keys_newer_than_their_snapshots(c)
    members_restart_with_keys_from_another_ca(c)


run_case(main)

"""A cluster whose test has the CA's key, and helpers for the certificates that it issues."""
import datetime
import json
from pathlib import Path

import wire
from case_tls_refused import serialization
from cluster import wait_for
from leader import STABLE_LEADER
from wire import field, one

IDENTITIES = 11  # Admin.What
NOW = datetime.datetime.now(datetime.timezone.utc).replace(microsecond=0)


def identities(connection, **request):
    frame = connection.request(7, field(1, IDENTITIES) + field(5, json.dumps(request)))
    return one(wire.decode(one(frame, 8)), 2, b"")


def start_with_ca_key(t):
    c = t.cluster(3, tls=True, options=STABLE_LEADER)
    for number in c.nodes:
        tls, ca = Path(c.tls(f"node/{number}")), Path(c.certificates)
        (tls / "authority.json").write_text(json.dumps(
            {"generation": 1, "trust": (ca / "ca.crt").read_text(), "key": (ca / "ca.key").read_text()}))
    leader = c.start().wait_leader()
    with leader.connect() as admin:
        wait_for("the members' records", 60, lambda: len(json.loads(identities(admin, action="list"))) == 3)
    return c, leader


def day(n):
    return NOW + datetime.timedelta(days=n)


def pem(item):
    return item.public_bytes(serialization.Encoding.PEM)

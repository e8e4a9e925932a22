#!/usr/bin/python3
"""A cluster whose CA has expired recovers with the procedure in holdfast-policy(5)."""
# seconds: 40
# sanitized: no
import json

from advice import Operator
from case_tls_refused import hashes, serialization, x509
from cluster import equal, run_case
from host_certificates import AUTHORITY, CA, listed
from machines import Machines
from node_trust import day, pem

NODES = ("a", "b")
HOSTS = (*NODES, "web1")


def expire_ca(op):
    authority = json.loads(op.type("a", f"cat {AUTHORITY}"))
    old = x509.load_pem_x509_certificate(authority["trust"].encode())
    key = serialization.load_pem_private_key(authority["key"].encode(), None)
    builder = x509.CertificateBuilder(old.subject, old.subject, key.public_key(), old.serial_number, day(-9), day(-1),
                                      list(old.extensions))
    authority["trust"] = pem(builder.sign(key, hashes.SHA256())).decode()
    for host in HOSTS:
        op.machines[host].write("/root/expired.crt", authority["trust"])
        op.type(host, "systemctl stop holdfast-renew; tee /etc/holdfast/*/ca.crt <expired.crt")
    for host in NODES:
        op.machines[host].write("/root/authority.json", json.dumps(authority))
        op.type(host, f"systemctl stop holdfastd holdfast-invitations; cat authority.json >{AUTHORITY}")


def main(t):
    with Machines(t, list(HOSTS)) as machines:
        op = Operator(t, machines)
        op.type("a", "holdfast cluster create")
        op.type("b", op.invite("node"))
        op.type("web1", op.invite("mount"))
        expire_ca(op)
        for _ in range(2):
            op.type("a", "holdfast --timeout 200ms cert rotate --force")
        for path in (f"{CA}/ca.crt", f"{CA}/ca.key", AUTHORITY):
            op.type("a", f"scp {path} b:{path}")
        for host in NODES:
            op.type(host, f"tee /etc/holdfast/tls*/ca.crt <{CA}/ca.crt && holdfast cert renew --force && "
                          "systemctl restart holdfastd")
        op.type("web1", op.invite("mount"))
        for host in HOSTS:
            op.type(host, "until holdfast cert renew && flock /locks/job true; do sleep 0.2; done")
        equal(op.ask("cert rotate", "b", "holdfast cert rotate")["step"], 3, "step")
        equal({row["state"] for row in listed(op, "b").values()}, {"current"}, "states")


run_case(main)

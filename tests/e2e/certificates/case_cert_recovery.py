#!/usr/bin/python3
"""A cluster from 0.3.0 gets its records by upgrading, and keeps them through rotation, restore and expiry.

tests/released/hosts-18e359e8.tar.xz has the files of four stopped hosts that 0.3.0 has set up: `cluster create` on a,
`cluster join` on the others, and `holdfast cert /etc/holdfast/ca client/ann` on b.  That build differed from the
release only in issuing certificates for 100 years, so that the archive does not expire.  Its keys protect nothing else.
"""
# seconds: 60
# sanitized: no
import os

import released
from cluster import check, equal, run_case, wait_for
from host_certificates import CA, expire, listed
from machines import Machines
from typist import Typist, commands

NODES = ("a", "b", "c")
HOSTS = (*NODES, "web1")
ARCHIVE = os.path.join(released.DIRECTORY, f"hosts-{released.RELEASES['0.3.0']}.tar.xz")


def renew_all(typist):
    for host in HOSTS:
        typist.type(host, "holdfast cert renew")


def states(typist):
    return {name: row["state"] for name, row in listed(typist, "a").items() if name != "CA"}


def use(directory):
    return f"holdfast --cluster a:7100,b:7100,c:7100 --tls {directory} ls"


def check_revoked(typist, directory):
    typist.type("b", f"until {use(directory)} --timeout 2s 2>&1 | grep revoked; do sleep 0.1; done")


def start_with_the_stored_files(typist):
    for host in HOSTS:  # tar runs on the host, whose users own some of the files.
        typist.type(host, f"tar -C / --strip-components=1 -xpf {typist.machines[host].copy(ARCHIVE, '/root')} {host}")
    for host in NODES:
        typist.type(host, "systemctl start holdfastd")
    for host in HOSTS:
        typist.type(host, "systemctl start holdfast-mount@locks")


def upgrade_records_known_certificates(typist):
    typist.type("b", "cp -a /etc/holdfast/ca offline && holdfast cert offline client/offline")
    typist.type("b", "until holdfast cert revoke --force client/unused; do sleep 0.2; done")  # Needs a leader.
    typist.type("b", "holdfast --tls offline/client-offline cert renew")
    names = ["node/1", "node/2", "node/3", "client/root@a", "client/ann", *(f"mount/{host}" for host in HOSTS)]
    for _ in range(2):  # The second pass would import what the first one copies to the CA directory.
        renew_all(typist)
    wait_for("the records", 60, lambda: {n for n, s in states(typist).items() if s == "current"} == set(names))
    equal(states(typist)["client/offline"], "unrecorded", "the state of a certificate that was issued offline")


def revoke_and_rotate(typist):
    typist.type("c", "holdfast cert revoke client/ann client/offline")
    check_revoked(typist, f"{CA}/client-ann")
    for step in (1, 2, 3):
        equal(typist.ask("cert rotate", "a", "holdfast cert rotate")["step"], step, "step")
        renew_all(typist)
    typist.type("web1", use("/etc/holdfast/tls-mount"))


def revoked_name_can_be_reissued(typist):
    typist.type("b", f"holdfast cert {CA} client/bob && holdfast cert revoke client/bob")
    typist.refused("b", f"holdfast cert {CA} client/bob", 1, f"move {CA}/client-bob away")
    typist.type("b", f"mv {CA}/client-bob old-bob && holdfast cert {CA}/ client/bob && " + use(f"{CA}/client-bob"))
    check_revoked(typist, "old-bob")


def revocation_survives_restore(typist):
    typist.type("a", "holdfast snapshot save locks.db")
    for host in NODES:
        typist.type(host, "systemctl stop holdfastd")
    check("cannot record client/late" in typist.type("b", f"holdfast --timeout 1s cert {CA} client/late"), "no warning")
    typist.type("a", "data=/var/lib/holdfast/node; mv $data $data.old && mkdir $data && holdfastd --config "
                     "/etc/holdfast/node.conf --restore locks.db --restore-wait 0 --member 1=a:7000,a:7100 && "
                     "chown -R holdfastd: $data && systemctl start holdfastd")
    typist.type("web1", "holdfast cert renew")
    for host in ("b", "c"):
        typist.type(host, "holdfast cluster join a:7100")
    wait_for("the record of node 2", 60, lambda: states(typist).get("node/2") == "current")
    renew_all(typist)
    equal(*(typist.type(host, "grep -o '\"cluster\":[^,]*' /etc/holdfast/tls-mount/renewal.json")
            for host in ("web1", "a")), "the cluster that web1 follows")
    check_revoked(typist, "old-bob")
    typist.type("b", use(f"{CA}/client-bob"))
    equal(states(typist)["client/late"], "current", "the state of a certificate from the outage")


def expired_cluster_recovers_without_quorum(typist):
    for number, host in enumerate(NODES, 1):
        typist.type(host, "systemctl stop holdfastd")
        expire(typist, host, "/etc/holdfast/tls", f"node/{number}")
    for host in HOSTS:
        expire(typist, host, "/etc/holdfast/tls-mount", f"mount/{host}")
    expire(typist, "a", "/etc/holdfast/tls-root", "client/root@a")
    typist.refused("a", "holdfast cert renew", 1, "--force")
    for host in NODES:
        typist.type(host, "holdfast cert renew --force && systemctl start holdfastd")
        if host == "a":
            typist.type("a", "holdfast cert renew")
    typist.type("a", use("/etc/holdfast/tls"))
    typist.type("web1", commands(typist.type("a", "holdfast cluster invite mount"))[0])
    typist.type("web1", use("/etc/holdfast/tls-mount"))
    check_revoked(typist, "old-bob")


def main(t):
    with Machines(t, list(HOSTS)) as machines:
        typist = Typist(t, machines)
        start_with_the_stored_files(typist)
        upgrade_records_known_certificates(typist)
        revoke_and_rotate(typist)
        revoked_name_can_be_reissued(typist)
        revocation_survives_restore(typist)
        expired_cluster_recovers_without_quorum(typist)


if __name__ == "__main__":
    run_case(main)

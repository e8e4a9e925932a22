#!/usr/bin/python3
"""Surviving hosts return and renew their certificates after the restore of a backup from before a CA rotation."""
# seconds: 90
# sanitized: no
from cluster import check, equal, run_case
from host_backups import CA, REINSTALL, RESTORE, STOP, use
from machines import Machines
from typist import Typist, commands

HOSTS = ["a", "b", "web1"]


def join(typist):
    for host, kind in (("b", "node"), ("web1", "mount")):
        typist.type(host, commands(typist.type("a", f"holdfast cluster invite {kind}"))[0])


def renew_and_lock(typist):
    for host in HOSTS:
        typist.type(host, "holdfast cert renew && until flock /locks/job true; do sleep 0.1; done")


def host_follows_an_undone_first_step(typist):
    typist.type("b", STOP)
    typist.type("a", "holdfast cert rotate")
    typist.type("web1", "holdfast cert renew")
    typist.type("a", f"{REINSTALL}; {RESTORE} backup")
    typist.type("b", "holdfast cluster join a:7100")
    renew_and_lock(typist)


def surviving_node_keeps_its_newer_ca(typist):
    for _ in range(3):
        typist.type("a", "holdfast cert rotate")
        renew_and_lock(typist)
    newest = typist.type("a", f"cat {CA}/ca.crt")
    typist.type("a", f"{STOP}; scp backup b:")
    typist.type("b", f"{STOP}; {RESTORE} backup")
    typist.type("a", "holdfast cluster join b:7100")
    equal(typist.type("b", f"cat {CA}/ca.crt"), newest, "the CA after the restore")
    renew_and_lock(typist)


def hosts_return_to_the_old_ca_with_tokens(typist):
    typist.type("a", REINSTALL)
    typist.refused("a", RESTORE + "backup", 1, "b:7100")
    typist.type("b", STOP)
    typist.type("a", f"{RESTORE} backup && {use(CA + '/client-ann')}")
    join(typist)
    # holdfastd(8), TAKE-OVER: the backup predates several restores, and the host has lost its data.
    for host in HOSTS[1:]:
        typist.type(host, "systemctl restart holdfast-mount@locks")
    renew_and_lock(typist)
    check("revoked" in typist.type("a", "! " + use(CA + "/client-ann")), "the key is refused for another reason")


def main(t):
    with Machines(t, HOSTS) as machines:
        typist = Typist(t, machines)
        typist.type("a", "holdfast cluster create")
        join(typist)
        typist.type("a", f"holdfast cert {CA} client/ann && holdfast backup save backup && scp backup web1:")
        typist.refused("web1", RESTORE + "backup", 1, "not an address of this host")
        host_follows_an_undone_first_step(typist)
        typist.type("a", "holdfast cert revoke client/ann")
        surviving_node_keeps_its_newer_ca(typist)
        hosts_return_to_the_old_ca_with_tokens(typist)


if __name__ == "__main__":
    run_case(main)

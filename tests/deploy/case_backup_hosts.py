#!/usr/bin/python3
"""A restore copes with old nodes that return, with reinstalled hosts, and with data that was moved manually."""
# seconds: 90
# sanitized: no
import json

from cluster import check, equal, run_case
from host_backups import CA, COPY, DATA, REINSTALL, RESTORE, STOP, use
from host_certificates import expire
from machines import Machines
from typist import Typist, commands, roles

POLICY = {"version": 1,
          "roles": {"all": {"allow": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]}},
          "bindings": [{"certificate": name, "roles": ["all"]} for name in ("node/*", "mount/a", "client/root@a")]}


def stop_all(typist):
    for host in "abc":
        typist.type(host, STOP)


def node_that_returns_during_the_wait_aborts_the_restore(typist):
    stop_all(typist)
    typist.refused("a", """holdfast backup restore --yes backup >log 2>&1 &
        until grep -q waiting log; do sleep 0.1; done
        kill -STOP $!; ssh b systemctl start holdfastd; kill -CONT $!
        wait $! || { cat log; exit 1; }""", 1, "still runs at b:7100")
    equal(typist.type("a", f"find {DATA} -mindepth 1 -type d"), "", "directories after the abort")


def old_quorum_stops_when_it_returns(typist):
    stop_all(typist)
    typist.type("a", RESTORE + "backup")
    for host in "bc":
        typist.type(host, f"systemctl start holdfastd || :; until [ -e {DATA}/taken-over ]; do sleep 0.1; done")
    for host in "bc":
        typist.type(host, "holdfast cluster join a:7100")


def removed_node_cannot_return(typist):
    typist.type("a", "holdfast member remove 3")
    stop_all(typist)
    typist.type("a", f"{REINSTALL}; {RESTORE} backup")
    typist.type("b", "holdfast cluster join a:7100")
    typist.refused("c", "holdfast cluster join a:7100", 1, "removed")
    equal(sorted(roles(typist, "a")), [1, 2], "members")


def manual_restore_reads_the_moved_data(typist):
    typist.type("a", "holdfast cert revoke client/ann")
    stop_all(typist)
    typist.type("a", f"rm {COPY} && tar -xf backup locks.db && mv {DATA} {DATA}.1 && holdfastd --config "
                     "/etc/holdfast/node.conf --restore locks.db --restore-wait 0 --member 1=a:7000,a:7100 && "
                     f"chown -R holdfastd: {DATA} && systemctl start holdfastd && flock /locks/job true")
    check("revoked" in typist.type("a", "! " + use(CA + "/client-ann")), "the key is refused for another reason")


def reinstalled_host_gets_its_policy_and_valid_certificates(typist):
    typist.type("a", f"mkdir /etc/rules && echo '{json.dumps(POLICY)}' >/etc/rules/locks && "
                     "echo policy /etc/rules/locks >>/etc/holdfast/node.conf")
    expire(typist, "a", "/etc/holdfast/tls-mount", "mount/a")
    check("mount/a" in typist.ask("backup save", "a", "holdfast backup save backup")["administrators"],
          "the list of administrators ignores the policy")
    typist.type("a", f"{REINSTALL} /etc/rules; usermod -u 4321 holdfastd && umask 077 && {RESTORE} backup")
    typist.type("a", "holdfast cert renew && flock /locks/job true")


def backup_of_another_cluster_is_refused(typist):
    typist.refused("a", f"{REINSTALL}; holdfast cluster create; {STOP}; {RESTORE} backup", 1, "another cluster")


def restore_refuses_busybox_programs_before_it_changes_the_host(typist):
    for program, package in (("tar", "tar"), ("cp", "coreutils")):
        typist.type("b", f"{REINSTALL}; mkdir {program} && ln -s $(command -v busybox) {program}/{program}")
        typist.refused("b", f"PATH=$PWD/{program}:$PATH {RESTORE} backup", 1, f"Install GNU {package}")
        typist.type("b", f"test ! -e {DATA}")


def joined_node_is_restored_from_its_own_backup(typist):
    typist.type("b", f"{REINSTALL}; {RESTORE} backup && holdfast member list && holdfast cert renew")


def restore_without_systemd_resumes_when_the_node_runs(typist):
    output = typist.refused("b", f"{REINSTALL}; mv /run/systemd/system /run/systemd/off; {RESTORE} backup", 1,
                            "Start the node")
    typist.type("b", output.splitlines()[-1])
    typist.type("b", "until holdfast --cluster b:7100 --tls /etc/holdfast/tls ls; do sleep 0.1; done")
    typist.type("b", f"{RESTORE} backup && flock /locks/job true")
    typist.refused("b", RESTORE + "backup", 1, "still runs")


def main(t):
    with Machines(t, ["a", "b", "c"]) as machines:
        typist = Typist(t, machines)
        join = commands(typist.type("a", "holdfast cluster create"))[0]
        for host in "bc":
            typist.type(host, join)
        typist.type("a", f"holdfast cert {CA} client/ann && holdfast backup save backup")
        typist.type("b", "holdfast backup save backup")
        node_that_returns_during_the_wait_aborts_the_restore(typist)
        old_quorum_stops_when_it_returns(typist)
        removed_node_cannot_return(typist)
        manual_restore_reads_the_moved_data(typist)
        reinstalled_host_gets_its_policy_and_valid_certificates(typist)
        backup_of_another_cluster_is_refused(typist)
        restore_refuses_busybox_programs_before_it_changes_the_host(typist)
        joined_node_is_restored_from_its_own_backup(typist)
        restore_without_systemd_resumes_when_the_node_runs(typist)


if __name__ == "__main__":
    run_case(main)

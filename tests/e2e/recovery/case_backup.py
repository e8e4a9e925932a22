#!/usr/bin/python3
"""`holdfast backup` refuses unsafe restores, and a restore keeps the revocations that a surviving file knows."""
# seconds: 60
# sanitized: no
import os

from cluster import check, equal, run_case
from host_backups import CA, COPY, DATA, REINSTALL, RESTORE, STOP, use
from machines import Machines
from typist import Typist, commands

CHECKSUMS = "find /etc/holdfast /var/lib/holdfast -type f | sort | xargs cksum"


def check_later_changes_apply(typist):
    check("revoked" in typist.type("a", "! " + use("old-ann")), "the revoked key is refused for another reason")
    check("removed" in typist.type("c", "! " + use("/etc/holdfast/tls")), "node 3 is refused for another reason")
    typist.type("a", use("new-ann"))


def backup_is_private_and_checkable(typist):
    saved = typist.ask("backup save", "a", "umask 0; holdfast backup save backup")
    equal(saved["administrators"], ["client/ann", "client/root@a", "node/1", "node/2", "node/3"], "administrators")
    equal(typist.ask("backup check", "a", "holdfast backup check backup"), saved, "result of the check")
    equal(typist.type("a", "stat -c '%a %U' backup"), "600 root\n", "mode and owner")
    check("invitations" not in typist.type("a", "tar -tf backup"), "the backup has join tokens")
    typist.type("a", "holdfast snapshot save locks.db && holdfast backup check locks.db")


def refused_restore_changes_nothing(typist):
    typist.type("a", STOP)
    before = typist.type("a", CHECKSUMS)
    typist.refused("a", RESTORE + "backup", 1, "b:7100")
    for host in "bc":
        typist.type(host, STOP)
    for make in (":", "head -c -1 backup", "head -c 2000 backup", "head -c 8192 locks.db", "tar -cz locks.db",
                 "head -c 2000 backup; printf XXXX; tail -c +2005 backup"):
        typist.refused("a", f"({make}) >bad; holdfast backup check bad", 65, "backup bad")
        typist.refused("a", RESTORE + "bad", 65, "backup bad")
    typist.refused("a", RESTORE + "missing", 66, "missing")
    typist.refused("a", "echo no | holdfast backup restore backup", 1, "nothing was changed")
    equal(typist.type("a", CHECKSUMS), before, "files after the refusals")


def old_data_is_kept_and_supplies_revocations(typist):
    before = typist.type("a", f"mv {COPY} copy && cd {DATA} && cksum *")
    typist.type("a", "holdfast backup restore --yes --wait 1h backup >log 2>&1 & "
                     "until grep -q waiting log; do sleep 0.1; done; kill -9 $!; wait")
    output = typist.type("a", RESTORE + "backup")
    check('"client/ann client/root@a node/1 node/2"' in output and "undone" in output, output)
    equal(typist.type("a", f"cd {DATA}/left-* && cksum *"), before, "the old data")
    check_later_changes_apply(typist)


def revocations_survive_corrupt_data(typist):
    typist.type("a", f"{STOP}; rm -r {DATA}/left-*; echo corrupt >{DATA}/meta.db; mv copy {COPY}")
    before = typist.type("a", CHECKSUMS)
    typist.refused("a", "holdfast backup restore --yes locks.db", 2, "--wait is required", "longest TTL")
    equal(typist.type("a", CHECKSUMS), before, "files after a restore without --wait")
    output = typist.type("a", RESTORE + "locks.db")
    check("node/3" not in output, output)
    check_later_changes_apply(typist)


def returning_node_supplies_revocations(typist):
    typist.type("a", f"{REINSTALL}; {RESTORE} backup && {use('old-ann')}")
    # The old data has the only record of the revocations, so it must stay until they are saved.
    tls = os.path.dirname(COPY)
    typist.type("b", f"rm -f {COPY}; mount --bind -o ro {tls} {tls}")
    typist.refused("b", "holdfast cluster join a:7100", 73, COPY, "Read-only")
    typist.type("b", f"umount {tls} && holdfast cluster join a:7100")
    check_later_changes_apply(typist)


def main(t):
    with Machines(t, ["a", "b", "c"]) as machines:
        typist = Typist(t, machines)
        join = commands(typist.type("a", "holdfast cluster create"))[0]
        for host in "bc":
            typist.type(host, join)
        typist.type("a", f"holdfast cert {CA} client/ann")
        backup_is_private_and_checkable(typist)
        typist.type("a", f"holdfast cert revoke client/ann && mv {CA}/client-ann old-ann && "
                         f"holdfast cert {CA} client/ann && cp -a {CA}/client-ann new-ann && holdfast member remove 3")
        refused_restore_changes_nothing(typist)
        old_data_is_kept_and_supplies_revocations(typist)
        revocations_survive_corrupt_data(typist)
        returning_node_supplies_revocations(typist)


if __name__ == "__main__":
    run_case(main)

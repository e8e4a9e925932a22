#!/usr/bin/python3
"""`holdfast cluster replace-disk` gives a node a new id while a job on its host keeps its lock.

The steps run in this order on one cluster.  Host a created it, so root has a separate certificate there.
"""
# seconds: 90
# sanitized: no
import json

from advice import Operator, scripts
from cluster import check, equal, run_case, wait_for
from host_backups import CA, DATA, RESTORE, STOP
from host_certificates import listed
from machines import Machines
from typist import roles

REPLACE = "holdfast cluster replace-disk"
CONF = "/etc/holdfast/node.conf"
PLAN = "/etc/holdfast/replace-disk"
OTHER_PROCEDURES = ("member add", "member remove", "--join", "cluster leave", "umount", "rm -rf")
KEPT_FILES = "sha256sum /etc/holdfast/tls/tls.key /etc/holdfast/tls-mount/tls.* /etc/holdfast/mounts/locks.conf"
POLICY = {"version": 1,
          "roles": {"user": {"allow": [{"verbs": ["read", "acquire"], "paths": ["/"]}]},
                    "operator": {"allow": [{"verbs": ["read", "admin"], "paths": ["/"]}]}},
          "bindings": [{"certificate": "mount/*", "roles": ["user"]},
                       {"certificate": "client/*", "roles": ["operator"]}]}


def names_one_procedure(text):
    check(REPLACE in text and not any(other in text for other in OTHER_PROCEDURES), f"the advice: {text}")


def expect_voters(op, *ids):
    equal(roles(op, "b"), dict.fromkeys(ids, "voter"), "the members")


def jobs(op):
    """Return the token and process of each job's lock, after checking that the process runs."""
    found = {}
    for host in "abc":
        for name in (f"flock-{host}", f"run-{host}"):
            op.type(host, f"until holdfast show {name}; do sleep 0.1; done")
            hold = json.loads(op.type(host, f"holdfast show {name} --json"))
            found[name] = hold["holds"][0]["token"], hold["holds"][0]["pid"]
            op.type(host, f"kill -0 {found[name][1]}")
    return found


def lost_data(op):
    op.type("c", f"echo 'log-level info' >>{CONF}; systemctl stop holdfastd; rm -r {DATA}")
    op.type("c", f"install -d -o holdfastd -m 700 {DATA}")
    files = op.type("c", KEPT_FILES)
    remedy = op.expect("c", "data-lost")["data-lost"]
    names_one_procedure(remedy)
    op.type("c", ": >/var/log/holdfastd.log; systemctl start holdfastd; while pidof holdfastd; do sleep 0.1; done")
    names_one_procedure(op.type("c", "cat /var/log/holdfastd.log"))
    names_one_procedure(op.expect("c", "away")["away"])
    check("node 4, a voter" in op.paste("c", scripts(remedy)[0]), "the output lacks the new id")
    expect_voters(op, 1, 2, 4)
    equal(op.type("c", KEPT_FILES), files, "the keys and the mount's configuration")
    op.type("c", f"grep -x 'log-level info' {CONF}")


def refused_without_a_quorum(op):
    op.type("b", "systemctl stop holdfastd")
    op.refused("c", REPLACE, 1, "only 1 of 3 voters")
    op.type("c", f"pidof holdfastd && grep -x 'id 4' {CONF} && test ! -e {PLAN}")
    op.type("c", "systemctl stop holdfastd")
    op.refused("c", REPLACE, 69, "quorum")
    for host in "bc":
        op.type(host, "systemctl start holdfastd")
    op.expect("c")
    expect_voters(op, 4, 5, 6)


def corrupt_data(op):
    op.type("b", f"systemctl stop holdfastd; yes | head -c 8192 >{DATA}/meta.db; : >/var/log/holdfastd.log")
    names_one_procedure(op.refused("b", "systemctl start holdfastd", 1))
    op.type("b", f"mount --bind -o ro {DATA} {DATA}")
    op.refused("b", REPLACE, 73, DATA, "Read-only")
    op.type("b", f"umount {DATA}")
    result = op.ask("cluster replace-disk", "b", REPLACE)
    equal((result["old_id"], result["id"], result["voter"]), (2, 5, True), "the result")
    op.type("b", f"grep -q y {result['old_data']}/meta.db")


def interrupted_on_the_leader(op):
    """Kill the command when it stops the old node and when it has started the new one."""
    op.type("a", "holdfast leader transfer 1")
    op.machines["a"].write("/root/bin/systemctl", "#!/bin/sh\nkill -KILL $PPID\n", 0o755)
    op.type("a", f"PATH=/root/bin:$PATH {REPLACE}; test $? = 137")
    expect_voters(op, 4, 5)
    names_one_procedure(op.expect_first("a", "replace-disk")[0]["remedy"])
    op.machines["a"].write("/root/bin/systemctl",
                           '#!/bin/sh\n/usr/local/bin/systemctl "$@"\n[ "$2" != enable ] || kill -KILL $PPID\n', 0o755)
    op.type("a", f"PATH=/root/bin:$PATH {REPLACE}; test $? = 137 && grep -x 'id 6' {CONF}")
    op.type("a", REPLACE)
    expect_voters(op, 4, 5, 6)


def hosts_keep_their_rights(op):
    equal({listed(op, "b")[name]["state"] for name in ("client/root@a", "client/ann", "mount/a", "mount/c")},
          {listed(op, "b")["node/5"]["state"]}, "the states of the certificates")
    op.type("a", "holdfast user add team --path team >/dev/null && holdfast cluster create")
    op.type("a", "holdfast --cluster b:7100 --tls offline/client-unrecorded ls")
    for host in "abc":
        op.type(host, "holdfast cert renew")
        op.expect(host)


def standby_stays_a_standby(op):
    op.type("d", op.invite("node") + " --standby")
    op.type("d", f"until test -e {CA}/ca.key; do sleep 0.1; done; {REPLACE} && grep -x standby {CONF}")
    equal(roles(op, "b")[8], "standby", "the role of the new node")


def removal_revokes_the_administrators_of_a_successor(op):
    op.type("d", f"holdfast cert {CA} client/dave && {REPLACE}")
    # An unusable CA file stops the next replacement after it has recorded node 10.
    op.type("d", f"mkdir {PLAN} && echo invalid >{PLAN}/ca.crt && ! {REPLACE} && ln -sf ../tls/ca.crt {PLAN}")
    op.type("d", f"holdfast --cluster b:7100 --tls {PLAN} member list")
    op.type("b", "holdfast member remove 9")
    wait_for("the revocation", 60, lambda: listed(op, "b")["client/dave"]["state"] == "revoked", 0.1)
    op.refused("d", REPLACE, 1, "not a member", "join token")
    op.type("d", "holdfast --cluster b:7100 --tls /etc/holdfast/tls-mount ls")
    op.type("d", "holdfast cluster leave")
    check("mount/d" not in op.type("b", "holdfast hosts"), "a host that has left is listed")


def policy_needs_an_administrator(op):
    """The policy gives nodes no admin right, so only host a has a certificate that may change the members."""
    for host in "abc":
        op.machines[host].write("/etc/holdfast/who.json", json.dumps(POLICY))
        op.type(host, f"echo 'policy /etc/holdfast/who.json' >>{CONF}; systemctl restart holdfastd")
        op.type("a", "until holdfast member check 4 && holdfast member check 5; do sleep 0.1; done")
    op.refused("c", REPLACE, 77, "policy", "--tls DIR")
    op.type("c", f"test ! -e {PLAN} && holdfast cert {CA} client/carl && {REPLACE} --tls {CA}/client-carl")
    op.type("a", REPLACE)
    equal(roles(op, "a"), dict.fromkeys((5, 11, 12), "voter"), "the members")


def older_backup_revokes_no_mount(op):
    for host in "abc":
        op.type(host, STOP)
    op.type("b", RESTORE + "before")
    for host in "abc":
        op.type(host, f"until flock -n /locks/after-{host} true; do sleep 0.2; done")
    op.type("c", "holdfast --cluster b:7100 --tls /etc/holdfast/tls-mount ls")


def unmount_that_leaves_the_session_to_expire_is_clean(op):
    """This systemctl cannot tell whether the host shuts down, so a mount with a lease does not close its session."""
    op.type("c", "set -C; : >/locks/lease; until holdfast hosts | grep mount/c; do sleep 0.1; done")
    op.type("c", "systemctl stop holdfast-mount@locks && grep 'leaving the locks' /var/log/holdfast-mount@locks.log")
    op.type("b", "while holdfast hosts | grep mount/c; do sleep 0.1; done; holdfast hosts")


def main(t):
    with Machines(t, ["a", "b", "c", "d"]) as machines:
        op = Operator(t, machines)
        op.type("a", "holdfast cluster create")
        op.refused("a", REPLACE, 1, "has 1 voter")
        op.refused("b", REPLACE, 1, "has no node")
        # hosts_keep_their_rights() checks that the later replacement of node 1 does not complete this removal.
        op.refused("a", "holdfast member remove 1", 1, "cannot be removed")
        for host in "bc":
            op.type(host, op.invite("node"))
        op.type("a", f"mkdir offline && cp {CA}/ca.* offline && holdfast cert offline client/unrecorded --force && "
                     f"holdfast cert {CA} client/ann")
        op.type("b", "holdfast backup save before")
        for host in "abc":
            op.type(host, f"flock /locks/flock-{host} sleep infinity >/dev/null 2>&1 & "
                          f"holdfast run run-{host} -- sleep infinity >/dev/null 2>&1 &")
        before = jobs(op)
        lost_data(op)
        corrupt_data(op)
        interrupted_on_the_leader(op)
        equal(jobs(op), before, "the jobs and their tokens")
        hosts_keep_their_rights(op)
        refused_without_a_quorum(op)
        standby_stays_a_standby(op)
        removal_revokes_the_administrators_of_a_successor(op)
        policy_needs_an_administrator(op)
        older_backup_revokes_no_mount(op)
        unmount_that_leaves_the_session_to_expire_is_clean(op)


if __name__ == "__main__":
    run_case(main)

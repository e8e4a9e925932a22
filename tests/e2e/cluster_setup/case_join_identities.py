#!/usr/bin/python3
"""Joins through any node give out each name and id once, and a removed or revoked host needs a new token and key."""
# seconds: 60
# sanitized: no
from advice import Operator, scripts
from cluster import check, equal, run_case
from machines import Machines
from typist import commands, roles

FORGET_MOUNT = "systemctl stop holdfast-mount@locks holdfast-renew; cd /etc/holdfast; rm -r mounts/locks.conf "


def invite(op, host, arguments):
    return commands(op.type(host, "holdfast cluster invite " + arguments))[0]


def token_is_read_from_a_file_or_standard_input(op):
    output = op.type("a", "holdfast cluster create")
    join = commands(output)[0]
    for text, encoding, cause in ((output, "utf-8", "several"), ("", "utf-8", "empty"), (join, "utf-16", "UTF-16"),
                                  (join[:-2], "utf-8", "missing"), ("x" * 70000, "utf-8", "64 KiB"),
                                  (f"\r\n  {join} \r\n\r\n", "utf-8-sig", None)):
        with open(op.machines["b"].root + "/token", "w", encoding=encoding) as f:
            f.write(text)
        output = op.type("b", "holdfast cluster join /token", 2 if cause else 0)
        check((cause or "node 2") in output and join[-17:-9] not in output, output)
    op.refused("b", "holdfast cluster join /absent", 2, "/absent", "No such file")
    op.type("b", "holdfast cluster join - </token && test -s /etc/holdfast/ca/ca.key")


def removed_node_needs_a_new_token_and_id(op):
    op.type("b", "systemctl stop holdfast-renew")  # Host b learns of other hosts only from the registry.
    join = invite(op, "a", "node --uses 5") + " --standby"
    op.type("c", join)
    op.type("a", "holdfast member remove 3")
    for command in (join, "holdfast cluster join a:7100"):
        op.refused("c", command, 1, "removed", "holdfast cluster invite node")
    op.type("c", "mv /etc/holdfast/node.conf .")
    op.refused("c", invite(op, "b", "node"), 1, "new key")
    op.type("c", "mv node.conf /etc/holdfast")
    leave, new_token = scripts(op.expect("c", "no-member")["no-member"])
    op.paste("c", leave)
    op.refused("c", join, 1, "since been removed")
    op.type("c", commands(op.paste("b", new_token))[0] + " --standby")
    equal(sorted(roles(op, "a")), [1, 2, 4], "member ids")


def used_token_admits_only_its_name(op):
    join = invite(op, "a", "mount --uses 1")
    op.type("web1", join)
    op.type("web1", FORGET_MOUNT + "tls-mount/tls.crt; hostname db1")
    op.refused("web1", join, 1, "used up")
    op.type("web1", "hostname web1; " + join)


def name_is_taken_until_it_is_freed(op):
    op.type("a", "systemctl stop holdfast-renew")
    op.type("web1", FORGET_MOUNT + "tls-mount")
    for inviter in "bba":
        op.refused("web1", invite(op, inviter, "mount"), 1, "another host", "holdfast cert revoke mount/web1")
    op.type("a", "rm -r /etc/holdfast/ca/mount-web1")
    op.type("web1", op.invite("mount"))


def revoked_host_follows_the_advice(op):
    for kind, symptoms in (("mount", ["mount-away"]), ("gateway", [])):
        join = op.invite(kind)
        op.type("web1", join)
        op.type("b", f"holdfast cert revoke {kind}/web1")
        op.refused("web1", join, 1, "revoked")
        leave, new_token = scripts(op.expect("web1", "revoked", *symptoms)["revoked"])
        op.paste("web1", leave)
        op.type("web1", commands(op.paste("a", new_token))[0])
        op.expect("web1")


def returning_nodes_are_recorded_after_a_take_over(op):
    for host in "ac":
        op.type(host, "systemctl stop holdfastd")
    op.type("b", "holdfast cluster take-over --yes --wait 0")
    for host in "ac":
        output = op.type(host, "holdfast cluster join b:7100")
        check("not recorded" not in output, output)
        op.type(host, "rm /etc/holdfast/tls/authority.json; holdfast cert renew --tls /etc/holdfast/tls && "
                      "test -s /etc/holdfast/tls/authority.json")


def renewal_by_token_moves_only_recorded_keys(op):
    op.type("d", "holdfast cluster create")
    for kind in ("mount", "gateway"):
        op.type("web2", invite(op, "d", kind))
    op.type("web2", "systemctl stop holdfast-renew")
    op.type("d", "systemctl stop holdfast-renew; holdfast cert revoke gateway/web2")
    op.type("d", "holdfast cert /etc/holdfast/ca mount/brief --days 1 && cp -r /etc/holdfast/ca /offline && "
                 "unshare --net holdfast cert /offline mount/offline")
    op.type("d", "for step in 1 2 3; do holdfast cert rotate --force || exit; done")
    join = invite(op, "d", "mount")
    op.refused("web2", invite(op, "d", "gateway"), 1, "revoked")
    gateway = op.type("web2", "cat /etc/holdfast/tls-gateway/tls.crt")
    check("revoked" in op.type("web2", join), "no warning about the gateway")
    equal(op.type("web2", "cat /etc/holdfast/tls-gateway/tls.crt"), gateway, "the revoked certificate")
    op.type("web2", "systemctl stop holdfast-renew; holdfast --cluster d:7100 --tls /etc/holdfast/tls-mount ls")
    op.type("d", "cp -r /offline/mount-offline /etc/holdfast/ca")
    for name, cause in (("brief", "--days"), ("offline", "left the certificate out")):
        for file in ("tls.crt", "tls.key", "ca.crt"):
            text = op.type("d", f"cat /offline/mount-{name}/{file}")
            op.machines["web2"].write(f"/etc/holdfast/tls-mount/{file}", text)
        op.refused("web2", join, 1, cause)


def main(t):
    with Machines(t, ["a", "b", "c", "d", "web1", "web2"]) as machines:
        op = Operator(t, machines)
        token_is_read_from_a_file_or_standard_input(op)
        removed_node_needs_a_new_token_and_id(op)
        used_token_admits_only_its_name(op)
        name_is_taken_until_it_is_freed(op)
        revoked_host_follows_the_advice(op)
        returning_nodes_are_recorded_after_a_take_over(op)
        renewal_by_token_moves_only_recorded_keys(op)


if __name__ == "__main__":
    run_case(main)

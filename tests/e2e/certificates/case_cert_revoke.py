#!/usr/bin/python3
"""`holdfast cert revoke`, the states of `cert list`, and the keys that `cert rotate` moves."""
# seconds: 50
# sanitized: no
from cluster import check, equal, run_case
from machines import Machines
from typist import Typist, commands

CA = "/etc/holdfast/ca"
AUDIT = "/var/log/holdfast/node/audit.log"
NODES = ("a", "b", "c")
# Connects to all nodes with the certificate in argv[1], revokes it, and waits until each node closes the connection.
# It keeps sending requests, so that no node closes the connection as idle.
REVOKE_WHILE_CONNECTED = """
import os, socket, ssl, struct, subprocess, sys, time
os.chdir(sys.argv[1])
context = ssl.create_default_context(cafile="ca.crt")
context.check_hostname = False
context.load_cert_chain("tls.crt", "tls.key")
context.set_alpn_protocols(["holdfast/1"])
HELLO, CERTIFICATES = bytes([18, 6, 8, 1, 16, 1, 40, 100]), bytes([8, 1, 58, 2, 8, 10])
def responds(connection, frame):
    try:
        connection.sendall(struct.pack("<I", len(frame)) + frame)
        return connection.recv(65536) != b""
    except OSError:
        return False
connections = [context.wrap_socket(socket.create_connection((node, 7100))) for node in "abc"]
assert all(responds(c, frame) for c in connections for frame in (HELLO, CERTIFICATES, CERTIFICATES))
revoke = subprocess.Popen(sys.argv[2:])
while connections := [c for c in connections if responds(c, CERTIFICATES)]:
    time.sleep(0.1)
sys.exit(revoke.wait())
"""


def listed(typist, host):
    rows = typist.ask("cert list", host, "holdfast cert list")["certificates"]
    return [(row["name"], row["state"], row["key"], row["expires"]) for row in rows]


def states(typist, name):
    return sorted(row[1] for row in listed(typist, "b") if row[0] == name)


def use(directory, node="a"):
    return f"holdfast --tls {directory} --cluster {node}:7100 member list"


def check_revoked(typist, directory):
    for node in NODES:
        typist.type("a", f"until {use(directory, node)} --timeout 1s 2>&1 | grep revoked; do sleep 0.1; done")


def issue_offline(typist, directory, names):
    """Issue certificates on a host that does not belong to the cluster, and copy them to host a."""
    typist.type("d", f"mkdir {directory} && scp a:{CA}/ca.crt {directory}/ && scp a:{CA}/ca.key {directory}/ && "
                     f"holdfast cert {directory} {names} && tar c {directory} | ssh a tar x")


def invalid_requests_revoke_nothing(typist):
    typist.refused("b", "holdfast cert revoke", 2)
    typist.refused("b", "holdfast cert revoke client/ann ann", 2, "'ann'")
    typist.refused("b", "holdfast cert revoke client/ann client/typo", 1, "--force")
    typist.refused("b", "holdfast cert revoke client/ann node/3 --force", 1, "member remove")
    typist.refused("b", "holdfast --tls /etc/holdfast/tls-mount cert revoke client/ann", 1, "admin")
    equal(states(typist, "client/ann"), ["current"], "state after the refusals")


def revocation_closes_connections_and_covers_renewals(typist):
    typist.type("a", f"cp -r {CA}/client-ann renewed && holdfast --tls renewed cert renew")
    typist.machines["a"].write("/root/revoke.py", REVOKE_WHILE_CONNECTED)
    typist.type("a", f"python3 revoke.py {CA}/client-ann ssh c holdfast cert revoke client/ann")
    check_revoked(typist, "renewed")
    typist.type("a", f"until for n in a b c; do ssh $n cat {AUDIT}; done | grep action=revoke | grep client/ann; "
                     "do sleep 0.1; done")
    equal(typist.ask("cert revoke", "b", "holdfast cert revoke client/ann")["revoked"], ["client/ann"], "retry")


def unseen_name_is_revoked_from_outside_the_cluster(typist):
    typist.type("d", "holdfast --tls offline/client-self --cluster b:7100 cert revoke client/self client/lost --force")
    for name in ("lost", "self"):
        check_revoked(typist, f"offline/client-{name}")
    check("client/lost" in typist.ask("cert list", "c", "holdfast cert list")["revoked_names"], "name is not listed")


def revocation_survives_compaction_and_restart(typist):
    typist.type("a", "for i in $(seq 100); do flock /locks/filler$i true; done")
    for action in ("stop", "start"):
        for node in NODES:
            typist.type(node, f"systemctl {action} holdfastd")
    typist.type("a", "until holdfast status --check; do sleep 0.2; done")
    check_revoked(typist, "renewed")


def rotation_moves_only_recorded_and_kept_keys(typist):
    typist.type("a", f"""cd {CA}; printf '[crl]\\ndatabase = revoked.txt\\n' >crl.cnf; touch revoked.txt
        ca() {{ openssl ca -config crl.cnf -name crl -cert ca.crt -keyfile ca.key -md sha256 "$@"; }}
        ca -revoke client-bob/tls.crt && ca -gencrl -crldays 30 -out ../tls/ca.crl""")
    for directory in ("offline/client-seen", "offline/client-twin", "second/client-twin"):
        typist.type("a", use(directory))
    equal(states(typist, "client/twin"), ["unrecorded"] * 2, "states of two offline keys")
    for name, word in (("client/twin", "several"), ("client/ann", "revoked"), ("gateway/unseen", "path")):
        typist.refused("a", f"holdfast cert rotate --keep {name}", 1, word)
    kept = ("offline/client-seen", "offline/client-twin", "offline/gateway-unseen")
    plan = typist.ask("cert rotate", "a",
                      f"holdfast cert rotate --keep client/seen --keep {kept[1]} --keep /root/{kept[2]}/tls.crt")
    equal({key["name"]: key["state"] for key in plan["left"]},
          {"client/ann": "revoked", "client/bob": "revoked", "client/twin": "unrecorded"}, "keys left behind")
    equal(plan["gateways"], ["gateway/unseen"], "gateways")
    for step in (2, 3, None):
        for node in NODES:
            typist.type(node, "holdfast cert renew")
        for directory in kept:
            typist.type("a", f"holdfast --tls {directory} cert renew")
        if step:
            typist.type("a", "holdfast --tls second/client-twin cert renew", 0 if step == 2 else 1)
            output = typist.type("b", "holdfast cert rotate")
            check(f"Step {step}" in output and "HTTPS" in output, output)
    equal(states(typist, "client/twin"), ["current", "untrusted"], "states after the rotation")
    typist.type("a", "test ! -e /etc/holdfast/tls/ca.crl")
    for name in ("client/ann", "client/bob"):
        equal(states(typist, name), ["revoked"], f"state of {name} after the rotation")
    issue_offline(typist, "third", "client/ann")
    check_revoked(typist, "third/client-ann")
    for node in ("b", "c"):
        equal(listed(typist, node), listed(typist, "a"), f"list on {node}")


def main(t):
    with Machines(t, [*NODES, "d"]) as machines:
        typist = Typist(t, machines)
        join = commands(typist.type("a", "holdfast cluster create"))[0]
        for node in NODES[1:]:
            typist.type(node, join)
        for node in NODES:
            typist.type(node, f"printf 'audit {AUDIT}\\nsnapshot-log-entries 32\\n' >>/etc/holdfast/node.conf && "
                              "systemctl restart holdfastd")
        typist.type("a", f"holdfast member list && holdfast cert {CA} client/ann client/bob")
        issue_offline(typist, "offline", "client/self client/lost client/seen client/twin gateway/unseen")
        issue_offline(typist, "second", "client/twin")
        invalid_requests_revoke_nothing(typist)
        revocation_closes_connections_and_covers_renewals(typist)
        unseen_name_is_revoked_from_outside_the_cluster(typist)
        revocation_survives_compaction_and_restart(typist)
        rotation_moves_only_recorded_and_kept_keys(typist)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""`holdfast cert`: renewal and its refusals, the list, rejoining after expiry, and CA rotation."""
# seconds: 35
# sanitized: no
import json

from advice import scripts
from cluster import check, equal, run_case, wait_for
from host_certificates import AUTHORITY, CA, OPENSSL_CA, expire, listed
from machines import Machines
from typist import Typist, commands, roles

# Sends the certificate request argv[2] to node a with the certificate in argv[1], and prints the response frame.
REQUEST = """
import os, socket, ssl, struct, sys
os.chdir(sys.argv[1])
context = ssl.create_default_context(cafile="ca.crt")
context.check_hostname = False
context.load_cert_chain("tls.crt", "tls.key")
context.set_alpn_protocols(["holdfast/1"])
stream = context.wrap_socket(socket.create_connection(("a", 7100))).makefile("rwb")
admin = bytes([8, 10, 42, len(sys.argv[2])]) + sys.argv[2].encode()
for frame in (bytes([18, 6, 8, 1, 16, 1, 40, 100]), bytes([8, 1, 58, len(admin)]) + admin):
    stream.write(struct.pack("<I", len(frame)) + frame)
    stream.flush()
    response = stream.read(struct.unpack("<I", stream.read(4))[0])
print(response)
"""


def describe(typist, host, directory):
    """Return what a renewal must keep."""
    return typist.type(host, f"cd {directory}; stat -c '%U:%G %a' tls.crt; cat tls.key; openssl x509 -in tls.crt "
                             "-noout -serial -subject -pubkey -ext subjectAltName,extendedKeyUsage")


def invite(typist, host, kind):
    return commands(typist.type(host, f"holdfast cluster invite {kind}"))[0]


def renewal_creates_no_second_ca(typist):
    for host in ("a", "web1"):
        typist.refused(host, "holdfast cert certs gateway/web1", 1, CA)
    typist.refused("a", "holdfast cert renew node/2", 2)
    typist.type("a", "test ! -e certs && test ! -e renew && holdfast cert --force other client/stranger")
    typist.refused("a", "holdfast --tls other/client-stranger --cluster a:7100 --timeout 2s cert renew", 69)


def upgraded_cluster_imports_the_ca_key(typist):
    """A cluster from 0.2.0 has the CA key only in the first host's CA directory."""
    typist.type("a", f"systemctl stop holdfast-renew; rm {AUTHORITY}; systemctl start holdfast-renew")
    typist.refused("web1", "holdfast cert renew", 1, CA)
    typist.type("a", f"test ! -e {AUTHORITY} && holdfast cert renew")
    typist.type("web1", "holdfast cert renew")


def renewal_keeps_certificate_attributes(typist):
    typist.type("b", f"holdfast cert {CA} client/ann=ann.example,10.1.2.3 client/bob --days 900")
    for host, directory, option in (("web1", "/etc/holdfast/tls-mount", ""), ("b", "/etc/holdfast/tls", ""),
                                    ("b", f"{CA}/client-ann", f"--tls {CA}/client-ann")):
        before, old = describe(typist, host, directory), typist.type(host, f"cat {directory}/tls.crt")
        check(directory in typist.ask("cert renew", host, f"holdfast {option} cert renew")["renewed"], directory)
        check(typist.type(host, f"cat {directory}/tls.crt") != old, f"{directory} was not renewed")
        equal(describe(typist, host, directory), before, f"the certificate in {directory}")
    typist.type("b", f"openssl x509 -in {CA}/client-ann/tls.crt -noout -checkend {899 * 86400}")
    for path in (AUTHORITY, "/etc/holdfast/tls/tls.key"):
        typist.type("b", f"runuser -u holdfastd -- test -r {path} && ! runuser -u holdfast-gateway -- test -r {path}")
    typist.type("web1", f"test ! -e {CA} && ! grep -rl PRIVATE /etc/holdfast --exclude tls.key")
    equal(set(listed(typist, "a")), {"CA", "node/1", "node/2", "mount/a", "mount/b", "mount/web1", "client/root@a",
                                     "client/ann", "client/bob"}, "certificates known to a")
    equal(set(listed(typist, "web1")), {"CA", "mount/web1"}, "certificates that a mount may list")


def refusals(typist):
    typist.type("b", OPENSSL_CA + "-revoke client-bob/tls.crt")
    typist.type("b", f"holdfast --tls {CA}/client-bob cert renew")  # The CRL also covers this renewal.
    typist.type("b", OPENSSL_CA + "-gencrl -crldays 30 -out /etc/holdfast/tls/ca.crl")
    typist.type("b", "scp /etc/holdfast/tls/ca.crl a:/etc/holdfast/tls/")
    for host in ("a", "b"):
        typist.type(host, "systemctl reload holdfastd")
    typist.type("b", f"while holdfast --tls {CA}/client-bob --timeout 2s cert renew; do sleep 0.1; done")
    typist.refused("b", f"holdfast cert {CA} node/9 && holdfast --tls {CA}/node-9 cert renew", 1, "member")
    typist.type("b", "mkdir external && cd external && openssl req -x509 -newkey ed25519 -nodes -keyout tls.key "
                     "-out tls.crt -subj /CN=external && cp tls.crt ca.crt && holdfast --tls . cert renew && "
                     "cmp tls.crt ca.crt")


def key_is_for_members_only(typist):
    def request(directory, text='{"action": "authority", "generation": 0}'):
        return typist.type("b", f"python3 request.py {directory} '{text}'")

    typist.machines["b"].write("/root/request.py", REQUEST)
    check("PRIVATE KEY" in request("/etc/holdfast/tls"), "a member did not get the CA key")
    for directory in ("/etc/holdfast/tls-mount", f"{CA}/client-ann", f"{CA}/node-9"):
        response = request(directory)
        check("member" in response and "PRIVATE KEY" not in response, f"response to {directory}: {response}")
    for text in ("", "[", '{"action": 1}'):
        check("malformed" in request("/etc/holdfast/tls", text), f"the request {text!r} was accepted")


def expired_hosts_can_rejoin(typist):
    expire(typist, "web1", "/etc/holdfast/tls-mount", "mount/web1")
    check(listed(typist, "web1")["mount/web1"]["expired"], "the list does not show the expiry")
    typist.refused("web1", "holdfast cert renew", 1, "expired")
    typist.type("web1", invite(typist, "b", "mount") + " && holdfast cert renew")
    typist.type("b", "systemctl stop holdfastd")
    expire(typist, "b", "/etc/holdfast/tls", "node/2")
    typist.refused("b", invite(typist, "a", "mount"), 1, "token")
    typist.type("b", invite(typist, "a", "node"))
    equal(roles(typist, "b"), {1: "voter", 2: "standby"}, "members")
    expire(typist, "a", "/etc/holdfast/tls-root", "client/root@a")
    typist.type("a", "holdfast cert renew --force")
    check(not listed(typist, "a")["client/root@a"]["expired"], "--force did not renew")


def ca_rotation_keeps_locks(typist):
    def catch_up():
        for host in ("a", "b", "web1"):
            typist.type(host, "holdfast cert renew")

    def tokens(host):
        return typist.ask("cluster invite", host, "holdfast cluster invite --list")["invitations"]

    old = typist.type("a", f"cat {CA}/ca.crt")
    typist.type("web1", "cp -a /etc/holdfast/tls-mount before-rotation")
    typist.type("web1", "flock /locks/held sleep infinity >/dev/null 2>&1 &")
    typist.type("a", "until holdfast show held; do sleep 0.1; done")
    token = json.loads(typist.type("a", "holdfast show held --json"))["holds"][0]["token"]
    typist.type("b", f"holdfast cert {CA} client/brief --days 7")
    typist.refused("b", "holdfast cert rotate --keep client/brief", 1, "--days")
    plan = typist.ask("cert rotate", "b", "holdfast cert rotate")
    equal(plan["step"], 1, "step")
    check("client/brief" in [key["name"] for key in plan["left"]], "a short-lived certificate is not left behind")
    typist.refused("b", "holdfast cert rotate", 1, "mount/web1")
    catch_up()
    said = typist.refused("b", "holdfast cert rotate", 1, "client/ann")
    check("client/bob" not in said and "mount/web1" not in said, said)
    typist.type("b", scripts(said)[0])
    earlier = invite(typist, "a", "mount")
    check(tokens("b"), "step 1 has ended the join tokens")
    output = typist.type("a", "holdfast cert rotate")
    check("Step 2" in output and "join tokens" in output, output)
    later = invite(typist, "a", "mount")
    typist.refused("web2", earlier, 69, "rotation")
    typist.type("web2", later)
    catch_up()
    equal([len(tokens(host)) for host in "ab"], [1, 0], "join tokens after step 2")
    said = typist.refused("a", "holdfast cert rotate", 1, f"--tls {CA}/client-ann", "client/ann, on node 2")
    check("client/brief" not in said, said)
    check(typist.ask("cert rotate", "a", "holdfast cert rotate --force")["done"], "the rotation is not done")
    catch_up()
    for host, directory in (("a", "tls"), ("b", "tls"), ("b", "ca"), ("web1", "tls-mount")):
        bundle = typist.type(host, f"cat /etc/holdfast/{directory}/ca.crt")
        check(old not in bundle and bundle.count("BEGIN") == 1, f"{host} trusts another CA")
    typist.type("a", "systemctl restart holdfastd")  # This fails if the old CA's CRL remains.
    typist.type("b", f"while holdfast --tls {CA}/client-ann --timeout 1s status; do sleep 0.2; done")
    wait_for("the lock", 60, lambda: typist.type("a", "holdfast show held >/dev/null 2>&1 && echo held || true"))
    equal(json.loads(typist.type("a", "holdfast show held --json"))["holds"][0]["token"], token, "fencing token")
    for host in ("web1", "web2"):
        typist.type(host, "flock /locks/after true")
    # A host that missed the whole rotation rejoins with a token.
    typist.type("web1", "cp before-rotation/* /etc/holdfast/tls-mount/; ! holdfast --timeout 1s cert renew")
    typist.type("web1", invite(typist, "b", "mount") + " && holdfast cert renew")


def short_lived_certificate_is_not_renewed(typist):
    typist.type("b", f"holdfast cert {CA} client/guest --days 2")
    typist.refused("b", f"holdfast --tls {CA}/client-guest cert renew", 1, "--days")


def main(t):
    with Machines(t, ["a", "b", "web1", "web2"]) as machines:
        typist = Typist(t, machines)
        for_nodes, for_mounts = commands(typist.type("a", "holdfast cluster create"))
        typist.type("a", "echo audit /var/log/holdfast/node/audit.log >>/etc/holdfast/node.conf; "
                         "systemctl restart holdfastd")
        typist.type("web1", for_mounts)
        renewal_creates_no_second_ca(typist)
        upgraded_cluster_imports_the_ca_key(typist)
        typist.type("b", for_nodes)
        renewal_keeps_certificate_attributes(typist)
        refusals(typist)
        key_is_for_members_only(typist)
        for pattern in ("action=renew .*mount/web1 result=done", "action=authority .*node/2", "node/9 result=failed"):
            typist.type("a", f"until grep -q '{pattern}' /var/log/holdfast/node/audit.log; do sleep 0.1; done")
        expired_hosts_can_rejoin(typist)
        ca_rotation_keeps_locks(typist)
        short_lived_certificate_is_not_renewed(typist)


if __name__ == "__main__":
    run_case(main)

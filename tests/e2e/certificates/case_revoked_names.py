#!/usr/bin/python3
"""Revocation in clusters that were set up manually: shared keys, a restart without a quorum, and Kubernetes."""
# seconds: 12
# sanitized: no
import json
import os
import shutil
import subprocess
from pathlib import Path

from cluster import check, equal, run_case, wait_for
from node_trust import start_with_ca_key

CERTIFICATES = Path(__file__).resolve().parents[3] / "packaging/kubernetes/certificates"
# The first pod is down, and the second runs commands against the test's cluster.
KUBECTL = """#!/bin/sh
case $* in
*"get pods"*) printf 'pod/holdfast-%s\\n' 1 2 ;;
*"exec pod/holdfast-1"*) exit 1 ;;
*" exec "*) shift 5; HOLDFAST_TLS=$POD_TLS HOLDFAST_CLUSTER=$POD_CLUSTER exec "$@" --timeout "$POD_TIMEOUT" ;;
*) echo exists ;;
esac
"""
STORE = '#!/bin/sh\nmkdir -p "$1" && cp "$2"/* "$1"\n'


def run(c, *argv, **env):
    """Run a program in the test's directory, and return its exit status and output."""
    path = f"{c.test.directory}:{os.path.dirname(c.test.program('holdfast'))}:{os.environ['PATH']}"
    done = subprocess.run(argv, cwd=c.test.directory, env={**os.environ, "PATH": path, **env}, text=True, timeout=120,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode, done.stdout


def succeed(result):
    equal(result[0], 0, result[1])
    return result[1]


def holdfast(c, tls, *words, timeout="60s", nodes=()):
    return run(c, "holdfast", "--cluster", c.addresses(*nodes), "--tls", tls, "--timeout", timeout, *words)


def wait_revoked(c, tls):
    wait_for(f"the refusal of {tls}", 60, lambda: "is revoked" in holdfast(c, tls, "ls", timeout="500ms")[1])


def certificates(c, *options, timeout="60s"):
    return succeed(run(c, CERTIFICATES, *options, "--store", "store", "kubernetes", POD_TLS=c.tls("node/2"),
                       POD_CLUSTER=c.addresses(2), POD_TIMEOUT=timeout))


def all_names_of_the_callers_key_are_revoked(c):
    for name in ("one", "two"):
        succeed(run(c, "sh", "-ec", f"""cp -r {c.tls("client/shared")} {name}; cd {name}
            openssl req -new -key tls.key -subj /CN={name} -addext subjectAltName=URI:holdfast:client/{name} |
            openssl x509 -req -copy_extensions copy -CA ca.crt -CAkey {c.certificates}/ca.key -out tls.crt"""))
        succeed(holdfast(c, name, "ls"))
    names = ["client/two", "client/one"]
    equal(json.loads(succeed(holdfast(c, "one", "cert", "revoke", *names, "--json")))["revoked"], names, "names")
    for name in ("one", "two"):
        wait_revoked(c, name)


def kubernetes_renewal_replaces_only_revoked_names(c):
    directory = Path(c.test.directory)
    for name, text in (("kubectl", KUBECTL), ("store", STORE)):
        (directory / name).write_text(text)
        (directory / name).chmod(0o755)
    shutil.copytree(c.certificates, directory / "kubernetes")
    certificates(c)
    mount = c.mount("pod", options=f"timeout=60s,host=:pod,tls={directory}/holdfast-mount")
    for old, new in (("kubernetes", "kubernetes-2"), ("kubernetes-2", "kubernetes-3")):
        check("replaces" not in certificates(c, "--renew"), "a routine renewal has changed a name")
        leaked = shutil.copytree(directory / "holdfast-mount", directory / f"leaked-{old}")
        succeed(holdfast(c, leaked, "ls"))
        succeed(holdfast(c, c.tls("node/1"), "cert", "revoke", f"mount/{old}"))
        output = certificates(c, "--renew")
        check(f"mount/{new} replaces" in output and output.count("replaces") == 1, output)
        wait_revoked(c, leaked)
    mount.process.end()
    mount.start()
    succeed(run(c, "flock", mount.path("job"), "true"))
    mount.unmount()


def restarted_node_without_quorum_renews_nothing(c):
    ann, admin = c.tls("client/ann"), c.tls("client/test")
    before = Path(ann, "tls.crt").read_text()
    c.cli("cert", "revoke", "client/ann", "--force")
    c.wait_digests_equal()
    for node in c.nodes.values():
        node.kill()
    c.nodes[2].start()
    for tls, *words in ((admin, "list"), (admin, "revoke", "client/test"), (ann, "renew")):
        wait_for(f"cert {words[0]} to name the missing quorum", 60,
                 lambda: "no quorum" in holdfast(c, tls, "cert", *words, timeout="500ms", nodes=[2])[1])
    equal(Path(ann, "tls.crt").read_text(), before, "the revoked certificate")
    output = certificates(c, "--renew", timeout="500ms")
    check("cannot check" in output and "replaces" not in output, output)
    for number in (1, 3):
        c.nodes[number].start()
    succeed(holdfast(c, admin, "cert", "renew"))
    wait_revoked(c, ann)


def main(t):
    t.need_fuse()
    c, _ = start_with_ca_key(t)
    all_names_of_the_callers_key_are_revoked(c)
    kubernetes_renewal_replaces_only_revoked_names(c)
    restarted_node_without_quorum_renews_nothing(c)


if __name__ == "__main__":
    run_case(main)

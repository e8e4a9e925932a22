#!/usr/bin/python3
"""Tests `holdfast cert revoke` with certificates that were issued offline, directly with the CA's key.

A "name" is the identity in a certificate, such as client/ann or mount/kubernetes.  The steps cover two names that share
a private key, the script that renews the certificates of a Kubernetes installation, and a node that restarts without a
quorum.  They run in this order on one cluster, and the third uses the files of the second.
"""
# seconds: 12
# sanitized: no
import json
import os
import shutil
import subprocess
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from cluster import Cluster, Test, check, equal, run_case, wait_for
from node_trust import start_with_ca_key

CERTIFICATES_SCRIPT = Path(__file__).resolve().parents[3] / "packaging/kubernetes/certificates"
# A mock of kubectl that lists two node pods.  The first is down.  For the second, `kubectl exec` runs the command on
# this host, against the test's cluster.
KUBECTL = """#!/bin/sh
case $* in
*"get pods"*) printf 'pod/holdfast-%s\\n' 1 2 ;;
*"exec pod/holdfast-1"*) exit 1 ;;
*" exec "*) shift 5; HOLDFAST_TLS=$POD_TLS HOLDFAST_CLUSTER=$POD_CLUSTER exec "$@" --timeout "$POD_TIMEOUT" ;;
*) echo exists ;;
esac
"""
# The script's --store command.  It copies each secret, such as holdfast-mount, to a directory of that name.
STORE = '#!/bin/sh\nmkdir -p "$1" && cp "$2"/* "$1"\n'


class Result(NamedTuple):
    status: int
    output: str  # Standard output and standard error.


def run(cluster: Cluster, *argv: str | Path, **env: str) -> Result:
    """Run a program in the test's directory.  The mocks there and the built `holdfast` come first in its PATH."""
    test = cluster.test
    path = f"{test.directory}:{os.path.dirname(test.program('holdfast'))}:{os.environ['PATH']}"
    done = subprocess.run(argv, cwd=test.directory, env={**os.environ, "PATH": path, **env}, text=True, timeout=120,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return Result(done.returncode, done.stdout)


def check_success(result: Result) -> str:
    """Check that a program has exited with status 0, and return its output."""
    equal(result.status, 0, result.output)
    return result.output


def holdfast(cluster: Cluster, tls: str | Path, *words: str, timeout: str = "60s", nodes: Sequence[int] = ()) -> Result:
    """Run the CLI with the certificate in the directory `tls`, against `nodes` or else all nodes."""
    return run(cluster, "holdfast", "--cluster", cluster.addresses(*nodes), "--tls", tls, "--timeout", timeout, *words)


def wait_revoked(cluster: Cluster, tls: str | Path) -> None:
    wait_for(f"the cluster to reject the certificate in {tls}", 60,
             lambda: "is revoked" in holdfast(cluster, tls, "ls", timeout="500ms").output)


def run_certificates_script(cluster: Cluster, *options: str, timeout: str = "60s") -> str:
    """Run the Kubernetes script with the CA in ./kubernetes, and return its output.  Its pod queries node 2."""
    return check_success(run(cluster, CERTIFICATES_SCRIPT, *options, "--store", "store", "kubernetes",
                             POD_TLS=cluster.tls("node/2"), POD_CLUSTER=cluster.addresses(2), POD_TIMEOUT=timeout))


def caller_can_revoke_all_names_that_share_its_key(cluster: Cluster) -> None:
    """Revoking client/two also revokes the caller's own key.  The command must still revoke its second argument."""
    for name in ("one", "two"):
        check_success(run(cluster, "sh", "-ec", f"""cp -r {cluster.tls("client/shared")} {name}; cd {name}
            openssl req -new -key tls.key -subj /CN={name} -addext subjectAltName=URI:holdfast:client/{name} |
            openssl x509 -req -copy_extensions copy -CA ca.crt -CAkey {cluster.certificates}/ca.key -out tls.crt"""))
        check_success(holdfast(cluster, name, "ls"))
    names = ["client/two", "client/one"]
    output = check_success(holdfast(cluster, "one", "cert", "revoke", *names, "--json"))
    equal(json.loads(output)["revoked"], names, "the revoked names")
    for name in ("one", "two"):
        wait_revoked(cluster, name)


def kubernetes_renewal_replaces_only_revoked_names(cluster: Cluster) -> None:
    """The cluster rejects every offline certificate of a revoked name, so `--renew` must choose a new name for it."""
    directory = Path(cluster.test.directory)
    for name, text in (("kubectl", KUBECTL), ("store", STORE)):
        (directory / name).write_text(text)
        (directory / name).chmod(0o755)
    shutil.copytree(cluster.certificates, directory / "kubernetes")
    run_certificates_script(cluster)
    mount = cluster.mount("pod", options=f"timeout=60s,host=:pod,tls={directory}/holdfast-mount")
    for old, new in (("kubernetes", "kubernetes-2"), ("kubernetes-2", "kubernetes-3")):
        check("replaces" not in run_certificates_script(cluster, "--renew"), "a routine renewal has changed a name")
        leaked = shutil.copytree(directory / "holdfast-mount", directory / f"leaked-{old}")
        check_success(holdfast(cluster, leaked, "ls"))
        check_success(holdfast(cluster, cluster.tls("node/1"), "cert", "revoke", f"mount/{old}"))
        output = run_certificates_script(cluster, "--renew")
        check(f"mount/{new} replaces" in output and output.count("replaces") == 1, output)
        wait_revoked(cluster, leaked)
    # A mount cannot change its name while it runs.  After a restart, it must work with the new certificate.
    mount.process.end()
    mount.start()
    check_success(run(cluster, "flock", mount.path("job"), "true"))
    mount.unmount()


def restarted_node_without_quorum_renews_nothing(cluster: Cluster) -> None:
    """A node without a quorum may have missed a revocation, so it must refuse to list, revoke or renew certificates."""
    ann, admin = cluster.tls("client/ann"), cluster.tls("client/test")
    before = Path(ann, "tls.crt").read_text()
    cluster.cli("cert", "revoke", "client/ann", "--force")
    cluster.wait_digests_equal()
    for node in cluster.nodes.values():
        node.kill()
    cluster.nodes[2].start()
    for tls, *words in ((admin, "list"), (admin, "revoke", "client/test"), (ann, "renew")):
        wait_for(f"cert {words[0]} to report the missing quorum", 60,
                 lambda: "no quorum" in holdfast(cluster, tls, "cert", *words, timeout="500ms", nodes=[2]).output)
    equal(Path(ann, "tls.crt").read_text(), before, "the revoked certificate")
    # The Kubernetes script must warn that it cannot check for revoked names, and must keep all names.
    output = run_certificates_script(cluster, "--renew", timeout="500ms")
    check("cannot check" in output and "replaces" not in output, output)
    # With a quorum again, a valid certificate can be renewed, and the revoked one is still rejected.
    for number in (1, 3):
        cluster.nodes[number].start()
    check_success(holdfast(cluster, admin, "cert", "renew"))
    wait_revoked(cluster, ann)


def main(t: Test) -> None:
    t.need_fuse()
    cluster, _ = start_with_ca_key(t)
    caller_can_revoke_all_names_that_share_its_key(cluster)
    kubernetes_renewal_replaces_only_revoked_names(cluster)
    restarted_node_without_quorum_renews_nothing(cluster)


if __name__ == "__main__":
    run_case(main)

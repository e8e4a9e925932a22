#!/usr/bin/python3
"""Nodes, mounts and gateways load replaced certificates automatically, without a signal."""
# seconds: 21
import os
import shutil
import subprocess

from cluster import check, run_case, wait_for
from fields import logged
from gateway import PATIENT, Gateway

PATIENCE_S = 120


def main(t):
    c = t.cluster(1, tls=True).start()
    mount = c.mount("a")
    gateway = Gateway(c, "cluster", options=(*PATIENT, "--tls", c.tls("gateway/web"))).wait_ready()
    fresh = os.path.join(t.directory, "fresh")
    os.mkdir(fresh)
    for name in ("ca.crt", "ca.key"):
        shutil.copy(os.path.join(c.certificates, name), fresh)
    names = ("node/1", "mount/host-a", "gateway/web")
    subprocess.run([t.program("holdfast"), "cert", fresh, *names], check=True, stdout=subprocess.DEVNULL, timeout=60)
    for name in (name.replace("/", "-") for name in names):
        for file in ("tls.key", "tls.crt"):
            os.replace(os.path.join(fresh, name, file), os.path.join(c.certificates, name, file))
    node = c.nodes[1].process
    wait_for("the node", PATIENCE_S, lambda: len(logged(node.text(), "expires", level="info")) == 2)
    wait_for("the mount", PATIENCE_S, lambda: logged(mount.process.text(), "expires", level="info"))
    wait_for("the gateway", PATIENCE_S,
             lambda: logged(gateway.process.text(), level="info", file=c.tls("gateway/web")))
    mount.acquire("job")
    check(gateway.acquire("job", "me").status == 409, "the lock is one of both")


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""`holdfast doctor` does not advise unmounting a mount whose callers wait for the cluster."""
# seconds: 15
import subprocess

from cluster import check, equal, run_case
from doctor import Host


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    m = c.mount("a", options="timeout=10m,session_ttl=10m")
    c.nodes[1].kill()
    with subprocess.Popen(["flock", m.path("job"), "true"]) as caller:
        host = Host(t)
        findings = [str(host.ask(mount=m.dir)) for _ in range(2)]
        c.nodes[1].start()
    equal(caller.returncode, 0, "the status of the waiting caller")
    check(all("mount-away" in text and "umount" not in text for text in findings), findings)


if __name__ == "__main__":
    run_case(main)

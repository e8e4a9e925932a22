#!/usr/bin/python3
"""`doctor` and `status` name the cause and the remedy if a mount refuses callers that it could not stop."""
# seconds: 3
# sanitized: no
import subprocess

from cluster import Mount, check, equal, run_case
from doctor import Host

NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]


class ConfinedMount(Mount):
    def __init__(self, cluster, name, prefix, options):
        self.prefix = prefix
        super().__init__(cluster, name, list(cluster.nodes.values()), options)
        cluster.mounts[name] = self

    def argv(self):
        return [*self.prefix, *super().argv()]


def main(t):
    def reports(mount):
        status = subprocess.run([t.program("holdfast"), "status", "--mount", mount.dir], capture_output=True, text=True,
                                timeout=60, check=False)
        return host.doctor(mount=mount.dir).get("mount-refuses", ""), " ".join(status.stdout.split())

    t.need_root()
    t.protects = True
    subprocess.run(["chmod", "755", t.directory], check=True)
    c = t.cluster(1).start()
    host = Host(t)
    without_kill = ["setpriv", "--bounding-set", "-kill"]

    m = ConfinedMount(c, "weak", without_kill, "timeout=60s")
    equal(reports(m)[0], "", "the finding before a refusal")
    check(subprocess.run([*NOBODY, "flock", m.path("job"), "true"], check=False).returncode != 0, "flock succeeded")
    for text in reports(m):
        check(all(word in text for word in ("may not signal", "CAP_KILL", "noprotect")), text)

    m = ConfinedMount(c, "open", without_kill, "timeout=60s,noprotect")
    subprocess.run([*NOBODY, "flock", m.path("job"), "true"], check=True)
    finding, status = reports(m)
    equal(finding, "", "the finding with noprotect")
    for text in status, str(host.ask(mount=m.dir)):
        check("because it has the option noprotect" in text, text)

    m = ConfinedMount(c, "contained", ["unshare", "--pid", "--fork", "--kill-child"], "timeout=60s")
    for text in reports(m):
        check("outside the mount's PID namespace" in text and "--pid host" in text, text)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""A backup archive of 0.5.0 restores its files, certificates and revocations on a reinstalled host."""
# seconds: 10
# released: yes
# sanitized: no
import os

from cluster import check, equal, run_case
from host_backups import CA, REINSTALL, RESTORE, use
from machines import Machines
from released import RELEASES, programs
from typist import Typist

NAMES = ("holdfast", "holdfastd", "mount.holdfast")


def main(t):
    released = programs(RELEASES["0.5.0"])
    with Machines(t, ["a"]) as machines:
        typist = Typist(t, machines)
        paths = typist.type("a", f"realpath $(command -v {' '.join(NAMES)})").split()
        for name, path in zip(NAMES, paths):
            old = machines["a"].copy(os.path.join(released, name), "/root")
            typist.type("a", f"mv {path} {path}.new && mv {old} {path} && {name} --version | grep -F ' 0.5.0'")
        typist.type("a", "holdfast cluster create && mkdir -m 750 /locks/dir && echo text >/locks/dir/file")
        typist.type("a", f"holdfast cert {CA} client/kept && holdfast cert {CA} client/gone && "
                         f"cp -a {CA}/client-* . && holdfast cert revoke client/gone")
        before = int(typist.type("a", "holdfast acquire before --ttl 1h"))
        typist.type("a", f"holdfast backup save backup && {REINSTALL}")

        typist.type("a", " && ".join(f"mv {path}.new {path}" for path in paths))
        typist.type("a", f"holdfast backup check backup && {RESTORE} backup")
        equal(typist.type("a", "stat -c %a /locks/dir && cat /locks/dir/file"), "750\ntext\n", "the restored files")
        equal(typist.type("a", "grep ^token= /locks/before"), f"token={before}\n", "the restored lease")
        check(int(typist.type("a", "holdfast acquire after --ttl 1h")) > before, "the fencing tokens have decreased")
        typist.type("a", use("client-kept"))
        check("revoked" in typist.type("a", "! " + use("client-gone")), "the revoked key is refused for another reason")


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""A backup archive of 0.5.0 restores its files, CA, certificates and revocations on a newly installed host.

tests/released/data-510a2547-host.tar.xz has what these commands of 0.5.0 left in root's home on the host "a":

    holdfast cluster create && mkdir -m 750 /locks/dir && echo text >/locks/dir/file
    holdfast cert /etc/holdfast/ca client/kept && holdfast cert /etc/holdfast/ca client/gone
    cp -a /etc/holdfast/ca/client-* . && holdfast cert revoke client/gone
    holdfast acquire before --ttl 1h >token && holdfast backup save backup

A preloaded library made each certificate valid 10 years earlier and 100 years longer, so that the test does not depend
on the date.
"""
# seconds: 10
# sanitized: no
import os

from cluster import check, equal, run_case
from host_backups import CA, RESTORE, use
from machines import TESTS, Machines
from typist import Typist

ARCHIVE = os.path.join(TESTS, "released", "data-510a2547-host.tar.xz")


def main(t):
    with Machines(t, ["a"]) as machines:
        typist = Typist(t, machines)
        before = int(typist.type("a", f"tar -xf {machines['a'].copy(ARCHIVE, '/root')} && cat token"))

        typist.type("a", f"holdfast backup check backup && {RESTORE} backup")
        equal(typist.type("a", "stat -c %a /locks/dir && cat /locks/dir/file"), "750\ntext\n", "the restored files")
        equal(typist.type("a", "grep ^token= /locks/before"), f"token={before}\n", "the restored lease")
        check(int(typist.type("a", "holdfast acquire after --ttl 1h")) > before, "the fencing tokens have decreased")
        typist.type("a", use("client-kept"))
        check("revoked" in typist.type("a", "! " + use("client-gone")), "the revoked key is refused for another reason")
        typist.type("a", f"holdfast cert {CA} client/new && {use(CA + '/client-new')}")


if __name__ == "__main__":
    run_case(main)

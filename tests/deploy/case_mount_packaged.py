#!/usr/bin/python3
"""The package's upgrade script signals only mounts whose executable it replaced.  It skips mounts with another
executable, as in a container, and 0.1.0 mounts, which the signal would terminate."""
# seconds: 3
# released: yes
import os
import shutil
import subprocess

import released
from cluster import equal, run_case

POSTINST = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "packaging", "debian",
                        "holdfast.postinst")

# The package script sees only these processes.
SCRIPT = r"""
cd "$1"
field() { sed -n "s/^$2=//p" $1/.holdfast/status; }
end() { umount -l new previous own old 2>/dev/null || true; }
trap end EXIT
for name in new previous own old; do
    mkdir $name
    $name-program/mount.holdfast local $name -o data=$name.data,log=$name.log,ttl=10m,timeout=60s
    (set -C; : >$name/job)
    token=$(sed -n 's/^token=//p' $name/job)
    echo "$token" >$name.token
done
for name in new previous old; do
    cp new-program/mount.holdfast $name-program/another
    mv $name-program/another $name-program/mount.holdfast
done
sh "$2" configure 0.1.0
for name in new previous; do
    while [ "$(field $name restarts)" = 0 ]; do
        [ $SECONDS -lt 90 ] || { echo "mount $name was not upgraded" >&2; exit 1; }
        sleep 0.1
    done
done
for name in new previous own old; do
    echo "$name $(field $name restarts) $(sed -n 's/^token=//p' $name/job | diff - $name.token && echo held)"
done
umount old
while grep -qsz '^old-program/' /proc/[0-9]*/cmdline; do sleep 0.1; done # It locks the data until it exits.
old-program/mount.holdfast local old -o data=old.data,log=old.log
echo "old $(field old restarts) $(sed -n 's/^token=//p' old/job | diff - old.token && echo held)"
"""


def main(t):
    t.need_root()
    t.need_fuse()
    old, previous = (released.programs(released.RELEASES[version]) for version in ("0.1.0", "0.2.0"))
    for name, program in (("new", t.program("mount.holdfast")), ("own", t.program("mount.holdfast")),
                          ("previous", os.path.join(previous, "mount.holdfast")),
                          ("old", os.path.join(old, "mount.holdfast"))):
        os.mkdir(f"{t.directory}/{name}-program")
        shutil.copy(program, f"{t.directory}/{name}-program")
    done = subprocess.run(["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-euc", SCRIPT,
                           "script", t.directory, POSTINST], check=False, capture_output=True, text=True, timeout=180)
    equal((done.stdout, done.stderr, done.returncode),
          ("new 1 held\nprevious 1 held\nown 0 held\nold  held\nold 0 held\n", "", 0), "the mounts")


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""The package's upgrade script upgrades the mounts whose executable it has replaced, and they keep their locks.

It skips a mount with another executable, as in a container, and a process that the signal would terminate, such as a
mount of a version without live upgrades."""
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
end() { umount -l new previous own 2>/dev/null || true; }
trap end EXIT
for name in new previous own; do
    mkdir $name
    $name-program/mount.holdfast local $name -o data=$name.data,log=$name.log,ttl=10m,timeout=60s
    (set -C; : >$name/job)
    token=$(sed -n 's/^token=//p' $name/job)
    echo "$token" >$name.token
done
mkfifo input
unprepared-program/mount.holdfast -c 'echo >input; read -r _ <input' &
unprepared=$!
read -r _ <input
for name in new previous unprepared; do
    cp new-program/mount.holdfast $name-program/another
    mv $name-program/another $name-program/mount.holdfast
done
sh "$2" configure "$3"
for name in new previous; do
    while [ "$(field $name restarts)" = 0 ]; do
        [ $SECONDS -lt 90 ] || { echo "mount $name was not upgraded" >&2; exit 1; }
        sleep 0.1
    done
done
for name in new previous own; do
    echo "$name $(field $name restarts) $(sed -n 's/^token=//p' $name/job | diff - $name.token && echo held)"
done
kill $unprepared
wait $unprepared || echo "unprepared $(kill -l $?)"
"""


def main(t):
    t.need_root()
    t.need_fuse()
    # A shell with the mount's name stands for a mount that does not handle SIGUSR2.
    for name, program in (("new", t.program("mount.holdfast")), ("own", t.program("mount.holdfast")),
                          ("previous", os.path.join(released.programs(), "mount.holdfast")),
                          ("unprepared", "/bin/sh")):
        os.mkdir(f"{t.directory}/{name}-program")
        shutil.copy(program, f"{t.directory}/{name}-program/mount.holdfast")
    done = subprocess.run(["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-euc", SCRIPT,
                           "script", t.directory, POSTINST, released.PREVIOUS],
                          check=False, capture_output=True, text=True, timeout=180)
    equal((done.stdout, done.stderr, done.returncode),
          ("new 1 held\nprevious 1 held\nown 0 held\nunprepared TERM\n", "", 0), "the mounts")


if __name__ == "__main__":
    run_case(main)

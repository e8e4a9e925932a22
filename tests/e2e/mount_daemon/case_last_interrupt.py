#!/usr/bin/python3
"""A mount exits cleanly if its last request is the interrupt of a killed caller.

With AddressSanitizer, the exit status also shows that the mount has freed the interrupt."""
# seconds: 5
import os
import subprocess

from cluster import equal, run_case

ROUNDS = 30  # The interrupt must arrive together with the cluster's response.
CALLERS = 6
COMPETE = 'set -C; for i in $(seq 10000); do true > "$0"; [ $i = 20 ] && echo; done 2>/dev/null'


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    c.wait_files()
    holder = c.mount("holder", options="ttl=10m")
    os.mkdir(holder.path("jobs"))
    os.close(holder.acquire("jobs/held"))
    for i in range(ROUNDS):
        mount = c.mount(f"round{i}", options="ttl=10m")
        callers = [subprocess.Popen(["sh", "-c", COMPETE, mount.path("jobs/held")], stdout=subprocess.PIPE)
                   for _ in range(CALLERS)]
        for caller in callers:
            caller.stdout.readline()
        for caller in callers:
            caller.kill()
        for caller in callers:
            caller.communicate()
        equal(mount.unmount(), 0, f"exit status of the mount in round {i}")


if __name__ == "__main__":
    run_case(main)

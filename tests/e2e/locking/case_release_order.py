#!/usr/bin/python3
"""After a leader change, the rename of a killed flock holder does not replace what the next holder has written."""
# seconds: 5
import fcntl
import time

from cluster import equal, run_case
from two_hosts import mount_pair, run_checks, wait_level

ROUNDS = 5
HOLDER = """
fcntl.flock(os.open("lock", os.O_RDWR), fcntl.LOCK_EX)
print("ready", flush=True)
sys.stdin.readline()
os.stat("state")  # Makes the mount find the new leader.
print("renaming", flush=True)
os.rename("state.new", "state")
"""


def rename_of_a_killed_holder_precedes_its_release(a, b):
    b.write("lock", b"")
    for _ in range(ROUNDS):
        b.write("state", b"start")
        b.write("state.new", b"killed holder")
        b.write("barrier.new", b"")
        holder = a.start(HOLDER)
        a.mount.cluster.cli("leader", "transfer")
        print(file=holder.stdin, flush=True)
        equal(holder.stdout.readline(), "renaming\n", "the output of the holder")
        time.sleep(0.03)  # Aims the kill at a rename that the leader delays.  Any other moment is correct too.
        holder.kill()
        fd = b.open("lock")
        fcntl.flock(fd, fcntl.LOCK_EX)
        b.write("state", b"next holder")
        holder.wait(60)
        a.rename("barrier.new", "barrier")  # A leader that delays renames applies the holder's before this one.
        equal(b.read("state"), b"next holder", "the state under the next holder's lock")
        b.close(fd)


def main(t):
    t.need_root()
    t.need_fuse()
    cluster = t.cluster(3).start()
    wait_level(cluster, 6)
    run_checks((mount_pair(cluster, "files"), [rename_of_a_killed_holder_precedes_its_release]))


if __name__ == "__main__":
    run_case(main)

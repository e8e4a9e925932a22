#!/usr/bin/python3
"""A flock on a file created with O_EXCL at level 0 stays held when the level rises and its holder sets the mode."""
# seconds: 2
import os

import released
from cluster import equal, run_case, wait_for
from two_hosts import expect_locked, mount_pair, try_lock, wait_level


def has_small_files(mount):
    try:
        with open(mount.path("probe"), "wb") as f:
            f.write(b"text")
    except FileNotFoundError:
        return False
    return True


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1, options=["--level-wait", "100ms"])
    os.mkdir(c.nodes[1].data)
    released.hold_level(c)
    c.start()
    a, b = mount_pair(c, "keep")
    held = a.acquire("job")
    try_lock(held)
    equal(c.cli_json("status")["level"], 0, "the level")
    released.release_level(c)
    wait_level(c, 4)
    wait_for("the mount to use the new level", 60, lambda: has_small_files(a))
    os.fchmod(held, 0o644)
    other = os.open(b.path("job"), os.O_RDWR)
    expect_locked(other, "flock on the other host")
    os.fsync(held)
    os.close(held)
    os.close(other)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""When flock or fcntl grants a lock, the holder sees the size and mtime that earlier holders left on another mount."""
# seconds: 3
import fcntl
import os

from cluster import equal, run_case

ROUNDS = 50


def take_turns(mounts, name, lock, initial):
    """Each holder appends by seeking to the end, and leaves the number of its round as the mtime."""
    path = mounts[0].path(name)
    if initial is not None:
        with open(path, "wb") as f:
            f.write(initial)
    fds = [os.open(mount.path(name), os.O_CREAT | os.O_RDWR, 0o644) for mount in mounts]
    expected = initial or b""
    for n in range(ROUNDS):
        fd, other = fds[n % 2], fds[1 - n % 2]
        lock(fd, fcntl.LOCK_EX)
        if n > 0:
            equal(os.fstat(fd).st_mtime, n, f"{name}: the mtime in round {n}")
        equal(os.lseek(fd, 0, os.SEEK_END), len(expected), f"{name}: the size in round {n}")
        os.fstat(other)  # The next holder's kernel caches the attributes that are about to change.
        expected += b"%d\n" % n
        os.write(fd, b"%d\n" % n)
        os.utime(fd, (n + 1, n + 1))
        lock(fd, fcntl.LOCK_UN)
    for fd in fds:
        equal(os.pread(fd, 4096, 0), expected, f"{name}: the contents")
        os.close(fd)


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    mounts = [c.mount(name, options="files,timeout=60s,session_ttl=10m") for name in "ab"]
    for lock in (fcntl.flock, fcntl.lockf):
        take_turns(mounts, f"{lock.__name__}-existing", lock, b"start\n")
        take_turns(mounts, f"{lock.__name__}-new", lock, None)


if __name__ == "__main__":
    run_case(main)

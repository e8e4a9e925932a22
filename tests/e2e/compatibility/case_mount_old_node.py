#!/usr/bin/python3
"""A 0.1.0 node cannot paginate its list of locks.  If a mount holds more than one page, a new daemon reads the list
once instead of looping forever."""
# seconds: 5
# released: yes
# sanitized: no
import fcntl
import os
import resource
import time

import released
from cluster import check, equal, run_case, wait_for

LOCKS = 1100


def main(t):
    t.need_root()
    t.need_fuse()
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))  # The usual soft limit is below LOCKS.
    c = t.cluster(1)
    node = c.nodes[1]
    released.start_node(released.with_programs(c, released.programs(released.RELEASES["0.1.0"])), node)
    c.wait_leader()
    m = c.mount("a", options="timeout=60s,session_ttl=10m")
    fds = [os.open(m.path(f"lock{i}"), os.O_CREAT | os.O_RDWR) for i in range(LOCKS)]
    for fd in fds:
        fcntl.flock(fd, fcntl.LOCK_EX)
    check(m.kill_daemon(), "the mount has no daemon to kill")
    for fd in fds:
        os.fsync(fd)  # ESTALE if it was lost.

    def is_quiet():
        before = node.wait_ready()["reads"]
        time.sleep(0.3)
        return node.wait_ready()["reads"] == before

    wait_for("the mount to stop sending requests", 60, is_quiet)
    equal(len(os.listdir(m.dir)), LOCKS, "locks")
    for fd in fds:
        os.close(fd)


if __name__ == "__main__":
    run_case(main)

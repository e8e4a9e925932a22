#!/usr/bin/python3
"""Backup and restore: of a lock that the backup does not know the holder believes nothing any more
when it is granted again; long leases and files that it knows are there; no token comes again, even if the same
backup is restored twice."""
# seconds: 25
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from cluster import boot_ns, check, equal, run_case, wait_for  # noqa: E402
from restored import Believer, flock, restore, told  # noqa: E402

TTL_S = 10  # The sessions must survive until the nodes are killed, and expire during the restore.


def move_away(c, suffix):
    for node in c.nodes.values():
        if node.alive():
            node.kill()
        os.rename(node.data, node.data + suffix)


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(3).start()
    options = f"ttl=10m,session_ttl={TTL_S}s,timeout=60s"
    a, b = (c.mount(name, options=f"{options},host={name}") for name in "ab")
    first = c.nodes[1]
    backup = os.path.join(t.directory, "backup.db")

    long = a.acquire("long")
    os.write(long, b"renew 10m")
    known = flock(a, "known")
    released = a.acquire("released")
    os.write(released, b"renew 10m")
    os.mkdir(a.path("dir"))
    c.wait_files()
    with open(a.path("dir/notes"), "w") as f:
        f.write("as it was\n")
    os.chmod(a.path("dir/notes"), 0o640)
    c.cli("snapshot", "save", backup)
    with open(a.path("dir/notes"), "w") as f:
        f.write("as it is\n")
    with open(a.path("dir/later"), "w") as f:
        f.write("unknown to the backup\n")

    # What must not be done is refused.
    done = restore(first, backup)
    equal(done.returncode, 1, "exit of a restore into the directory of a running node")
    check(first.data + "/LOCK" in done.stderr, done.stderr)

    os.write(released, b"release")
    unknown = flock(a, "unknown")
    tokens = [a.token(name) for name in ("long", "known", "unknown")]
    believer = Believer(unknown)
    wait_for("the holder to check its lock", 60, lambda: believer.until_ns)
    for node in c.nodes.values():
        node.kill()
    done = restore(first, backup)
    equal(done.returncode, 1, "exit of a restore over a cluster")
    check(first.data in done.stderr and f"node {first.id}" in done.stderr, done.stderr)
    done = restore(first, first.data + "/LOCK")
    equal(done.returncode, 3, "exit of a restore from what is no backup")

    for attempt in (1, 2):
        move_away(c, f"-old{attempt}")
        for node in c.nodes.values():
            done = restore(node, backup, "--restore-wait", f"{TTL_S}s" if node is first and attempt == 1 else "0")
            equal(done.returncode, 0, f"exit of restore: {done.stderr}")
        restored_ns = boot_ns()
        for node in c.nodes.values():
            node.start()
        c.wait_leader()
        theirs = wait_for("the lock on the other mount", 60, lambda: flock(b, "unknown"))
        if attempt == 1:
            believer.join(60)
            check(believer.was_told and told(unknown), "the first holder was not told")
            check(believer.until_ns < restored_ns, "the first holder's lock was still valid after the restore")
        check(told(known), "the holder of a flock from before was not told")
        check(b.token("unknown") > max(tokens), f"{b.token('unknown')} came after {tokens}")
        tokens.append(b.token("unknown"))
        os.close(theirs)

    # The lease goes on: for its holder, and for all others.
    check(not told(long), "a long lease that the backup knew was lost")
    equal(a.token("long"), tokens[0], "its token")
    os.write(long, b"renew 20m")
    check(b.try_acquire("long") is None, "it was granted to another")
    # One that was released since the backup is back until it ends; an operator may end it.
    back = b.token("released")
    c.cli("break", "--now", "released", "--token", back)
    os.close(b.acquire("released"))
    check(os.path.isdir(b.path("dir")), "a directory is missing")
    equal(os.listdir(b.path("dir")), ["notes"], "files")
    with open(b.path("dir/notes")) as f:
        equal((f.read(), os.stat(b.path("dir/notes")).st_mode & 0o777), ("as it was\n", 0o640), "a file")
    c.wait_digests_equal()


if __name__ == "__main__":
    run_case(main)

"""A default mount renews a lock file while its holder lives, until the lock file receives a command."""
# seconds: 20
import errno
import os
import time

from cluster import check, equal, expect_errno, run_case
from host_scripts import expect_file, wait_removed
from mountlib import RENEWED_TTL_S
from two_hosts import Host, finish, start_cluster

OPTIONS = f"ttl={int(RENEWED_TTL_S * 1000)}ms,session_ttl=10m,timeout=60s"
PRELUDE = """
def create(name, *writes):
    fd = os.open(name, os.O_CREAT | os.O_EXCL | os.O_WRONLY)
    for data in writes:
        os.write(fd, data)
    os.close(fd)
"""
# Each table maps a name to the code that creates it.
LOCK_FILES = {
    "empty.lock": "create(name)",
    "text.lck": "create(name, b'7')",
    "long.pid": "create(name, b'7' * 999)",
    "directory.lock": "os.mkdir(name)",
    "symlink.lock": "os.symlink('7', name)",
    "symlink.pid": "os.symlink('7', name)",
    "linked": "create('temporary', b'7'); os.link('temporary', name); os.unlink('temporary')",
    "renamed.lock": "create('temporary', b'7'); os.rename('temporary', name)",
    "touched.lock": "create(name, b'7'); os.utime(name)",
    "subshell.lock": "os.system(f'set -C; echo 7 >{name}')",
}
PLAIN_LEASES = {
    "plain": "create(name, b'7')",
    "renewed": "create(name, b'renew\\n')",
    "renewed.lock": "create(name, b'7\\n', b'renew\\n')",
    "renewed.pid": "create(name, b'ren', b'ew\\n')",
}
PERMANENT = {
    "symlink": "os.symlink('7', name)",
    "saved": "create('temporary', b'7'); os.rename('temporary', name)",
    "copied": "create(name, b'7' * 999)",
}


def start_holder(host, table):
    return host.start(PRELUDE + "".join(f"name = {name!r}; {code}\n" for name, code in table.items()))


def tokens(host):
    return {name: host.report(name).get("token") for name in LOCK_FILES}


def main(t):
    c = start_cluster(t)
    a, b = (Host(c.mount(name, options=f"{OPTIONS},host={name}"), "jobs") for name in "ab")
    a.mkdir("")
    try:
        holder = start_holder(a, {**LOCK_FILES, **PERMANENT, "handed-over.lock": "create(name)", **PLAIN_LEASES})
        before = tokens(b)
        check(all(before.values()), f"some lock files have no token: {before}")
        b.write("handed-over.lock", b"renew %d\n" % b.token("handed-over.lock"))
        for name in *PLAIN_LEASES, "handed-over.lock":
            wait_removed(b, name)

        # The plain leases were the last to be acquired, so the first TTL of every lock file has elapsed.
        equal(tokens(b), before, "the tokens of the lock files after their TTL")
        for name in LOCK_FILES:
            expect_errno(errno.EEXIST, lambda: b.create(name), f"O_EXCL of {name}")

        # A lock file is not released when its holder exits, so a throttle from cron lasts for its TTL.
        began = time.monotonic()
        finish(start_holder(a, {"throttle.lock": "create(name)"}))
        finish(holder)
        wait_removed(b, "throttle.lock")
        check(time.monotonic() - began >= RENEWED_TTL_S, "a lock file was released before its TTL")
        for name in LOCK_FILES:
            wait_removed(b, name)
        equal(b.names(), sorted(PERMANENT), "the names that remain")
        equal(os.readlink(b.path("symlink")), "7", "the target of the symlink")
        expect_file(b, "saved", b"7")
        expect_file(b, "copied", b"7" * 999)
    finally:
        a.clean_up()


if __name__ == "__main__":
    run_case(main)

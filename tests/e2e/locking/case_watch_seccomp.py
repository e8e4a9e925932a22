#!/usr/bin/python3
"""A mount delivers inotify events under seccomp filters that reject newer system calls with ENOSYS or EPERM.

Its inotify thread never modifies a file system that is mounted inside it.  If a filter makes delivery impossible, the
mount logs one warning."""
# seconds: 5
import errno
import os
import subprocess
import sys

from cluster import Mount, check, equal, run_case, unmount, wait_for
from inotify import CREATE, DELETE, DELETE_SELF, MOVED_TO, Inotify

OPTIONS = "ttl=10m,session_ttl=10m,timeout=60s,dirwatch,log_level=debug"
NEWER_CALLS = ("openat2", "close_range", "open_tree")
# Arguments: ERRNO CALL,... COMMAND...
LAUNCHER = """
import ctypes, os, sys
ALLOW, FAIL = 0x7fff0000, 0x50000
seccomp = ctypes.CDLL("libseccomp.so.2")
seccomp.seccomp_init.restype = ctypes.c_void_p
rules = ctypes.c_void_p(seccomp.seccomp_init(ALLOW))
for name in sys.argv[2].split(","):
    number = seccomp.seccomp_syscall_resolve_name(name.encode())
    assert seccomp.seccomp_rule_add(rules, FAIL | int(sys.argv[1]), number, 0) == 0
assert seccomp.seccomp_load(rules) == 0
os.execv(sys.argv[3], sys.argv[3:])
"""


class Filter:
    """A `place` for cluster.Process in which some system calls fail."""

    def __init__(self, error, calls):
        self.prefix = [sys.executable, "-c", LAUNCHER, str(error), ",".join(calls)]

    def argv(self, argv):
        return self.prefix + argv


def warnings(mount):
    return [line for line in mount.process.text().splitlines() if "level=warn" in line.lower() and "inotify" in line]


def replays(mount):
    return mount.process.text().count("replayed a change")


def wait_for_subscription(remote, directory, has_effect):
    """Create and remove locks on the other mount until the mount under test receives the changes."""
    def change():
        os.close(remote.acquire(directory + "/first"))
        os.unlink(remote.path(directory + "/first"))
        return has_effect()
    wait_for("the mount to receive remote changes", 60, change, 0.1)


def events_arrive(mount, remote, directory):
    with Inotify() as watcher:
        watcher.watch(mount.path(directory), CREATE | DELETE | MOVED_TO)
        wait_for_subscription(remote, directory, watcher.read)
        with open(remote.path(directory + "/old"), "xb") as lease:
            lease.write(b"renew\n")  # The rename would otherwise turn the lease into a file.
        watcher.wait(CREATE, "old")
        os.rename(remote.path(directory + "/old"), remote.path(directory + "/new"))
        watcher.wait(MOVED_TO, "new")
        watcher.watch(mount.path(directory + "/new"), DELETE_SELF)
        os.unlink(remote.path(directory + "/new"))
        watcher.wait(DELETE, "new")
        watcher.wait(DELETE_SELF)


def thread_has_no_fuse_descriptor(mount):
    """A descriptor of /dev/fuse in the inotify thread's table could deadlock a daemon that exits."""
    tasks = f"/proc/{mount.daemon()}/task"

    def has_fuse(task):
        links = subprocess.run(["find", f"{tasks}/{task}/fd", "-lname", "/dev/fuse"], capture_output=True, check=False)
        return bool(links.stdout)
    check(not all(map(has_fuse, os.listdir(tasks))), "every thread of the daemon has /dev/fuse open")


def inner_mount_is_untouched(mount, remote, directory):
    inner = directory + "/inner"
    os.mkdir(remote.path(inner))
    os.close(remote.acquire(inner + "/kept"))
    with Inotify() as watcher:
        watcher.watch(mount.path(directory), CREATE)
        watcher.watch(mount.path(inner), CREATE | DELETE)
        wait_for_subscription(remote, inner, watcher.read)
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", mount.path(inner)], check=True)
        try:
            open(mount.path(inner + "/kept"), "x").close()
            os.close(remote.acquire(inner + "/added"))
            os.unlink(remote.path(inner + "/kept"))
            os.close(remote.acquire(directory + "/last"))
            watcher.wait(CREATE, "last")  # Changes are replayed in order.
            equal(os.listdir(mount.path(inner)), ["kept"], "files in the inner mount")
        finally:
            unmount(mount.path(inner), lazily=True)


def failure_is_logged_once(c, remote):
    mount = Mount(c, "undeliverable", c.nodes.values(), OPTIONS, Filter(errno.EPERM, ("openat2", "statx")))
    os.mkdir(remote.path("undeliverable"))
    with Inotify() as watcher:
        watcher.watch(mount.path("undeliverable"), CREATE)
        wait_for_subscription(remote, "undeliverable", lambda: replays(mount) >= 4)
    equal(len(warnings(mount)), 1, "number of warnings about inotify")


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    remote = c.mount("remote")
    filters = {"systemd": Filter(errno.ENOSYS, ["openat2"]), "enosys": Filter(errno.ENOSYS, NEWER_CALLS),
               "eperm": Filter(errno.EPERM, NEWER_CALLS)}
    for name, place in filters.items():
        mount = Mount(c, name, c.nodes.values(), OPTIONS, place)
        directory = name + "/sub"
        os.makedirs(remote.path(directory))
        events_arrive(mount, remote, directory)
        thread_has_no_fuse_descriptor(mount)
        inner_mount_is_untouched(mount, remote, directory)
        equal(warnings(mount), [], f"warnings under the filter {name}")
    failure_is_logged_once(c, remote)


if __name__ == "__main__":
    run_case(main)

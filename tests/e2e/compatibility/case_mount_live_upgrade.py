#!/usr/bin/python3
"""A running mount of each release since 0.2.0 switches to the current program on SIGUSR2.

Its flocks, byte-range locks, leases, waiters and open files survive, both with a node of that release and with
the source `local`.  Mounts of 0.1.0 have no live upgrade.

With TLS, jobs under `holdfast run` survive too: holders and waiters, except the waiters of 0.2.0.

Calls that a 0.3.0 mount has detached complete after the upgrade, and take effect once.

A rename leaves an inherited lock at its name, although 0.4.0 has not recorded which files had several names.
"""
# seconds: 30
# released: yes
import errno
import fcntl
import os
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import released
from cluster import Mount, Process, check, equal, expect_errno, run_case, wait_for
from gate import Gate
from jobs import (OTHER_USER, USER, Queue, as_user, install, public_copy, replace_daemon,
                  wait_for_keepalives)
from leader import STABLE_LEADER

OPTIONS = "ttl=10m,session_ttl=10m,timeout=60s"
LOCKS = ("exclusive", "shared", "range", "lease", "kept")
TRY_RANGE = """
import fcntl, os, sys
try:
    fcntl.lockf(os.open(sys.argv[1], os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, int(sys.argv[2]))
except (BlockingIOError, PermissionError):
    sys.exit(3)
"""


def version_of(program):
    return subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout.split()[1]


def exit_status(*argv):
    return subprocess.run(argv, check=False, timeout=60).returncode


class Holder:
    """The locks and open files that must survive the upgrade."""

    def __init__(self, t, m):
        self.m = m
        self.fds = {name: os.open(m.path(name), os.O_CREAT | os.O_RDWR)
                    for name in ("exclusive", "shared", "range", "unlocked", "file")}
        fcntl.flock(self.fds["exclusive"], fcntl.LOCK_EX)
        fcntl.flock(self.fds["shared"], fcntl.LOCK_SH)
        for name in ("lease", "kept"):
            self.fds[name] = m.acquire(name)
        os.write(self.fds["lease"], b"a note")
        os.write(self.fds["kept"], b"keep")
        fcntl.lockf(self.fds["range"], fcntl.LOCK_EX, 10, 0)
        for byte in range(100, 300, 2):  # Enough for the current program to save each range separately.
            fcntl.lockf(self.fds["range"], fcntl.LOCK_EX, 1, byte)
        os.write(self.fds["file"], b"before ")
        self.directory = os.open(m.dir, os.O_RDONLY | os.O_DIRECTORY)
        self.waiter = Process(t, "waiter", ["flock", m.path("exclusive"), "true"])
        wait_for("the waiter to be queued", 60, self.has_waiter)
        self.before = self.tokens()

    def has_waiter(self):
        return self.m.read("exclusive")["waiters"] == "1"

    def tokens(self):
        # Opening and closing the file "range" would release this process's byte-range lock.
        return {name: int(os.getxattr(self.m.path(name), "user.holdfast.token")) for name in LOCKS}

    def check_held(self):
        m = self.m
        equal(self.tokens(), self.before, "tokens after the upgrade")
        for name in LOCKS:
            os.fsync(self.fds[name])  # Fails with ESTALE if the lock was lost.
        equal(m.read("lease")["note"], "a note", "the note of the lease")
        check(m.try_acquire("lease") is None, "a held lease was granted again")
        equal([exit_status("flock", "-n", mode, m.path("shared"), "true") for mode in ("-s", "-x")], [0, 1],
              "exit status of a shared and an exclusive flock of a shared lock")
        equal([exit_status(sys.executable, "-c", TRY_RANGE, m.path("range"), byte) for byte in ("9", "10")], [3, 0],
              "exit status of lockf inside and outside the held range")
        wait_for("the waiter to remain queued", 60, self.has_waiter)
        check(self.waiter.alive(), "the waiter returned while the lock was held")

    def use_and_release(self):
        m, fds = self.m, self.fds
        check(set(LOCKS) <= set(os.listdir(self.directory)), "the open directory does not list all locks")
        for byte in ("100", "298"):  # The daemon ignores the unlock of a range that it has not restored.
            equal(exit_status(sys.executable, "-c", TRY_RANGE, m.path("range"), byte), 3, "lockf of a held byte")
            fcntl.lockf(fds["range"], fcntl.LOCK_UN, 1, int(byte))
            equal(exit_status(sys.executable, "-c", TRY_RANGE, m.path("range"), byte), 0, "lockf of a free byte")
        os.write(fds["file"], b"and after")
        os.close(fds.pop("file"))
        with open(m.path("file"), "rb") as f:
            equal(f.read(), b"before and after", "the file that was open for writing")
        fcntl.flock(fds["unlocked"], fcntl.LOCK_EX | fcntl.LOCK_NB)
        os.write(fds["lease"], b"renew 20m")
        equal(m.read("lease")["ttl_ms"], "1200000", "the TTL after a renewal")
        for name in ("lease", "kept"):
            os.write(fds[name], b"release")
            expect_errno(errno.ENOENT, lambda: os.stat(m.path(name)), f"stat of the released lock {name}")
        fcntl.flock(fds["exclusive"], fcntl.LOCK_UN)
        equal(self.waiter.wait(60), 0, "exit status of the waiter")
        for fd in (*fds.values(), self.directory):
            os.close(fd)
        equal(exit_status("flock", m.path("shared"), "true"), 0, "exit status of flock after the holder closed")
        equal(exit_status(sys.executable, "-c", TRY_RANGE, m.path("range"), "9"), 0,
              "exit status of lockf after the holder closed")


def mount_release(t, c, old, name, source, options):
    """Mount with a copy of the program in the directory `old`.  Return the mount and the copy."""
    directory = os.path.join(t.directory, "installed-" + name)
    os.mkdir(directory)
    program = os.path.join(directory, "mount.holdfast")
    install(os.path.join(old, "mount.holdfast"), program)
    return Mount(released.with_programs(c, directory), name, source, options), program


def upgrade(t, c, old, name, source, options):
    m, program = mount_release(t, c, old, name, source, options)
    before = m.read(".holdfast/status")
    equal(before["version"], version_of(program), "the version before the upgrade")
    holder = Holder(t, m)

    install(t.program("mount.holdfast"), program)
    m.process.signal(signal.SIGUSR2)
    wait_for("the daemon to restart", 60, lambda: m.read(".holdfast/status")["restarts"] == "1")
    after = m.read(".holdfast/status")
    equal((after["version"], after["pid"]), (version_of(program), before["pid"]), "version and pid after the upgrade")
    check(after["version"] != before["version"], f"the build has the version of a release: {after['version']}")
    holder.check_held()
    holder.use_and_release()
    equal(m.unmount(), 0, "exit status of the mount")


def is_admitted_without_key(cli, m, uid):
    """A client that names the socket as its cluster sends no key."""
    socket = os.getxattr(m.dir, "user.holdfast.socket").decode()
    return subprocess.run(as_user(uid, cli, "ls", "--cluster", "unix:" + socket, "--timeout", "1s"),
                          capture_output=True, check=False, timeout=60).returncode == 0


def running_jobs_survive_an_upgrade(t, old, version):
    c = t.cluster(3, tls=True, options=STABLE_LEADER).start()
    m, program = mount_release(t, c, old, f"tls-{version}", c.addresses(), f"{OPTIONS},tls={c.tls('mount/a')}")
    new_cli = public_copy(t, t.program("holdfast"), "holdfast")
    old_cli = public_copy(t, os.path.join(old, "holdfast"), f"holdfast-{version}")
    n_old_waiters = 0 if version == "0.2.0" else 2
    queues = [Queue(t, new_cli, m, USER, f"current-{version}", 2),
              Queue(t, old_cli, m, USER, f"release-{version}", n_old_waiters),
              Queue(t, old_cli, m, 0, f"release-root-{version}", n_old_waiters)]
    install(t.program("mount.holdfast"), program)
    replace_daemon(m, lambda: m.process.signal(signal.SIGUSR2))
    wait_for_keepalives(c)
    check(not is_admitted_without_key(old_cli, m, OTHER_USER), "a user without a session was admitted without a key")
    check(not is_admitted_without_key(new_cli, m, USER), "a current client was admitted without a key")
    for queue in queues:
        queue.check_held()
        queue.finish()
    equal(m.unmount(), 0, "exit status of the mount")
    for node in c.nodes.values():
        node.process.end()
        shutil.rmtree(node.data)


def upgrade_under_detached_calls(t, old):
    """A 0.3.0 mount detaches a slow call: it replies ESTALE, and answers the kernel's retry with the result.

    The next daemon inherits such calls after the cluster has executed them but before their results arrive."""
    c = t.cluster(1)
    node, gate, port = c.nodes[1], Gate(), t.free_port("127.0.0.1")
    gate.listen(node.client_port, port)
    released.start_node(released.with_programs(c, old), node, ["--listen", f"{node.raft_address},127.0.0.1:{port}"])
    c.wait_leader()
    released.wait_newest_level(c)
    m, program = mount_release(t, c, old, "detached", c.addresses(), OPTIONS)
    os.makedirs(m.path("d/old-directory"))
    os.close(m.acquire("d/old-lease"))
    install(t.program("mount.holdfast"), program)

    def create(path):
        os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY))

    calls = {"lease": create, "old-lease": os.unlink, "new.lock": os.mkdir, "old-directory": os.rmdir,
             "symlink": lambda path: os.symlink("text", path), "last": create}
    futures = {}
    with ThreadPoolExecutor(len(calls)) as pool:
        try:
            gate.close()
            for name, call in calls.items():  # A call gets the directory's lock once the previous one is detached.
                futures[name] = pool.submit(call, m.path("d/" + name))
                wait_for(f"the node to execute the call on {name}", 60, lambda: len(gate.withheld) >= len(futures))
            replace_daemon(m, lambda: m.process.signal(signal.SIGUSR2))
        finally:
            gate.open()
        errors = {name: error for name, future in futures.items() if (error := future.exception(90))}
    equal(errors, {}, "errors of the calls that were in progress during the upgrade")
    equal(m.read(".holdfast/status")["version"], version_of(program), "the version after the upgrade")
    equal(sorted(os.listdir(m.path("d"))), ["last", "lease", "new.lock", "symlink"], "names after the upgrade")
    for name in ("last", "lease", "symlink"):  # Only the holder may remove a lease.
        os.unlink(m.path("d/" + name))
    equal(m.unmount(), 0, "exit status of the mount")


def rename_beside_inherited_locks(t, old):
    c = t.cluster(1)
    node = released.start_node(released.with_programs(c, old), c.nodes[1])
    c.wait_leader()
    released.wait_newest_level(c)
    m, program = mount_release(t, c, old, "inherited", c.addresses(), OPTIONS)
    other = Mount(c, "other", [node], f"{OPTIONS},files")
    kept, moved = (os.open(m.path(name), os.O_CREAT | os.O_RDWR) for name in ("kept", "moved"))
    fcntl.flock(moved, fcntl.LOCK_EX)
    for fd in kept, moved:
        os.write(fd, b"text")
    os.rename(m.path("moved"), m.path("moved.done"))
    os.unlink(other.path("kept"))
    fcntl.flock(kept, fcntl.LOCK_EX)
    install(t.program("mount.holdfast"), program)
    replace_daemon(m, lambda: m.process.signal(signal.SIGUSR2))
    for name in ("kept", "moved"):
        with open(other.path(name), "wb") as f:
            f.write(b"next")
    expect_errno(errno.EBUSY, lambda: os.rename(m.path("kept"), m.path("aside")), "rename from a locked name")
    os.rename(m.path("moved"), m.path("aside"))
    for fd in kept, moved:
        os.fsync(fd)
        os.close(fd)
    equal((m.unmount(), other.unmount(), node.process.end()), (0, 0, 0), "exit status of the mounts and the node")
    shutil.rmtree(node.data)


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1)
    for version, commit in list(released.RELEASES.items())[1:]:
        old = released.programs(commit)
        node = released.start_node(released.with_programs(c, old), c.nodes[1])
        c.wait_leader()
        released.wait_newest_level(c)
        upgrade(t, c, old, f"cluster-{version}", c.addresses(), OPTIONS)
        equal(node.process.end(), 0, "exit status of the node")
        shutil.rmtree(node.data)
        upgrade(t, c, old, f"local-{version}", "local", f"{OPTIONS},data={t.directory}/local-{version}")
        running_jobs_survive_an_upgrade(t, old, version)
    rename_beside_inherited_locks(t, released.programs(released.RELEASES["0.4.0"]))
    upgrade_under_detached_calls(t, released.programs(released.RELEASES["0.3.0"]))


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""poll and inotify hear of what another mount does: who waits is woken, nobody has to look."""
# seconds: 30
import contextlib
import errno
import fcntl
import os
import select
import signal
import statistics
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import inotify  # noqa: E402
from cluster import check, equal, run_case, wait_for  # noqa: E402
from inotify import CREATE, DELETE, DELETE_SELF, MOVED_FROM, MOVED_TO  # noqa: E402

DIRECTORY = CREATE | DELETE | MOVED_FROM | MOVED_TO


def wait_poll(fd, wanted, seconds=60, mask=select.POLLIN | select.POLLPRI):
    p = select.poll()
    p.register(fd, mask)
    got = dict(p.poll(seconds * 1000)).get(fd, 0)
    check(got == wanted, f"poll says {got:#x}, not {wanted:#x}")


def settle(fd):
    """Read the file, so that POLLIN reports only changes, and poll once, so that the mount watches it."""
    os.pread(fd, 4096, 0)
    wait_poll(fd, 0, 0.3)


@contextlib.contextmanager
def child(function):
    """A process that runs function() and sleeps until it is killed."""
    pid = os.fork()
    if pid == 0:
        try:
            function()
            signal.pause()
        finally:
            os._exit(1)
    try:
        yield pid
    finally:
        os.kill(pid, signal.SIGKILL)
        os.waitpid(pid, 0)


def lock(path, mode):
    fd = os.open(path, os.O_RDWR | os.O_CREAT)
    fcntl.flock(fd, mode)
    return fd


def poll_across(a, b):
    holder = a.acquire("p")
    fd = os.open(b.path("p"), os.O_RDONLY)
    settle(fd)
    os.unlink(a.path("p"))
    wait_poll(fd, select.POLLIN)
    equal(os.pread(fd, 100, 0), b"", "a free lock's text")
    wait_poll(fd, 0, 0.1)
    os.close(holder)
    holder = a.acquire("p")
    wait_poll(fd, select.POLLIN)
    os.unlink(a.path("p"))
    os.close(holder)
    os.close(fd)
    # Who holds is told that somebody there waits; and when the hold is lost.
    fd = lock(b.path("q"), fcntl.LOCK_EX)
    settle(fd)
    with child(lambda: lock(a.path("q"), fcntl.LOCK_EX)):
        wait_poll(fd, select.POLLIN)
    wait_for("the waiter to go", 60, lambda: poll_now(fd) == 0)
    os.close(fd)
    # An edge each for epoll, unread.
    fd = os.open(b.path("e"), os.O_RDONLY | os.O_CREAT)
    ep = select.epoll()
    ep.register(fd, select.EPOLLIN | select.EPOLLET)
    equal(ep.poll(0.3), [], "before anything happened")
    for _ in range(3):
        holder = a.acquire("e")
        equal(ep.poll(60), [(fd, select.EPOLLIN)], "a grant")
        os.unlink(a.path("e"))
        equal(ep.poll(60), [(fd, select.EPOLLIN)], "a release")
        os.close(holder)
    ep.close()
    os.close(fd)


def write(path, text):
    with open(path, "w") as f:
        f.write(text)


def expire_soon(fd):
    try:
        os.write(fd, b"renew 300ms\n")
    except OSError as e:
        equal(e.errno, errno.ESTALE, "errno of a renewal whose response arrives after the new TTL")


def poll_file(a, b):
    """A file that nobody holds: what is done to it on another mount, but not here."""
    write(a.path("file"), "1\n")
    fd = os.open(b.path("file"), os.O_RDWR)
    settle(fd)
    write(a.path("file"), "2\n")
    wait_poll(fd, select.POLLIN)
    equal(os.pread(fd, 100, 0), b"2\n", "the file's text")
    os.write(fd, b"3\n")
    wait_poll(fd, 0, 0.3)
    with inotify.Inotify() as n:
        n.watch(b.path("file"), DELETE_SELF)
        os.unlink(a.path("file"))
        wait_poll(fd, select.POLLIN)
        os.close(fd)
        n.wait(DELETE_SELF)


def poll_now(fd, mask=select.POLLIN):
    p = select.poll()
    p.register(fd, mask)
    return dict(p.poll(0)).get(fd, 0)


def killed_mount(cluster, a):
    """The other mount is killed: its session's lock ends, and who polls or watches hears of it."""
    b = cluster.mount("killed", options="ttl=5s,session_ttl=5s,timeout=60s")
    with contextlib.ExitStack() as stack:
        stack.callback(subprocess.run, ["umount", "-l", b.dir], check=False)
        held = lock(b.path("k1"), fcntl.LOCK_EX)
        lease = b.acquire("k2")
        os.write(lease, b"keep\n")
        fds = [os.open(a.path(n), os.O_RDONLY) for n in ("k1", "k2")]
        n = stack.enter_context(inotify.Inotify())
        watches = [n.watch(a.path(name), DELETE_SELF) for name in ("k1", "k2")]
        for fd in fds:
            settle(fd)
        waiter = subprocess.Popen(["flock", a.path("k1"), "true"])
        # A session that ran out is kept while nobody wants what it holds.
        wait_for("a waiter", 60, lambda: a.read("k1")["waiters"] == "1")
        b.kill()
        for fd in fds:
            wait_poll(fd, select.POLLIN)
            os.close(fd)
        n.wait(DELETE_SELF, wd=watches[1])
        equal(waiter.wait(60), 0, "flock")
        n.wait(DELETE_SELF, wd=watches[0])
        for fd in (held, lease):
            with contextlib.suppress(OSError):  # Nobody answers the close.
                os.close(fd)


def watch_files(a, b, rounds):
    """IN_DELETE_SELF, for each way in which a lock can end."""
    late = []
    os.makedirs(a.path("dir/sub"))
    ends = {
        "dir/sub/unlinked": lambda fd: os.unlink(a.path("dir/sub/unlinked")),
        "said": lambda fd: os.write(fd, b"release\n"),
        "expired": expire_soon,
    }
    for name, end in ends.items():
        for there in (b, a):  # Across two mounts, and inside one.
            with inotify.Inotify() as n:
                fd = a.acquire(name)
                if there is a:
                    held, fd = fd, os.dup(fd)
                    os.close(held)
                n.watch(there.path(name), DELETE_SELF)
                n.quiet(0.2)
                equal(n.text(), [], "events while it is held")
                end(fd)
                os.close(fd)  # As locally: what is open is not deleted yet.
                n.wait(DELETE_SELF)
    # Many times, at once after the first look, and while others fail to get it.
    os.mkdir(a.path("race"))
    # Not ":", because a failed redirection of a special built-in makes the shell exit.
    tries = subprocess.Popen(["sh", "-c", 'set -C; while :; do true > "$0"; done 2>/dev/null', b.path("race/x")])
    try:
        for i in range(rounds):
            fd = a.acquire("hot")
            with inotify.Inotify() as n:
                n.watch(b.path("hot"), DELETE_SELF)
                if i % 2:
                    n.quiet(0.15)
                began = time.monotonic_ns()
                os.unlink(a.path("hot"))
                os.close(fd)
                event = n.wait(DELETE_SELF)
                if i % 2:
                    late.append((event[3] - began) / 1e6)
        equal(tries.poll(), None, "exit status of the competing shell")
    finally:
        tries.kill()
        tries.wait()
    print(f"  a watched lock released on another mount -> IN_DELETE_SELF: median "
          f"{statistics.median(late):.1f} ms, worst {max(late):.1f} ms of {len(late)}")


def watch_directories(a, d):
    """-o dirwatch: each change once, whoever made it."""
    os.mkdir(a.path("w"))
    late_created, late_deleted = [], []
    with inotify.Inotify() as n:
        n.watch(d.path("w"), DIRECTORY)

        def happens(what, *events):
            what()
            for mask, name in events:
                n.wait(mask, name)
            n.quiet(0.25)
            equal(n.text(), [], f"more than {events}")

        def kept(text):
            """Released by its mount, not by a system call of its holder."""
            with subprocess.Popen(["sh", "-ec", text + "; cat", a.path("w/kept")], stdin=subprocess.PIPE) as holder:
                n.wait(CREATE, "kept")
            equal(holder.returncode, 0, "exit status of the holder")

        for m in (a, d):  # What this mount does itself the kernel tells, and nobody else.
            happens(lambda m=m: os.close(m.acquire("w/lease")), (CREATE, "lease"))
            happens(lambda m=m: os.unlink(m.path("w/lease")), (DELETE, "lease"))
            happens(lambda m=m: os.mkdir(m.path("w/m.lock")), (CREATE, "m.lock"))
            happens(lambda m=m: os.rmdir(m.path("w/m.lock")), (DELETE, "m.lock"))
            happens(lambda m=m: os.symlink("me", m.path("w/s.lock")), (CREATE, "s.lock"))
            happens(lambda m=m: os.rename(m.path("w/s.lock"), m.path("w/t")), (MOVED_FROM, "s.lock"), (MOVED_TO, "t"))
            happens(lambda m=m: os.unlink(m.path("w/t")), (DELETE, "t"))
            fd = m.acquire("w/said")
            n.wait(CREATE, "said")
            happens(lambda fd=fd: os.write(fd, b"release\n"), (DELETE, "said"))
            os.close(fd)
            fd = m.acquire("w/short")
            n.wait(CREATE, "short")
            happens(lambda fd=fd: expire_soon(fd), (DELETE, "short"))
            os.close(fd)
            # A file that nobody holds: made, written into, and replaced.
            happens(lambda m=m: write(m.path("w/file"), "1"), (CREATE, "file"))
            happens(lambda m=m: write(m.path("w/file"), "2"))
            write(m.path("w/new"), "3")
            n.wait(CREATE, "new")
            replaced = ((MOVED_FROM, "new"), (MOVED_TO, "file")) if m is d else \
                ((DELETE, "file"), (DELETE, "new"), (CREATE, "file"))
            happens(lambda m=m: os.rename(m.path("w/new"), m.path("w/file")), *replaced)
            happens(lambda m=m: os.unlink(m.path("w/file")), (DELETE, "file"))
        happens(lambda: kept('set -C; : > "$0"; set +C; echo keep > "$0"'), (DELETE, "kept"))
        fd = os.open(a.path("w/f"), os.O_RDWR | os.O_CREAT)
        happens(lambda: fcntl.flock(fd, fcntl.LOCK_EX), (CREATE, "f"))
        happens(lambda: fcntl.flock(fd, fcntl.LOCK_SH))
        happens(lambda: os.close(fd), (DELETE, "f"))
        for i in range(50):
            name = f"n{i}"
            began = time.monotonic_ns()
            os.close(a.acquire("w/" + name))
            late_created.append((n.wait(CREATE, name)[3] - began) / 1e6)
            began = time.monotonic_ns()
            os.unlink(a.path("w/" + name))
            late_deleted.append((n.wait(DELETE, name)[3] - began) / 1e6)
        equal(n.text(), [], "left over")
    for what, late in (("acquire", late_created), ("release", late_deleted)):
        print(f"  {what} on another mount (call included) -> event in the directory: median "
              f"{statistics.median(late):.1f} ms, worst {max(late):.1f} ms of {len(late)}")


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(3).start()
    options = "ttl=10m,timeout=60s,session_ttl=10m"
    a = c.mount("a", options=options)
    b = c.mount("b", options=options)
    d = c.mount("d", options=options + ",dirwatch")
    c.wait_files()
    poll_across(a, b)
    poll_file(a, b)
    watch_files(a, b, 30)
    watch_directories(a, d)
    killed_mount(c, a)
    for m in (a, b, d):
        equal(m.unmount(), 0, f"exit of mount {m.name}")


if __name__ == "__main__":
    run_case(main)

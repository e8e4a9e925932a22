"""The rows of tools/bench/stalls for the file operations of a mount.  Each client is a process of an ordinary user."""
import ctypes
import dataclasses
import errno
import fcntl
import functools
import multiprocessing
import os
import select
import signal
import struct
import subprocess
import types
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection
from typing import Any

from stalls_bench.frame import DAY_MS, HELD, QUEUE, WIDE, Call, Client, Row, Site, commands, lease, lib, pipeline, wire
from stalls_bench.wire import constant, numbered

UID = 1000
LIMIT_S = 120  # Catches only hangs.
FILE_MAX, NOTE_MAX, WRITE_MAX, XATTR_MAX = 16384, 256, 1 << 20, 65536
LINKS_MAX, LIST_MAX, COMMANDS_MAX = 256, 1024, 1024
LINES_MAX = 160 * 1024  # The largest write of notes and commands.
CROWDED = "crowded"  # A lock with as many shared holders as a response can list.
LONG = "/".join(["long", *["d" * 250] * 3])  # A directory whose entries have paths of almost the maximum length.

# Thousands of Python threads would spend minutes competing for the interpreter.
THREADS_C = """
#include <pthread.h>
#include <sys/file.h>
#include <unistd.h>

static _Atomic int n_locked;

static void *lock_and_sleep(void *fd)
{
    n_locked += flock((long)fd, LOCK_SH) == 0;
    for (;;)
        pause();
}

int start_thread(int fd)
{
    pthread_t thread;
    pthread_attr_t attributes;
    pthread_attr_init(&attributes);
    pthread_attr_setstacksize(&attributes, 128 << 10);
    return pthread_create(&thread, &attributes, lock_and_sleep, (void *)(long)fd);
}

int count_locked(void)
{
    return n_locked;
}
"""


@functools.cache
def add_state(site: Site) -> None:
    """Add the names and sessions that make the largest responses."""
    n = min(LIST_MAX, site.scale.names)
    with site.session() as c:
        shared = numbered("Command", mode=constant("shared"), note="n" * NOTE_MAX)
        commands(c, "acquire", ((CROWDED, {**lease(f"{i:0128}"), **shared}) for i in range(n)))
        commands(c, "acquire", ((f"{LONG}/{i:0250}", lease("long")) for i in range(n)))
        pipeline(c, 3, [wire.field(1, 1) + wire.field(13, DAY_MS) + wire.field(19, "h" * 64)] * n)


@functools.cache
def thread_library(site: Site) -> Any:
    path = os.path.join(site.test.directory, "stalls_threads.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-pthread", "-o", path, "-xc", "-"], input=THREADS_C, text=True,
                   check=True, timeout=LIMIT_S)
    return ctypes.CDLL(path)


@functools.cache
def mount_dir(site: Site, options: str) -> str:
    """Start a mount, and return its directory."""
    add_state(site)
    thread_library(site)
    os.chmod(site.test.directory, 0o755)
    # A mount that knows only plaintext TCP addresses does not check the requests on its socket.
    unused = types.SimpleNamespace(client_address=f"unix:{site.test.directory}/unused")
    mount = lib.Mount(site.cluster, options or "default", [*site.cluster.nodes.values(), unused],
                      f"ttl=1h,timeout=60s,session_ttl=60s,{options}".rstrip(","), env=site.probe("mount"))
    return str(mount.dir)


@dataclasses.dataclass(frozen=True)
class User:
    """A client's process.  Its working directory is the root of the mount."""
    client: Client

    @property
    def own(self) -> str:
        """An empty directory for this client only."""
        return self.client.name

    @property
    def name(self) -> str:
        """An unused name in that directory."""
        return f"{self.own}/name"

    @property
    def common(self) -> str:
        """An unused name that is the same for all clients of the run."""
        return self.client.name.rpartition("-")[0]

    def share(self, total: int) -> range:
        """Return this client's part of `total` objects."""
        return range(self.client.index, total, self.client.count)

    @property
    def many(self) -> range:
        return self.share(self.client.site.scale.waiters)

    @property
    def watchers(self) -> range:
        return self.share(self.client.site.scale.watchers)


Steps = Callable[[User], Iterator[Call]]


def run_user(steps: Steps, client: Client, directory: str, pipe: Connection) -> None:
    """Run a row in a child process.  Send "" after the preparation and after the call, or else the error."""
    try:
        os.closerange(3, pipe.fileno())
        os.closerange(pipe.fileno() + 1, os.sysconf("SC_OPEN_MAX"))
        os.setpgid(0, 0)
        os.setgroups([])
        os.setgid(UID)
        os.setuid(UID)
        os.chdir(directory)
        os.mkdir(client.name)
        os.chmod(client.name, 0o755)  # With -o files, the directory is a lease until it is used.
        generator = steps(User(client))
        call = next(generator)
        pipe.send("")
        pipe.recv()
        call()
        pipe.send("")
        pipe.recv()
    except Exception as error:
        pipe.send(repr(error))
    finally:
        os._exit(0)


def status(directory: str = ".") -> dict[str, str]:
    return dict(line.split("=", 1) for line in read(f"{directory}/.holdfast/status").decode().splitlines())


def wait_status(directory: str = ".", **wanted: int) -> None:
    def is_reached() -> bool:
        now = status(directory)
        return all(int(now[key]) == value for key, value in wanted.items())
    lib.wait_for(f"the mount's status {wanted}", LIMIT_S, is_reached)


def user_row(name: str, covers: Iterable[str], steps: Steps, options: str = "", limit: str = "") -> Row:
    """Return a row whose steps run in a process of an ordinary user, which is killed afterwards."""
    def run(client: Client) -> Iterator[Call]:
        directory = mount_dir(client.site, options)
        pipe, other_end = multiprocessing.Pipe()
        pid = os.fork()
        if pid == 0:
            run_user(steps, client, directory, other_end)
        other_end.close()

        def receive() -> None:
            lib.check(pipe.poll(LIMIT_S), "the client does not respond")
            try:
                error = pipe.recv()
            except EOFError:
                error = "the client has exited"
            lib.check(error == "", error)

        def call() -> None:
            pipe.send("")
            receive()
        try:
            receive()
            if client.index == client.count - 1:
                wait_status(directory)
            yield call
        finally:
            os.killpg(pid, signal.SIGKILL)
            os.waitpid(pid, 0)
            pipe.close()
            if client.index == 0:  # The first client is the last to be cleaned up.
                wait_status(directory, flock=0, fcntl=0, waiters=0, commands_pending=0)
    return Row(name, tuple(covers), run, limit)


def fails(number: int, function: Callable[..., object], *arguments: object) -> None:
    try:
        function(*arguments)
    except OSError as error:
        lib.equal(errno.errorcode[error.errno or 0], errno.errorcode[number], "the error")
    else:
        raise lib.Failed(f"the call succeeded instead of failing with {errno.errorcode[number]}")


def read(path: str) -> bytes:
    with open(path, "rb") as f:
        return f.read()


def create(path: str, flags: int = 0) -> int:
    return os.open(path, os.O_CREAT | os.O_RDWR | flags, 0o644)


def store(path: str, data: bytes = b"text") -> int:
    fd = create(path)
    lib.equal(os.write(fd, data), len(data), "the bytes written")
    return fd


def each(function: Callable[[int], Any], items: Iterable[int]) -> list[Any]:
    """Call a function concurrently, so that the calls share commits."""
    with ThreadPoolExecutor(8) as pool:
        return list(pool.map(function, items))


def flock(path: str, mode: int = fcntl.LOCK_SH) -> int:
    fd = create(path)
    fcntl.flock(fd, mode)
    return fd


def lock_range(fd: int, command: int, kind: int, start: int, length: int = 1) -> int:
    """Call fcntl(2), and return the resulting lock type."""
    return int(struct.unpack("hhqqi4x", fcntl.fcntl(fd, command, struct.pack("hhqqi4x", kind, 0, start, length, 0)))[0])


def longest_path(top: str) -> str:
    """Return a path of 1,023 bytes and 16 components."""
    directory = "/".join([top, *["d" * 60] * 14])
    return f"{directory}/".ljust(1023, "n")


# ---- Names and small files ----

def long_paths(u: User) -> Iterator[Call]:
    path = longest_path(u.own)
    os.makedirs(os.path.dirname(path))

    def call() -> None:
        os.close(create(path, os.O_EXCL))
        os.stat(path)
        os.unlink(path)
        fails(errno.ENAMETOOLONG, create, path + "n")
        fails(errno.ENAMETOOLONG, os.stat, f"{u.own}/{'n' * 256}")
    yield call


def directories(u: User) -> Iterator[Call]:
    def call() -> None:
        for path in (f"{u.own}/{'d' * 255}", f"{u.name}.lock"):
            os.mkdir(path)
            os.rmdir(path)
        fails(errno.ENAMETOOLONG, os.mkdir, f"{u.own}/{'d' * 256}")
        fails(errno.EPERM, os.mkfifo, u.name)
        lib.check(os.statvfs(".").f_files > 0, "statfs reports no files")
    yield call


def symlinks(u: User) -> Iterator[Call]:
    def call() -> None:
        for name in (u.name, f"{u.name}.lock"):
            os.symlink("t" * NOTE_MAX, name)
            lib.equal(os.readlink(name), "t" * NOTE_MAX, "the target")
            os.unlink(name)
        for size in (NOTE_MAX + 1, 4095):
            fails(errno.ENAMETOOLONG, os.symlink, "t" * size, f"{u.name}.lock")
    yield call


def hard_links(u: User) -> Iterator[Call]:
    os.close(store(u.name))
    n_names = LINKS_MAX if u.client.index == 0 else 2
    for i in range(2, n_names):
        os.link(u.name, f"{u.name}{i}")

    def call() -> None:
        os.link(u.name, f"{u.name}.last")
        if n_names == LINKS_MAX:
            fails(errno.EMLINK, os.link, u.name, f"{u.name}.beyond")
        os.rename(u.name, f"{u.name}.moved")
        os.unlink(f"{u.name}.last")
    yield call


def attributes(u: User) -> Iterator[Call]:
    fd = store(u.name)

    def call() -> None:
        os.fchmod(fd, 0o600)
        os.utime(fd, (1, 1))
        os.ftruncate(fd, FILE_MAX)
        fails(errno.EFBIG, os.ftruncate, fd, FILE_MAX + 1)
        lib.equal(os.fstat(fd).st_size, FILE_MAX, "the size")
        lib.equal(len(read(u.name)), FILE_MAX, "the bytes read")
        os.fsync(fd)
        os.close(fd)
    yield call


def xattrs(u: User) -> Iterator[Call]:
    create(u.name, os.O_EXCL)
    ttl = "user.holdfast.ttl_ms"

    def call() -> None:
        os.setxattr(u.name, ttl, b"3600000")
        for byte in (b"9", b" "):
            fails(errno.EINVAL, os.setxattr, u.name, ttl, byte * XATTR_MAX)
        fails(errno.E2BIG, os.setxattr, u.name, ttl, b"9" * (XATTR_MAX + 1))
        fails(errno.EPERM, os.removexattr, u.name, ttl)
        lib.check(ttl in os.listxattr(u.name), "the TTL is not listed")
        lib.equal(os.getxattr(CROWDED, "user.holdfast.mode"), b"shared", "the mode")
    yield call


def inspect(path: str) -> Steps:
    def steps(u: User) -> Iterator[Call]:
        def call() -> None:
            fd = os.open(path, os.O_RDONLY)
            os.fstat(fd)
            os.read(fd, WRITE_MAX)
            lib.check(lock_range(fd, fcntl.F_GETLK, fcntl.F_WRLCK, 0) != fcntl.F_UNLCK, "the lock appears free")
            fails(errno.EAGAIN, fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        yield call
    return steps


def listing(path: str, n_names: Callable[[Site], int]) -> Steps:
    def steps(u: User) -> Iterator[Call]:
        yield lambda: lib.equal(len(os.listdir(path)), n_names(u.client.site), "the number of names")
    return steps


def stat_many(u: User) -> Iterator[Call]:
    """The mount evicts these names from the kernel's cache, which then sends FORGET."""
    yield lambda: each(lambda i: os.stat(f"{WIDE}/{i}"), u.share(u.client.site.scale.names))


def rename_open_names(u: User) -> Iterator[Call]:
    os.mkdir(u.name)
    each(lambda i: create(f"{u.name}/{i}"), u.many)
    yield lambda: os.rename(u.name, f"{u.name}.moved")


def rename_leases(u: User) -> Iterator[Call]:
    os.mkdir(u.name)
    each(lambda i: os.close(create(f"{u.name}/{i}", os.O_EXCL)), u.share(min(LIST_MAX, u.client.site.scale.names)))
    yield lambda: os.rename(u.name, f"{u.name}.moved")


# ---- Writes ----

PATTERNS = {"newlines": b"\n", "blanks": b" ", "letters": b"a", "renew lines": b"renew\n",
            "notes and commands": b"note\nrenew\n"}


def write(flags: int, data: bytes, result: int) -> Steps:
    """`result` is the number of bytes written, or a negative errno."""
    def steps(u: User) -> Iterator[Call]:
        fd = create(u.name, flags)
        if flags & os.O_EXCL:
            os.write(fd, b"renew\n")  # A long write would otherwise turn the lease into a file.
        if result < 0:
            yield lambda: fails(-result, os.write, fd, data)
        else:
            yield lambda: lib.equal(os.write(fd, data), result, "the bytes written")
    return steps


def write_rows() -> Iterator[Row]:
    for what, pattern in PATTERNS.items():
        def case(target: str, size: int, error: int = 0, n_written: int = 0, options: str = "") -> Row:
            data = pattern * (size // len(pattern))
            steps = write(os.O_EXCL if target == "a lease" else 0, data, -error or n_written or len(data))
            return row(f"write {len(data):,} bytes of {what} to {target}", "write", steps, options)

        # An unfinished line of blanks may be longer than a note.  The mount joins consecutive renewals.
        largest = {"blanks": 2 * NOTE_MAX + 8, "renew lines": LINES_MAX,
                   "notes and commands": COMMANDS_MAX // 2 * len(pattern)}.get(what, NOTE_MAX)
        yield case("a lease", largest)
        yield case("a lease", largest + 2 * len(pattern), errno.EFBIG)
        if largest < LINES_MAX:
            yield case("a lease", LINES_MAX, errno.EFBIG)
        yield case("a lease", WRITE_MAX, errno.EFBIG)
        for options in ("files",) if b"renew" in pattern else ("", "files"):
            yield case("a file", FILE_MAX, options=options)
            yield case("a file", WRITE_MAX, n_written=FILE_MAX, options=options)


# ---- Many locks, descriptors and processes on the mount ----

def close_all(fds: list[int]) -> Call:
    def call() -> None:
        for fd in fds:
            os.close(fd)
        wait_status(flock=0, fcntl=0, commands_pending=0)
    return call


def close_flocks(u: User) -> Iterator[Call]:
    yield close_all(each(lambda i: flock(f"{u.name}{i}"), u.many))


def close_ranges(u: User) -> Iterator[Call]:
    fd = store(u.name)
    each(lambda i: lock_range(fd, fcntl.F_SETLK, fcntl.F_WRLCK, 2 * i), u.many)
    yield close_all([fd])


def duplicates(path: str, items: range, flags: int = os.O_RDWR) -> list[int]:
    """Open a file once for each item.  Reopening through /proc needs no lookup, so it is fast for any lock."""
    fd = os.open(path, flags | os.O_CREAT * (flags != os.O_RDONLY), 0o644)
    return [os.open(f"/proc/self/fd/{fd}", flags) for _ in items]


def close_shared(u: User) -> Iterator[Call]:
    fds = duplicates(u.common, u.many)
    each(lambda fd: lock_range(fd, fcntl.F_OFD_SETLK, fcntl.F_RDLCK, 0), fds)
    yield close_all(fds)


def unlink_shared(u: User) -> Iterator[Call]:
    fds = duplicates(u.name, u.many)
    each(lambda fd: fcntl.flock(fd, fcntl.LOCK_SH), fds)

    def call() -> None:
        os.unlink(u.name)
        wait_status(flock=0, commands_pending=0)
    yield call


def start_threads(u: User, fds: list[int]) -> None:
    """Start a thread for each descriptor, which waits for a shared lock on it and then sleeps."""
    for fd in fds:
        lib.equal(thread_library(u.client.site).start_thread(fd), 0, "the result of pthread_create")


def grant_waiters(is_lease: bool) -> Steps:
    def steps(u: User) -> Iterator[Call]:
        holder = create(u.name, os.O_EXCL if is_lease else 0)
        if is_lease:  # The mount itself grants the locks on a renewed lease.
            os.write(holder, b"renew\n")
        fds = duplicates(u.name, u.many)
        fcntl.flock(holder, fcntl.LOCK_EX)
        n_waiters = int(status()["waiters"]) + len(fds)
        start_threads(u, fds)
        wait_status(waiters=n_waiters)

        def call() -> None:
            fcntl.flock(holder, fcntl.LOCK_UN)
            lib.wait_for("all grants", LIMIT_S, lambda: thread_library(u.client.site).count_locked() == len(fds))
        yield call
    return steps


def kill_waiters(u: User) -> Iterator[Call]:
    n_waiters = int(status()["waiters"]) + len(u.many)
    flock(u.name, fcntl.LOCK_EX)
    child = os.fork()
    if child == 0:
        start_threads(u, duplicates(u.name, u.many))
        signal.pause()
    wait_status(waiters=n_waiters)

    def call() -> None:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
        wait_status(waiters=0, commands_pending=0)
    yield call


def close_with_children(u: User) -> Iterator[Call]:
    """The mount records which children may have inherited a locked descriptor."""
    fd = flock(u.name)
    for _ in u.share(u.client.site.scale.waiters // 10):
        os.posix_spawn("/bin/sleep", ["sleep", str(LIMIT_S)], os.environ)

    def call() -> None:
        for _ in range(3):
            os.close(os.dup(fd))
    yield call


def lose_with_threads(u: User) -> Iterator[Call]:
    """The mount looks for threads of the holder whose calls began before the loss."""
    fd = flock(u.name, fcntl.LOCK_EX)
    token = os.getxattr(u.name, "user.holdfast.token")
    other = create(u.name)
    start_threads(u, [-1] * len(u.many))

    def is_lost() -> bool:
        try:
            os.fsync(fd)
        except OSError as error:
            return error.errno == errno.ESTALE
        return False

    def call() -> None:
        os.write(other, b"release " + token + b"\n")
        lib.wait_for("the loss", LIMIT_S, is_lost, 0)
    yield call


def watch(fds: list[int]) -> Any:
    poller = select.epoll()
    for fd in fds:
        poller.register(fd, select.EPOLLIN)
    return poller


def wait_readable(poller: Any, n_fds: int) -> None:
    lib.wait_for("all descriptors to be readable", LIMIT_S, lambda: len(poller.poll(0, n_fds + 1)) == n_fds)


def start_polling(u: User) -> Iterator[Call]:
    fds = each(lambda i: os.open(f"{WIDE}/{i}", os.O_RDONLY), u.watchers)
    yield lambda: wait_readable(watch(fds), len(fds))


def wake_pollers(u: User) -> Iterator[Call]:
    """Releasing the ranges sends an event for each of them to every poller."""
    holder = store(u.common)
    fds = duplicates(u.common, u.watchers, os.O_WRONLY)
    poller = watch(fds)

    def call() -> None:
        for i in u.share(u.client.site.scale.waiters // 10):
            lock_range(holder, fcntl.F_SETLK, fcntl.F_WRLCK, 2 * i)
        lock_range(holder, fcntl.F_SETLK, fcntl.F_UNLCK, 0, 0)
        wait_readable(poller, len(fds))
    yield call


def inotify(u: User) -> Iterator[Call]:
    libc = ctypes.CDLL(None)
    fd = libc.inotify_init()
    delete_self = 0x400

    def add_watch(i: int) -> None:
        lib.check(libc.inotify_add_watch(fd, f"{HELD}/{i // 1000}/{i}".encode(), delete_self) > 0, "cannot watch")

    def call() -> None:
        each(add_watch, u.watchers)
        lib.equal(select.select([fd], [], [], 1.2)[0], [], "the events")  # The mount checks its watches each second.
    yield call


# ---- .holdfast ----

def control_file(name: str, expected: bytes) -> Steps:
    def steps(u: User) -> Iterator[Call]:
        path = f".holdfast/{name}"
        for _ in u.share(u.client.site.scale.watchers // 25):
            os.open(path, os.O_RDONLY)
        yield lambda: lib.check(expected in read(path), f"{path} lacks {expected!r}")
    return steps


def events(u: User) -> Iterator[Call]:
    holder = create(u.name)
    for i in u.share(u.client.site.scale.waiters // 10):
        lock_range(holder, fcntl.F_SETLK, fcntl.F_WRLCK, 2 * i)
    fds = duplicates(".holdfast/events", u.watchers, os.O_RDONLY)
    lib.wait_for("the first event", LIMIT_S, lambda: os.pread(fds[0], 1, 0))
    poller = watch(fds)

    def call() -> None:
        os.close(holder)
        wait_readable(poller, len(fds))
        lib.check(b"event=" in os.read(fds[0], WRITE_MAX), "no event was read")
    yield call


def row(name: str, covers: str, steps: Steps, options: str = "", limit: str = "") -> Row:
    prefix = f"{options} mount" if options else "mount"
    return user_row(f"{prefix}: {name}", (f"fuse:{member}" for member in covers.split()), steps, options, limit)


def n_wide(site: Site) -> int:
    return site.scale.names


def n_long(site: Site) -> int:
    return min(LIST_MAX, site.scale.names)


ON_BOTH_MOUNTS: list[tuple[str, str, Steps]] = [
    ("create and remove the longest path", "init lookup create unlink", long_paths),
    ("mkdir, rmdir, mknod and statfs", "mkdir rmdir mknod statfs", directories),
    ("symlink and readlink of the longest target", "symlink readlink", symlinks),
    ("link, rename and unlink a file with 256 names", "link rename unlink", hard_links),
    ("change and read the largest file", "setattr getattr open read fsync flush release", attributes),
    ("largest extended attributes", "getxattr setxattr listxattr removexattr", xattrs),
    ("read and try a lock with 10,000 waiters", "open read getlk flock", inspect(QUEUE)),
    ("read and try a lock with 1,024 holders", "open read getlk flock", inspect(CROWDED)),
    ("list 10,000 names", "opendir readdir releasedir", listing(WIDE, n_wide)),
    ("list 1,024 long paths", "opendir readdir releasedir", listing(LONG, n_long)),
]

ROWS = [
    *(row(name, covers, steps, options) for options in ("", "files") for name, covers, steps in ON_BOTH_MOUNTS),
    *write_rows(),
    row("stat 10,000 names", "lookup forget forget_multi", stat_many),
    row("rename a directory with 10,000 open files", "rename", rename_open_names),
    row("rename a directory with 1,024 leases", "rename", rename_leases),
    row("close 10,000 locked files", "flock release", close_flocks),
    row("close a file with 10,000 ranges", "setlk flush", close_ranges, limit="`quota session_holds`"),
    row("close 10,000 owners of one lock", "setlk release", close_shared),
    row("unlink a name with 10,000 holders", "unlink", unlink_shared),
    row("grant a lock to 10,000 waiters", "flock", grant_waiters(is_lease=False), limit="waiters per cluster"),
    row("grant a lock on a lease to 10,000 waiters", "flock", grant_waiters(is_lease=True)),
    row("kill 10,000 waiters", "flock", kill_waiters),
    row("close a lock that 1,000 children may have", "flush", close_with_children),
    row("lose the lock of 10,000 threads", "write fsync", lose_with_threads),
    row("poll 5,000 files", "poll", start_polling),
    row("send 1,000 events to 5,000 pollers", "poll setlk", wake_pollers),
    row("watch 5,000 leases with inotify", "lookup", inotify),
    *(row(f"read .holdfast/{name} with 200 other readers", "open read", control_file(name, expected))
      for name, expected in (("status", b"holds="), ("metrics", b"holdfast_mount_info"), ("members", b"member="),
                             ("sessions", b"session="), (f"locks/{CROWDED}", b"holders="))),
    row("send 1,000 events to 5,000 readers of .holdfast/events", "poll read", events),
    row("list .holdfast", "readdir", listing(".holdfast", lambda _: 5)),
    row("list 10,000 names in .holdfast/locks", "readdir", listing(f".holdfast/locks/{WIDE}", n_wide)),
]

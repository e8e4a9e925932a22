"""Compare what the mounts show with the reference: names, attributes, contents and locks."""
import ctypes
import fcntl
import os
import stat
from collections import Counter
from collections.abc import Collection

from call import Call, describe_file
from differences import Difference
from failure import Mismatch, outcome
from state import END, MOUNT, REFERENCE, Attributes, File, Lock, State
from workers import Response

AT_FDCWD, AT_STATX_FORCE_SYNC, STATX_BASIC_STATS = -100, 0x2000, 0x7ff
LIBC = ctypes.CDLL(None)
INODE_LIMIT = 2**53


def refresh_attributes(path: str) -> None:
    """Make the kernel ask the mount again.  The caller's stat reports any error."""
    LIBC.statx(AT_FDCWD, os.fsencode(path), AT_STATX_FORCE_SYNC, STATX_BASIC_STATS, ctypes.create_string_buffer(256))


def read_contents(root: int, path: str, file: File) -> bytes:
    if not file.is_regular:
        return os.readlink(path.encode(), dir_fd=root)
    fd = os.open(path, os.O_RDONLY | os.O_NOFOLLOW, dir_fd=root)
    try:
        return os.read(fd, 65536)
    finally:
        os.close(fd)


def list_directory(root: int, path: str) -> list[str]:
    fd = os.open(path, os.O_RDONLY | os.O_DIRECTORY, dir_fd=root)
    try:
        return sorted(os.listdir(fd))
    finally:
        os.close(fd)


class Observer:
    """Runs in the test's own process, because closing a file in a worker would release the worker's locks."""

    def __init__(self, state: State, directories: list[str], roots: list[int], seen: Counter[Difference],
                 n_ctimes: Counter[bool]) -> None:
        self.state = state
        self.roots = roots
        self.directories = directories
        self.seen = seen
        self.n_ctimes = n_ctimes
        self.ctimes: dict[File, tuple[int, int]] = {}  # On the mounts and on the reference, when last compared.
        self.inodes: dict[tuple[int, File], int] = {}  # Keyed by mount and file.
        self.files: dict[tuple[int, int], File] = {}  # Keyed by mount and inode number.

    def compare_attributes(self, mount: int, file: File, got: Attributes, what: str) -> None:
        wanted = file.attributes

        def mismatch(field: str) -> Mismatch:
            return Mismatch(f"{field}{describe_file(file)}", f"{what} on mount {mount}: {got}, reference {wanted}")

        if got.mode != wanted.mode:
            raise mismatch("wrong mode" if stat.S_IFMT(got.mode) == stat.S_IFMT(wanted.mode) else "wrong type")
        if (got.uid, got.gid) != (wanted.uid, wanted.gid):
            raise mismatch("wrong owner" if got.uid != wanted.uid else "wrong group")
        if not 0 < got.inode < INODE_LIMIT:
            raise mismatch("inode number out of range")
        if not file.is_directory and got.size != wanted.size:
            raise mismatch("wrong size")
        if file.lease and file.lease.linked:
            self.seen[Difference.LEASES] += got.nlink != wanted.nlink
            return
        if file.is_directory:
            self.seen[Difference.DIRECTORIES] += (got.nlink, got.size) != (wanted.nlink, wanted.size)
        elif got.nlink != wanted.nlink:
            raise mismatch("wrong link count")
        if self.inodes.setdefault((mount, file), got.inode) != got.inode:
            raise mismatch("one file has two inode numbers")
        if self.files.setdefault((mount, got.inode), file) is not file:
            raise mismatch("two files have one inode number")

    def compare_ctime(self, file: File, got: int, what: str) -> None:
        """Since the last comparison, the ctime must have changed on both sides or on neither."""
        now = (got, os.fstat(file.pin).st_ctime_ns)
        before, self.ctimes[file] = self.ctimes.get(file), now
        if before is None or (file.lease and file.lease.linked and not file.is_regular):
            return  # Each link of a leased symbolic link shows the renewal of its own lease.
        has_changed = now[REFERENCE] != before[REFERENCE]
        self.n_ctimes[has_changed] += 1
        if got > before[MOUNT] if has_changed else got == before[MOUNT]:
            return
        raise Mismatch(f"the ctime {'has not advanced' if has_changed else 'has changed'}{describe_file(file)}",
                       f"{what}: from {before[MOUNT]} to {got}")

    def exists(self, mount: int, path: str) -> bool:
        try:
            os.lstat(path, dir_fd=self.roots[mount])
        except (FileNotFoundError, NotADirectoryError):
            return False
        return True

    def compare_path(self, mount: int, path: str, contents: bool) -> None:
        file = self.state.names.get(path) if path else self.state.root
        parent = self.state.names.get(os.path.dirname(path), self.state.root if "/" not in path else None)
        try:
            if file is None:
                if parent and parent.is_directory and self.exists(mount, path):
                    raise Mismatch("a removed name exists", f"{path} on mount {mount}")
                return
            st = os.lstat(path or self.directories[mount], dir_fd=self.roots[mount])
            self.compare_attributes(mount, file, Attributes.of(st), path or ".")
            self.compare_ctime(file, st.st_ctime_ns, f"{path or '.'} on mount {mount}")
            if contents and not file.is_directory and file.attributes.size > 0:
                got, wanted = (read_contents(root, path, file) for root in (self.roots[mount], self.state.root.pin))
                if got != wanted:
                    raise Mismatch(f"wrong contents{describe_file(file)}",
                                   f"{path} on mount {mount}: {got[-60:]!r}, reference {wanted[-60:]!r}")
        except OSError as e:
            raise Mismatch(f"{outcome(-e.errno)} for a name{describe_file(file)}", f"{path} on mount {mount}") from None

    def compare_descriptors(self, mount: int, files: Collection[File]) -> None:
        descriptions = {d.description: (process, d) for process in self.state.processes.values()
                        if process.mount == mount for d in process.descriptors.values() if d.description.file in files}
        for description, (process, descriptor) in descriptions.items():
            file = description.file
            if file.lease and description is file.lease.description and (file.removed or file.lease.linked):
                continue  # It may fail with ESTALE; an fstat step checks that.
            what = f"fstat in {process.name}"
            try:  # This is equivalent to fstat in the worker, and saves two context switches.
                path = f"/proc/{process.workers[MOUNT].pid}/fd/{descriptor.numbers[MOUNT]}"
                if description.flags & os.O_PATH:
                    self.seen[Difference.CACHED] += 1
                    refresh_attributes(path)
                st = os.stat(path)
            except OSError as e:
                raise Mismatch(f"{outcome(-e.errno)} for a descriptor{describe_file(file)}", what) from None
            self.compare_attributes(mount, file, Attributes.of(st), what)

    def compare_changes(self, mount: int, paths: Collection[str], files: set[File], contents: bool) -> None:
        for path in sorted({*paths, *map(os.path.dirname, paths),
                            *(path for path, file in self.state.names.items() if file in files)}):
            self.compare_path(mount, path, contents)
        self.compare_descriptors(mount, files)

    def compare_everything(self, mount: int) -> None:
        self.compare_changes(mount, ("",), set(self.state.files.values()), contents=True)
        for path in (".", *(path for path, file in self.state.names.items() if file.is_directory)):
            got, wanted = (list_directory(root, path) for root in (self.roots[mount], self.state.root.pin))
            if got != wanted:
                raise Mismatch("wrong directory listing", f"{path} on mount {mount}: {got}, reference {wanted}")

    def probe_locks(self, mount: int) -> None:
        """Check that a new process can lock a file if and only if the reference has no lock on it."""
        for path, file in self.state.names.items():
            if not file.was_locked:
                continue
            fd = os.open(path, os.O_RDWR, dir_fd=self.roots[mount])
            try:
                if any(lock.op != "flock" for lock in file.locks):
                    fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
                else:
                    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                if not file.locks:
                    raise Mismatch("a released lock is still held", f"{path} on mount {mount}") from None
            else:
                if file.locks:
                    raise Mismatch("a lock has two holders", f"the test has locked {path} on mount {mount}")
            finally:
                os.close(fd)

    def accepts_getlk(self, call: Call, response: Response) -> bool:
        """F_GETLK may report any conflicting lock, so the response is compared with all locks of the reference."""
        file, wanted = call.file, call.lock
        kind, start, length, pid = response.values[:4]
        conflicts = [lock for lock in file.locks if lock.conflicts(wanted)]
        if kind == fcntl.F_UNLCK:
            return not any(lock.same_family(wanted) for lock in conflicts)
        reported = (kind == fcntl.F_WRLCK, start, start + length if length else END)
        matches = [lock for lock in conflicts if (lock.exclusive, lock.start, lock.end) == reported]
        if any(lock.op != "flock" and pid == disk_pid(lock) for lock in matches):
            return True
        if any(lock.op == "ofd_setlk" or (lock.op == "setlk" and lock.process.mount != call.process.mount and pid == 0)
               for lock in matches):
            self.seen[Difference.PID] += 1
        elif any(lock.op == "flock" for lock in matches) or (file.combined and reported == (True, 0, END)):
            self.seen[Difference.FAMILIES] += 1
        elif file.active_lease and reported == (True, 0, END):
            self.seen[Difference.LEASES] += 1
        else:
            return False
        return True


def disk_pid(lock: Lock) -> int:
    return lock.process.workers[MOUNT].pid if lock.op == "setlk" else -1

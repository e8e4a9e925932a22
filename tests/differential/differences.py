"""The allowed differences between a mount and a local disk.  holdfast-files(7) must have the same list."""
import enum
import os
import re

MANUAL = "packaging/man/holdfast-files.7"
HEADING = ".SH DIFFERENCES FROM A LOCAL DISK"
ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")


class Difference(enum.Enum):
    REMOVED = ("Removed files", """
        Through a descriptor of a file that has no name left, write, ftruncate, fchmod and fchown fail with ESTALE,
        and read returns the last contents or fails with ESTALE.
        If another mount replaces an entry while unlink, rmdir or rename acts on it, the call fails with ENOENT.""")
    BUSY = ("Renaming locked files", """
        rename fails with EBUSY if the source is a file that is locked with flock or fcntl through another mount,
        or a directory below which such a lock is held or awaited.""")
    FAMILIES = ("flock and fcntl", """
        The two kinds of locks exclude each other, and F_GETLK reports both. One process may hold both through one
        descriptor if the first is exclusive and covers the whole file. The file is then locked exclusively until
        both are released.""")
    ORDER = ("Request order", """
        Locks are granted in request order: a request overtakes a conflicting waiter only after a delay.
        F_OFD_SETLKW can fail with EDEADLK if the caller acquired the conflicting lock and passed it to a child.""")
    PID = ("Process IDs", """
        F_GETLK reports process ID 0 for a lock on another host, and never -1 for an open file description lock.""")
    DIRECTORIES = ("Directories", """
        A lock on a directory descriptor is not cluster-wide. The st_nlink and st_size of a directory have no
        meaning. After another mount has moved a directory, rename of it or onto it can fail with ESTALE until its
        new path has been looked up, for example by stat. link of a directory fails with EPERM even if another
        error also applies. fchmod and fchown of a removed directory fail with ENOENT. Creating an entry in it can
        fail with EACCES or EPERM instead of ENOENT.""")
    CACHED = ("Cached attributes", """
        fstat of an O_PATH descriptor can show attributes that are up to 10 ms old. An O_APPEND write always goes
        to the end of the file, but the offset after it can be wrong if another mount has changed the size.
        A directory's new mode or owner takes effect on another mount after dircache=, or when that mount looks it
        up. After a chown, fchmod and fchown can use the old owner and group until fstat is called, but never admit a
        former owner.""")
    ATTRIBUTES = ("Modes and times", """
        Only a directory can have the set-user-ID, set-group-ID or sticky bit. The atime is not stored and always
        equals the mtime.""")
    LIMITS = ("Limits", """
        A file holds at most 16 KiB: a write beyond that is short or fails with EFBIG. It has at most 256 names.
        RENAME_EXCHANGE fails with EINVAL.""")
    LEASES = ("Leases (only without persist)", """
        A name created by O_EXCL, symlink or mkdir is a lease of its creator. Other processes cannot lock it
        (EAGAIN), nor remove, rename, link or replace it (EPERM, EEXIST or EBUSY). It disappears when the creator
        and the processes that inherited the lease have exited. After its removal, the descriptor that created it
        fails with ESTALE. A hard link to it is a second lease. A lease becomes an ordinary file, together with its
        links, when the creator locks it, sets its mode, changes its owner or group, or renames it without
        RENAME_NOREPLACE to a name that is not another of its leases.
        After a rename with RENAME_NOREPLACE, it becomes ordinary when the creator exits without being killed, or
        immediately if it was created with a private mode such as 0600.
        A directory becomes ordinary when an entry is created in it or when it replaces
        another directory. Otherwise, a symbolic link or a directory remains a lease when it is renamed. Only an
        unlocked regular file with one name can replace a lease (otherwise EEXIST or EBUSY), and the lease cannot
        be linked afterwards (EPERM), and remains a lease when its mode or owner is set.
        The owner of a leased symbolic link cannot be changed (EPERM). The ctime of a
        leased symbolic link or directory is its last renewal, and a chown that changes nothing leaves the ctime of a
        leased file.""")

    def __init__(self, title: str, text: str) -> None:
        self.title = title
        self.item = " ".join(f"{title}: {text}".split())


def plain_item(roff: str) -> str:
    """Convert a tagged paragraph of the man page to the format of Difference.item."""
    title, _, text = re.sub(r"\\f[BIR]|^\.IP$", "", roff, flags=re.M).replace(r"\-", "-").partition("\n")
    return " ".join(f"{title}: {text}".split())


def check_manual() -> list[str]:
    """Return a message for each list item that is only in the man page or only in the test."""
    with open(os.path.join(ROOT, MANUAL), encoding="utf-8") as f:
        section = f.read().partition(f"\n{HEADING}\n")[2].partition("\n.SH ")[0]
    documented = [plain_item(roff) for roff in section.split("\n.TP\n")[1:]]
    tested = [difference.item for difference in Difference]
    return [*(f"only in {MANUAL}: {item}" for item in documented if item not in tested),
            *(f"only in tests/differential/differences.py: {item}" for item in tested if item not in documented)]

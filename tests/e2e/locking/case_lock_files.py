#!/usr/bin/python3
"""Common lock file idioms behave across hosts as they do on a local disk.

Mounts a and b use the option files.  Mounts c and d do not, and support the idioms that are compatible with leases."""
# seconds: 20
# sanitized: no
import copy
import fcntl
import os
import signal
import subprocess
import time

from cluster import check, equal, run_case, wait_for

TTL_S = 5
EX, NB, UN = fcntl.LOCK_EX, fcntl.LOCK_NB, fcntl.LOCK_UN


def is_locked(mount, name):
    """Return whether flock finds the file locked.  The probe unlocks explicitly, because close() may return before the
    release, and without the option files a name cannot be removed while another host has it locked."""
    fd = os.open(mount.path(name), os.O_RDWR)
    try:
        fcntl.flock(fd, EX | NB)
        fcntl.flock(fd, UN)
        return False
    except BlockingIOError:
        return True
    finally:
        os.close(fd)


def outlast_ttl(parts):
    """Run generators side by side, so that they share one long wait.

    Each yields once: an error message, and a condition that has to stay true for three times the TTL."""
    conditions = [next(part) for part in parts]
    until = time.monotonic() + 3 * TTL_S
    while time.monotonic() < until:
        time.sleep(TTL_S / 10)
        for message, condition in conditions:
            check(condition(), message)
    for part in parts:
        equal(list(part), [], "further conditions of a part")


def below(mount, directory):
    """Return a view of the mount whose paths are relative to the directory."""
    view = copy.copy(mount)
    view.dir = mount.path(directory)
    os.makedirs(view.dir, exist_ok=True)
    return view


def created_file_stays_locked_by_flock(here, there):
    """After O_EXCL and flock, the lock is held until the unlock and the file remains (Symfony, Java)."""
    fd = here.acquire("made")
    fcntl.flock(fd, EX | NB)
    yield "who made a file and locked it has lost it", lambda: is_locked(there, "made")
    fcntl.flock(fd, UN)
    check(not is_locked(there, "made"), "unlocked is not free")
    os.close(fd)
    check(there.try_acquire("made") is None, "O_EXCL of a file that is there was granted")
    os.close(os.open(here.path("again"), os.O_CREAT | os.O_EXCL))
    with open(here.path("again"), "rb") as f:  # Java: createNewFile(), then tryLock() of another descriptor.
        fcntl.flock(f, EX | NB)
        check(is_locked(there, "again"), "the creator's lock is not held")
    for name in ("made", "again"):
        os.unlink(here.path(name))


def installed_file_keeps_its_mode(here, there):
    """install(1) and Ansible create a file with a given mode for other programs to lock."""
    subprocess.run(["install", "-m", "666", "/dev/null", here.path("prepared")], check=True)
    yield "a prepared file is gone", lambda: os.path.exists(there.path("prepared"))
    equal(os.stat(there.path("prepared")).st_mode & 0o777, 0o666, "mode")
    check(not is_locked(there, "prepared"), "the file is locked before any lock call")
    os.unlink(here.path("prepared"))


def lock_follows_a_hard_link(here, there):
    """Dovecot locks a private file, links it to the lock's name and keeps using the descriptor."""
    fd = here.acquire("own")
    fcntl.lockf(fd, EX | NB)
    os.link(here.path("own"), here.path("linked"))
    os.unlink(here.path("own"))
    equal(os.fstat(fd).st_nlink, 1, "links")
    os.write(fd, b"host 1\n")
    os.fsync(fd)
    check(there.try_acquire("linked") is None, "a linked lock was granted")
    os.unlink(here.path("linked"))
    os.close(fd)


def next_holder_reads_the_stamp(here, there):
    """A daily job's stamp, written under the lock, is visible to the next holder."""
    with open(here.path("stamp"), "ab") as f:
        fcntl.flock(f, EX)
        f.write(b"today\n")
    check(not is_locked(there, "stamp"), "the file is locked after the release")
    with open(there.path("stamp"), "rb") as f:
        equal(f.read(), b"today\n", "the stamp")
    os.unlink(here.path("stamp"))


def lock_lasts_as_long_as_its_creator(here, there, how):
    """A lock is held exactly as long as its creator lives, whichever call created it."""
    holder = subprocess.Popen(["bash", "-c", how % here.path("maker") + "; echo; read"], start_new_session=True,
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    holder.stdout.readline()
    yield "the lock of a living process is gone", lambda: os.path.lexists(there.path("maker"))
    check(there.try_acquire("maker") is None, "the lock of a living process was granted")
    holder.send_signal(signal.SIGKILL)
    holder.communicate()
    wait_for("the lock of a dead process to end", 60, lambda: not os.path.lexists(there.path("maker")))


def read_returns_the_contents(here, there):
    """A read returns the written contents, whether or not the file is locked."""
    fd = here.acquire("text")
    for part in (b"one\n", b"x" * 350, b"\nrenew\n"):
        os.write(fd, part)
    for lock in (lambda: None, lambda: fcntl.flock(fd, EX)):
        lock()
        with open(there.path("text"), "rb") as f:
            equal(f.read(), b"one\n" + b"x" * 350 + b"\nrenew\n", "the text on another host")
        equal(os.stat(there.path("text")).st_size, 361, "size")
    os.utime(fd, (1, 1_700_000_000))
    equal(os.stat(there.path("text")).st_mtime, 1_700_000_000, "the time that was set")
    with open(here.path(".holdfast/locks/text"), encoding="utf-8") as f:
        check("\ntoken=" in f.read(), "the report")
    os.unlink(here.path("text"))
    os.close(fd)


def existing_lock_file_opens_without_o_creat(here, there):
    """filelock 3.13 to 3.20 opens an existing lock file without O_CREAT, and the holder may release it first."""
    with open(here.path("exists"), "a", encoding="utf-8") as f:
        fcntl.flock(f, EX)
        check(os.path.exists(there.path("exists")), "a lock that is held")
    check(not is_locked(there, "exists"), "the file is locked after the release")
    os.unlink(there.path("exists"))


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(1).start()
    a, b = (c.mount(name, options=f"files,ttl={TTL_S}s,timeout=60s,session_ttl=10m") for name in "ab")
    plain = [c.mount(name, options=f"ttl={TTL_S}s,timeout=60s,session_ttl=10m") for name in "cd"]
    pairs = [(a, b), [below(m, "plain") for m in plain], [below(m, "mixed") for m in (a, plain[0])]]
    makers = ("set -C; echo $$ >'%s'", "mkdir '%s'", "ln -s text '%s'")
    outlast_ttl([*(part(*pair) for pair in pairs
                   for part in (created_file_stays_locked_by_flock, installed_file_keeps_its_mode)),
                 *(lock_lasts_as_long_as_its_creator(below(a, f"m{i}"), below(b, f"m{i}"), how)
                   for i, how in enumerate(makers))])
    for here, there in pairs:
        for part in (lock_follows_a_hard_link, next_holder_reads_the_stamp):
            part(here, there)
    for part in (read_returns_the_contents, existing_lock_file_opens_without_o_creat):
        part(a, b)


if __name__ == "__main__":
    run_case(main)

"""Tree locks through a directory's .holdfast file."""
import fcntl
import os
import subprocess

from cluster import wait_for
from mountlib import NOBODY, Helper, Mount, acquire, fails, in_child, say, show, take

# seconds: 5
OPTIONS = "ttl=10m"


def directory(m, name, mode=0o755):
    """Create a directory, and return its path and the path of its tree lock."""
    os.mkdir(m.path(name))
    os.chmod(m.path(name), mode)
    return m.path(name), m.path(name, ".holdfast")


def open_lock(path, flags=os.O_RDWR | os.O_CREAT):
    return os.open(path, flags, 0o644)


def is_locked(d):
    """Return whether the tree is locked."""
    try:
        take(d + "/probe")
    except FileExistsError:
        return True
    os.unlink(d + "/probe")
    return False


def test_o_excl_acquires_a_tree_lease(m):
    """A tree lock created with O_EXCL behaves like any other lease."""
    d, lock = directory(m, "acquired")
    with fails("ENOENT"):
        os.stat(lock)
    with Helper() as h:
        h.ok("(set -C; echo mine >%s)" % lock)
        h.refused("(set -C; echo mine >%s)" % lock, "cannot overwrite existing file")
        assert ".holdfast" in h.ok("ls -a %s" % d)
        assert os.stat(lock).st_ino == next(os.scandir(d)).inode()
        report = show(lock)
        assert report["note"] == "mine" and report["mode"] == "exclusive" and report["ttl_ms"] == "600000", report
        h.ok("echo renew 900s >%s; touch %s" % (lock, lock))
        assert show(lock)["ttl_ms"] == "900000"
        assert int(os.getxattr(lock, "user.holdfast.token")) == int(report["token"])
        assert is_locked(d)
        with fails("EPERM"):  # Another process holds it.
            os.unlink(lock)
        with fails("EPERM"):
            say(lock, "a text")
        with fails("ENOTEMPTY"):
            os.rmdir(d)
        h.ok("rm %s" % lock)
    assert os.listdir(d) == [] and not is_locked(d)
    os.rmdir(d)


def test_symlink_acquires_a_tree_lease(m):
    d, lock = directory(m, "linked")
    os.symlink("who@where", lock)
    assert os.readlink(lock) == "who@where" and is_locked(d)
    with fails("EEXIST"):
        os.symlink("another", lock)
    os.unlink(lock)
    assert not is_locked(d)
    os.rmdir(d)


def test_tree_file_exists_only_while_flocked(m):
    """.holdfast appears as a file while it is locked, and disappears afterwards."""
    d, lock = directory(m, "flocked")
    fd, other = open_lock(lock), open_lock(lock, os.O_RDONLY | os.O_CREAT)
    assert os.listdir(d) == []  # Opening locks nothing.
    fcntl.flock(fd, fcntl.LOCK_EX)
    assert os.listdir(d) == [".holdfast"] and show(lock)["ttl_ms"] == "0" and is_locked(d)
    assert os.fstat(fd).st_ino == os.stat(lock).st_ino
    with fails("EAGAIN"):
        fcntl.flock(other, fcntl.LOCK_SH | fcntl.LOCK_NB)
    os.write(fd, b"what for\n")
    assert show(lock)["note"] == "what for"
    fcntl.flock(fd, fcntl.LOCK_SH)
    fcntl.flock(other, fcntl.LOCK_SH | fcntl.LOCK_NB)
    shared = os.open(d + "/report", os.O_RDWR | os.O_CREAT)
    fcntl.flock(shared, fcntl.LOCK_SH | fcntl.LOCK_NB)
    with fails("EAGAIN"):
        fcntl.flock(shared, fcntl.LOCK_EX | fcntl.LOCK_NB)
    for each in shared, fd, other:
        os.close(each)
    assert os.listdir(d) == [] and not is_locked(d)
    command = ["flock", "-n", lock, "sh", "-c", "ls -a %s; flock -n %s/job true || echo locked" % (d, d)]
    done = subprocess.run(command, check=True, capture_output=True, text=True)
    assert done.stdout.split() == [".", "..", ".holdfast", "locked"], done
    os.rmdir(d)


def test_flock_replaces_the_creators_lease(m):
    """The creator's lock replaces its lease, as for any file, but no file remains afterwards."""
    d, lock = directory(m, "made")
    fd = acquire(lock)
    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    assert show(lock)["ttl_ms"] == "0" and is_locked(d)
    assert os.fstat(fd).st_ino == os.stat(lock).st_ino
    fcntl.flock(fd, fcntl.LOCK_UN)
    assert os.listdir(d) == [] and not is_locked(d)
    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    assert is_locked(d)
    os.close(fd)
    take(lock)
    fd = open_lock(lock, os.O_RDONLY)  # As `F=...; flock $F` opens it.
    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.close(fd)
    assert os.listdir(d) == []
    os.rmdir(d)


def test_lock_inside_blocks_the_tree_lock(m):
    """Any lock inside the tree conflicts, and a refused request leaves nothing visible."""
    d, lock = directory(m, "busy")
    os.mkdir(d + "/deep")
    take(d + "/deep/job")
    with fails("EEXIST"):
        acquire(lock)
    with fails("ENOENT"):
        os.stat(lock)
    fd = open_lock(lock)
    with fails("EAGAIN"):
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.close(fd)
    os.unlink(d + "/deep/job")
    take(lock)
    with fails("EEXIST"):
        acquire(d + "/deep/.holdfast")
    os.unlink(lock)
    os.rmdir(d + "/deep")
    os.rmdir(d)


def test_script_passes_the_tree_waiter_despite_locks_of_its_other_processes(m):
    """The limit of 16 applies to the lock of an exited helper, but not to the script's own."""
    for name, first, n_others in ("helper", "mkdir first.lock", 15), ("own", "set -C; : >first", 20):
        d, lock = directory(m, name)
        with Helper() as script:
            script.ok(f"cd {d} && {first}")
            script.ok(f"for i in $(seq {n_others}); do (set -C; : >other$i; exec sleep 600) & done")
            wait_for(lambda: len(os.listdir(d)) == n_others + 1)
            with subprocess.Popen(["flock", lock, "true"]) as waiter:
                try:
                    wait_for(lambda: show(m.path(".holdfast/status"))["waiters"] == "1")
                    script.ok("mkdir second.lock")
                finally:
                    waiter.kill()
                    script.ok("kill $(jobs -p); wait")


def test_mktemp_in_a_locked_tree_fails_with_ebusy(m):
    """In a locked tree, mktemp's search for a free name stops with EBUSY, while lock attempts always get EEXIST."""
    d, lock = directory(m, "searched")
    take(lock)
    for i in range(600):
        with fails("EEXIST"):
            acquire("%s/job%d" % (d, i))
    for command in ["mktemp", d + "/XXXXXX"], ["mktemp", "-d", d + "/XXXXXX.lock"]:
        done = subprocess.run(command, check=False, capture_output=True, text=True, env={"LC_ALL": "C"})
        assert done.returncode == 1 and "Device or resource busy" in done.stderr, done
    os.unlink(lock)
    os.rmdir(d)


def no_other_use(m, d, lock):
    """Check that the name cannot be used as a small file or directory, for byte ranges, or under another name."""
    fd = open_lock(lock)
    for call in fcntl.lockf, lambda f, how: fcntl.fcntl(f, fcntl.F_GETLK, bytes(32)):
        with fails("EINVAL"):
            call(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    with fails("ENOENT"):
        os.write(fd, b"a text\n")
    with fails("ENOENT"):
        os.utime(fd)
    with fails("EPERM"):
        os.fchmod(fd, 0o600)
    os.close(fd)
    os.close(open_lock(lock, os.O_WRONLY | os.O_CREAT | os.O_TRUNC))
    assert os.listdir(d) == []
    with fails("EPERM"):
        os.mkdir(lock)
    with fails("EPERM"):
        os.mkfifo(lock)
    take(m.path("other"))
    for move in os.link, os.rename:
        with fails("EPERM"):
            move(m.path("other"), lock)
    os.unlink(m.path("other"))
    take(lock)
    for move in os.link, os.rename:
        with fails("EPERM"):
            move(lock, m.path("other"))
    with fails("ENOTDIR"):
        os.rmdir(lock)
    with fails("EBUSY"):
        os.rename(d, m.path("moved"))
    with fails("EPERM"):
        os.chmod(lock, 0o600)
    with fails("EFBIG"):
        say(lock, "x" * 300)
    os.unlink(lock)
    os.rmdir(d)


def test_tree_file_rejects_other_operations(m):
    no_other_use(m, *directory(m, "no-other"))


def test_tree_lock_works_with_the_files_option(_):
    """.holdfast has the same meaning with the option files, because ordinary programs do not use that name."""
    with Mount("files") as m:
        d, lock = m.path("plain"), m.path("plain/.holdfast")
        os.mkdir(d)
        os.chmod(d, 0o755)
        with Helper(session=True) as h:  # It inherits the lease only if the mount can see its process group.
            h.ok("(set -C; echo mine >%s)" % lock)
            assert show(lock)["note"] == "mine" and is_locked(d)
            h.ok("echo renew 900s >%s" % lock)
            assert show(lock)["ttl_ms"] == "900000"
            h.ok("rm %s" % lock)
        fd = open_lock(lock)
        fcntl.flock(fd, fcntl.LOCK_EX)
        assert show(lock)["ttl_ms"] == "0"
        os.close(fd)
        assert os.listdir(d) == []
        no_other_use(m, d, lock)


def test_rename_past_the_path_limits_fails(m):
    for top, levels, longer in ("depth", ["d"] * 14, "e/d"), ("length", ["d" * 200] * 4, "e" * 250):
        os.makedirs(m.path(top, "d", *levels))
        os.mkdir(m.path(top, "e"))
        with fails("ENAMETOOLONG"):
            os.rename(m.path(top, "d"), m.path(top, longer))
        os.rename(m.path(top, "d"), m.path(top, "e"))
        os.removedirs(m.path(top, "e", *levels))


def test_directory_at_the_path_limit_has_no_tree_lock(m):
    """A directory too deep to contain a lock has no tree lock."""
    d = m.path(*["deep"] * 16)
    os.makedirs(d)
    for name in "job", ".holdfast":
        with fails("ENAMETOOLONG"):
            acquire(d + "/" + name)
        with fails("ENAMETOOLONG"):
            open_lock(d + "/" + name)
    os.removedirs(d)


def test_root_has_the_control_directory_instead_of_a_tree_lock(m):
    """In the mount's root, .holdfast is the control directory."""
    with fails("EEXIST"):
        acquire(m.path(".holdfast"))
    with fails("EEXIST"):
        os.mkdir(m.path(".holdfast"))
    assert os.path.isdir(m.path(".holdfast"))


def refused(path, error):
    """Check that every way of locking fails for a user who has read access."""
    with fails(error):
        acquire(path)
    with fails(error):
        os.symlink("text", path)
    with fails(error):
        open_lock(path)


def refused_though_it_is_there(path, error):
    fd = os.open(path, os.O_RDONLY)
    os.read(fd, 4096)
    for how in fcntl.LOCK_SH, fcntl.LOCK_EX:
        with fails(error):  # Fails without waiting.
            fcntl.flock(fd, how)
    os.close(fd)


def whose(m, name, mode, error):
    d, lock = directory(m, name, mode)
    in_child(lambda: refused(lock, error), NOBODY)
    take(lock)
    in_child(lambda: refused_though_it_is_there(lock, error), NOBODY)
    os.unlink(lock)
    os.rmdir(d)


def test_tree_lock_needs_write_permission(m):
    """A user cannot lock a tree without write permission."""
    whose(m, "public", 0o1777, "EPERM")
    whose(m, "closed", 0o755, "EACCES")


def test_group_write_permission_allows_a_tree_lock(m):
    d, lock = directory(m, "team", 0o775)
    os.chown(d, 0, 4321)

    def member(gid, groups):
        os.setgroups(groups)
        os.setgid(gid)
        os.setuid(NOBODY)
        fd = open_lock(lock)
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        os.close(fd)
        take(lock)
        os.unlink(lock)

    in_child(lambda: member(4321, []))
    in_child(lambda: member(NOBODY, [7, 4321]))
    in_child(lambda: refused(lock, "EACCES"), NOBODY)
    os.rmdir(d)

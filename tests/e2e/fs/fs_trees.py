"""The lock of all that is in a directory, as its file .holdfast."""
import fcntl
import os
import subprocess

from mountlib import NOBODY, Helper, Mount, acquire, fails, in_child, say, show, take

# seconds: 5
OPTIONS = ""


def directory(m, name, mode=0o755):
    """Return: its path and that of its lock."""
    os.mkdir(m.path(name))
    os.chmod(m.path(name), mode)
    return m.path(name), m.path(name, ".holdfast")


def open_lock(path, flags=os.O_RDWR | os.O_CREAT):
    return os.open(path, flags, 0o644)


def is_locked(d):
    """Does somebody have the tree?"""
    try:
        take(d + "/probe")
    except FileExistsError:
        return True
    os.unlink(d + "/probe")
    return False


def test_acquired(m):
    """By O_EXCL it is a lease like any other."""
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
        with fails("EPERM"):  # It is not ours.
            os.unlink(lock)
        with fails("EPERM"):
            say(lock, "a text")
        with fails("ENOTEMPTY"):
            os.rmdir(d)
        h.ok("rm %s" % lock)
    assert os.listdir(d) == [] and not is_locked(d)
    os.rmdir(d)


def test_by_symlink(m):
    d, lock = directory(m, "linked")
    os.symlink("who@where", lock)
    assert os.readlink(lock) == "who@where" and is_locked(d)
    with fails("EEXIST"):
        os.symlink("another", lock)
    os.unlink(lock)
    assert not is_locked(d)
    os.rmdir(d)


def test_flock(m):
    """While it is locked it is a file, and nothing is left of it."""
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


def test_locked_what_was_made(m):
    """The lease of who made it gives way to his lock, as for any file; but no file stays."""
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
    fd = open_lock(lock, os.O_RDONLY)  # The way of `F=...; flock $F`.
    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.close(fd)
    assert os.listdir(d) == []
    os.rmdir(d)


def test_conflicts(m):
    """Whoever has something in there is in the way, and nothing is shown of who was refused."""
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


def test_searches(m):
    """Who looks for any name that is free hears that there is none, and soon; who tries locks hears of each."""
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
    """It is no file, no directory, and has no parts and no other name."""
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


def test_no_other_use(m):
    no_other_use(m, *directory(m, "no-other"))


def test_option_files(_):
    """Programs that know only files don't know this name: it means the same there."""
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


def test_too_deep(m):
    """Where no lock can be, there is nothing to lock as a whole."""
    d = m.path(*["deep"] * 16)
    os.makedirs(d)
    for name in "job", ".holdfast":
        with fails("ENAMETOOLONG"):
            acquire(d + "/" + name)
        with fails("ENAMETOOLONG"):
            open_lock(d + "/" + name)
    os.removedirs(d)


def test_top(m):
    """There it is the directory that tells about the mount."""
    with fails("EEXIST"):
        acquire(m.path(".holdfast"))
    with fails("EEXIST"):
        os.mkdir(m.path(".holdfast"))
    assert os.path.isdir(m.path(".holdfast"))


def refused(path, error):
    """To one who may read it, by whatever way."""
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
        with fails(error):  # And does not wait.
            fcntl.flock(fd, how)
    os.close(fd)


def whose(m, name, mode, error):
    d, lock = directory(m, name, mode)
    in_child(lambda: refused(lock, error), NOBODY)
    take(lock)
    in_child(lambda: refused_though_it_is_there(lock, error), NOBODY)
    os.unlink(lock)
    os.rmdir(d)


def test_whose(m):
    """Nobody keeps others out of what is not his to write."""
    whose(m, "public", 0o1777, "EPERM")
    whose(m, "closed", 0o755, "EACCES")


def test_whose_by_group(m):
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

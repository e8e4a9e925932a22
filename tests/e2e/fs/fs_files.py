"""Small files: write, touch, link and chmod."""
import fcntl
import os
import subprocess
import threading

from mountlib import acquire, fails, say, show

# seconds: 11
OPTIONS = ""


def read(path):
    with open(path, "rb") as f:
        return f.read()


def write(path, text, flags=os.O_WRONLY | os.O_CREAT | os.O_TRUNC):
    fd = os.open(path, flags, 0o666)
    os.write(fd, text)
    os.close(fd)


def shell(command):
    return subprocess.run(["sh", "-c", command], check=False, capture_output=True, text=True)


def test_written_contents_can_be_read_back(m):
    p = m.path("written")
    write(p, b"one\n")
    write(p, b"two\n", os.O_WRONLY | os.O_APPEND)
    assert read(p) == b"one\ntwo\n" and os.stat(p).st_size == 8
    write(p, b"three\n")
    assert read(p) == b"three\n"
    fd = os.open(p, os.O_RDWR)
    os.pwrite(fd, b"T", 0)
    os.pwrite(fd, b"!", 8)
    assert os.pread(fd, 100, 0) == b"Three\n\0\0!"
    os.ftruncate(fd, 5)
    assert os.pread(fd, 100, 0) == b"Three"
    with fails("EFBIG"):
        while True:  # A write may be partial.
            os.write(fd, b"x" * 20000)
    with fails("EFBIG"):
        os.pwrite(fd, b"x", 16384)
    os.pwrite(fd, b"x", 16383)
    assert os.fstat(fd).st_size == 16384
    os.close(fd)
    with fails("EEXIST"):
        acquire(p)
    with fails("EEXIST"):
        os.mkdir(p)
    assert "written" in os.listdir(m.dir)
    os.unlink(p)
    with fails("ENOENT"):
        os.stat(p)


def test_close_creates_a_file_but_locking_does_not(m):
    """A close without a lock request creates the file.  Locking does not."""
    p = m.path("opened")
    assert shell(": > '%s'" % p).returncode == 0
    assert os.path.exists(p)
    os.unlink(p)
    for command in (
        "exec 9> '%s'; flock 9",
        "exec 9> '%s'; /bin/true; flock 9",
        "flock -n '%s' true",
        "exec 9>> '%s'; flock 9; flock -u 9",
    ):
        assert shell(command % p).returncode == 0
        assert not os.path.exists(p), command
    os.close(os.open(p, os.O_CREAT | os.O_RDWR))
    assert os.path.exists(p)
    os.unlink(p)
    # Another process holds the lock first, so the kernel drops the name of the open file.
    fd = os.open(p, os.O_CREAT | os.O_WRONLY | os.O_TRUNC)
    assert shell("flock '%s' true" % p).returncode == 0 and not os.path.exists(p)
    assert os.readlink(f"/proc/self/fd/{fd}").endswith(" (deleted)")
    os.close(os.dup(fd))
    assert not os.path.exists(p)
    fcntl.flock(fd, fcntl.LOCK_EX)
    os.close(fd)
    assert not os.path.exists(p)


def test_attributes_can_be_set(m):
    p = m.path("attributes")
    assert shell("umask 027; touch '%s'" % p).returncode == 0
    assert os.stat(p).st_mode & 0o7777 == 0o640
    os.chmod(p, 0o666)
    os.chown(p, 7, 8)
    os.utime(p, ns=(1, 1700000000123456789))
    st = os.stat(p)
    assert (st.st_mode & 0o777, st.st_uid, st.st_gid, st.st_mtime_ns) == (0o666, 7, 8, 1700000000123456789)
    write(p, b"x", os.O_WRONLY)
    assert os.stat(p).st_mtime_ns != 1700000000123456789
    os.unlink(p)


def test_install_creates_an_unlocked_file(m):
    """install(1) creates a small file, not a lease."""
    p = m.path("prepared")
    assert shell("install -m 666 /dev/null '%s'" % p).returncode == 0
    assert os.stat(p).st_mode & 0o777 == 0o666
    assert read(p) == b""  # A held file would return its lock report.
    with fails("EEXIST"):
        acquire(p)
    os.unlink(p)


def test_lease_stays_a_lease_after_chmod(m):
    """A lease remains a lease after chmod(1), and still expires."""
    p = m.path("mode")
    maker = subprocess.Popen(["sh", "-c", "set -C; echo text > '%s'; chmod 666 '%s'; echo; exec sleep 100" % (p, p)],
                             stdout=subprocess.PIPE, start_new_session=True)
    maker.stdout.readline()
    assert b"note=text\n" in read(p)
    assert os.stat(p).st_mode & 0o777 == 0o666
    with open(p, "rb") as f, fails("EAGAIN"):
        fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
    with fails("EPERM"):
        os.unlink(p)
    maker.kill()
    maker.communicate()
    say(p, "release " + show(p)["token"])
    assert not os.path.exists(p)


def test_next_holder_reads_text_written_under_flock(m):
    """Text written under flock is kept for the next holder, and is readable while the lock is held."""
    p = m.path("stamp")
    assert shell("exec 9>>'%s'; flock 9; echo today >&9; grep -x today '%s'" % (p, p)).returncode == 0
    assert read(p) == b"today\n"
    with open(p, "ab") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        assert read(p) == b"today\n"
    os.unlink(p)


def test_inode_number_is_stable_while_open(m):
    """Java detects a process's second lock on a file by the inode number, which it reads before the first lock."""
    p = m.path("number")
    with open(p, "w+b", buffering=0) as f:
        number = os.fstat(f.fileno()).st_ino
        fcntl.lockf(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
        f.write(b"4711\n")
        assert os.fstat(f.fileno()).st_ino == os.stat(p).st_ino == number
        fcntl.lockf(f, fcntl.LOCK_UN)
        assert os.fstat(f.fileno()).st_ino == os.stat(p).st_ino == number
        os.link(p, p + "2")
        assert os.stat(p).st_ino == os.stat(p + "2").st_ino
        os.unlink(p + "2")
    os.unlink(p)


def test_hard_links_share_inode_and_link_count(m):
    own, lock = m.path("own"), m.path("lock")
    write(own, b"host 1\n")
    os.link(own, lock)
    assert os.stat(own).st_nlink == os.stat(lock).st_nlink == 2
    assert os.stat(own).st_ino == os.stat(lock).st_ino
    with fails("EEXIST"):
        os.link(own, lock)
    os.unlink(lock)
    assert os.stat(own).st_nlink == 1
    os.unlink(own)


def test_rename_publishes_new_contents(m):
    """rename(2) replaces a file's contents."""
    p, q = m.path("new"), m.path("state")
    write(q, b"old")
    write(p, b"new")
    os.rename(p, q)
    assert read(q) == b"new" and not os.path.exists(p)
    write(p, b"other")
    assert shell("mv -n '%s' '%s'" % (p, q)).returncode in (0, 1) and read(q) == b"new"
    os.unlink(p)
    os.unlink(q)


def test_close_during_a_rename_releases_the_lock(m):
    """A lock that is released during a rename of its file does not leak."""
    p, q = m.path("closed"), m.path("renamed")
    for _ in range(200):
        write(p, b"text")
        fd = os.open(p, os.O_RDWR)
        fcntl.flock(fd, fcntl.LOCK_EX)
        thread = threading.Thread(target=os.rename, args=(p, q))
        thread.start()
        os.close(fd)
        thread.join()
        assert shell("flock -w 60 '%s' true" % q).returncode == 0
        os.unlink(q)


def test_range_locks_follow_a_rename(m):
    """fcntl locks held together with a flock follow the renamed file and are released on close."""
    p, q = m.path("ranges"), m.path("moved")
    write(p, b"text")
    fd = os.open(p, os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.lockf(fd, fcntl.LOCK_EX, 10)
    fcntl.flock(fd, fcntl.LOCK_UN)
    os.rename(p, q)
    assert shell("flock -n '%s' true" % q).returncode == 1
    os.close(fd)
    assert shell("flock -w 60 '%s' true" % q).returncode == 0
    os.unlink(q)


def test_renewal_of_a_missing_lock_creates_no_file(m):
    """A command written to a released lock must not create a file, which would look like a held lock."""
    p = m.path("gone")
    for command in ("renew", "keep", "release"):
        assert shell("echo %s > '%s'" % (command, p)).returncode != 0
        assert not os.path.exists(p)


def test_statvfs_counts_file_contents(m):
    before = os.statvfs(m.dir)
    p = m.path("large")
    write(p, b"x" * 16384)
    after = os.statvfs(m.dir)
    assert after.f_blocks == before.f_blocks > 0 and after.f_bfree == before.f_bfree - 4
    os.unlink(p)
    assert os.statvfs(m.dir).f_bfree == before.f_bfree


def test_lock_of_a_name_follows_a_file_that_passes_through(m):
    """The descriptor was opened before the name had a file, so only the rename tells where its lock went."""
    name, passing, final = (m.path("passing-" + x) for x in ("name", "file", "final"))
    fd = os.open(name, os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    with open(passing, "w", encoding="ascii") as f:
        f.write("text")
    os.rename(passing, name)
    os.rename(name, final)
    os.close(fd)
    with open(final, encoding="ascii") as f:
        fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.unlink(final)


def test_fcntl_lock_under_a_released_flock_follows_a_rename(m):
    """The cluster knows only the flock, whose hold remains for the fcntl lock after LOCK_UN."""
    name, passing, final = (m.path("covered-" + x) for x in ("name", "file", "final"))
    fd = os.open(name, os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.lockf(fd, fcntl.LOCK_EX, 10)
    fcntl.flock(fd, fcntl.LOCK_UN)
    write(passing, b"text")
    os.rename(passing, name)
    os.rename(name, final)
    assert shell("flock -n '%s' true" % final).returncode == 1
    os.close(fd)
    assert shell("flock -n '%s' true" % final).returncode == 0
    os.unlink(final)

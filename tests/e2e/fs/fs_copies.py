"""Copy tools reproduce a small file exactly, or fail."""
import fcntl
import os
import random
import subprocess
import tempfile
from pathlib import Path

from daemon_crash import kill
from mountlib import Mount, acquire, fails, in_child, say, show, take
from races import attempt, check_all

OPTIONS = ""
MTIME_NS = 1_500_000_000 * 10**9
# Each tool's command, and whether it preserves the mtime.
TOOLS = [('cp -p file "$0"', True), ('install -m 644 file "$0"', False), ('mv file "$0"', True),
         ('tar c file | tar xp -C "$0"', True)]
SHORT_TEXTS = [b"", b"\n", b"gpu0\ngpu1\n", b"no newline", b"a\r\nb\r\n", b"\xef\xbb\xbfa\n\n\n", b" \t", b"re",
               b"a\0b\n", b"x" * 256 + b"\n"]
LONG_TEXTS = [b"key=value\n" * 100, b" " * 1000, b" " * 5000, b"\n" * 5000 + b" "]


def test_copy_is_exact_or_fails(m):
    def check(command, keeps_mtime, text):
        with tempfile.TemporaryDirectory() as disk, tempfile.TemporaryDirectory(dir=m.dir) as directory:
            source, copy = Path(disk, "file"), Path(directory, "file")
            source.write_bytes(text)
            source.chmod(0o644)
            os.utime(source, ns=(MTIME_NS, MTIME_NS))
            result = subprocess.run(["sh", "-c", command, directory], cwd=disk, capture_output=True)
            if result.returncode != 0:
                assert text in LONG_TEXTS, result.stderr
                return
            assert copy.read_bytes() == text, copy.read_bytes()
            assert (copy.stat().st_mtime_ns == MTIME_NS) == keeps_mtime

    check_all(check, [(*tool, text) for tool in TOOLS for text in SHORT_TEXTS + LONG_TEXTS])


def test_lease_becomes_the_file_that_a_disk_would_have(m):
    def build(path, seed):
        rng = random.Random(seed)
        fd = acquire(path)
        for _ in range(rng.randrange(1, 7)):
            data = bytes(rng.choices(b"ab \r\n", k=rng.randrange(1, 9)))
            step = rng.choice(["write", "write", "pwrite", "truncate", "reopen"])
            if step == "write":
                os.write(fd, data)
            elif step == "pwrite":
                os.pwrite(fd, data, rng.randrange(20))
            elif step == "truncate":
                os.ftruncate(fd, rng.randrange(20))
            else:
                os.close(fd)
                fd = os.open(path, os.O_WRONLY | rng.choice([0, os.O_TRUNC, os.O_APPEND]))
        os.close(fd)
        os.chmod(path, 0o640)
        return Path(path).read_bytes()

    def check(seed):
        results = [build(os.path.join(root, f"built{seed}"), seed) for root in (m.dir, disk)]
        assert results[0] == results[1], results

    with tempfile.TemporaryDirectory() as disk:
        check_all(check, [(seed,) for seed in range(100)])


def test_written_bytes_survive_a_rename_and_a_daemon_crash(m):
    with open(m.path("crash.tmp"), "xb", buffering=0) as f:
        f.write(b"one\r\n")
        os.rename(m.path("crash.tmp"), m.path("crash"))
        kill(m)
        f.write(b"two\n")
        os.fchmod(f.fileno(), 0o644)
    assert Path(m.path("crash")).read_bytes() == b"one\r\ntwo\n"


def test_other_user_cannot_change_the_written_bytes(m):
    def overwrite():
        with open(path, "wb", buffering=0) as other:
            attempt(other.write, b" ")

    umask = os.umask(0)
    os.close(acquire(path := m.path("guarded"), 0o666))
    os.umask(umask)
    say(path, "text")
    in_child(overwrite, uid=65534)
    os.chmod(path, 0o644)
    assert Path(path).read_bytes() == b"text\n"


def test_lease_with_too_many_written_bytes_stays_a_lease(m):
    with open(path := m.path("long"), "xb", buffering=0) as f:
        f.writelines([b"x" * 255 + b"\n"] * 65)  # More than a small file can hold.
        with fails("EFBIG"):
            os.fchmod(f.fileno(), 0o644)
    assert show(path)["note"] == "x" * 255


def test_listxattr_names_exactly_the_attributes_that_exist(_):
    for options in "", "files":
        with Mount(options) as m:
            take(m.path("lease"))
            os.mkdir(m.path("directory.lock"))
            os.symlink("text", m.path("symlink"))
            for name in "small", "locked", "unlocked", "removed":
                Path(m.path(name)).write_text("text")
            with open(m.path("locked")) as locked, open(m.path("unlocked")) as unlocked, \
                    open(m.path("removed")) as removed, open(m.path("free"), "a") as free:
                for file, operation in (locked, fcntl.LOCK_SH), (unlocked, fcntl.LOCK_EX), (unlocked, fcntl.LOCK_UN):
                    fcntl.flock(file, operation)
                os.unlink(m.path("removed"))
                held = [m.path("lease"), m.path("directory.lock"), m.path("locked"), locked.fileno()]
                not_held = [m.path("symlink"), m.path("small"), unlocked.fileno(), removed.fileno(), free.fileno()]
                for target in held + not_held:
                    follows = {"follow_symlinks": isinstance(target, int)}
                    results = {attempt(lambda: os.getxattr(target, name, **follows))
                               for name in os.listxattr(target, **follows)}
                    assert results == ({"ok"} if target in held else set()), (options, target, results)

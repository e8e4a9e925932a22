"""Reading, renewing, keeping, releasing, notes, attributes."""
import mmap
import os
import re
import subprocess
import time

from mountlib import (BUILD, RENEWED_TTL_S, Mount, acquire, check_kept, check_renews, fails, in_child, say, show, take,
                      wait_renewed, wait_until)

# seconds: 10
OPTIONS = ""


def remaining(p):
    return int(show(p)["remaining_ms"])


def test_read(m):
    p = m.path("read")
    fd = acquire(p)
    os.write(fd, b"two\nlines \\ \n")
    text = show(p)
    assert list(text) == ["owner", "pid", "host", "mode", "token", "since", "expires", "remaining_ms", "ttl_ms",
                          "waiters", "note"], list(text)
    assert text["pid"] == str(os.getpid()) and text["host"] == os.uname().nodename
    assert text["mode"] == "exclusive" and text["waiters"] == "0" and text["ttl_ms"] == "600000"
    assert text["note"] == r"two\x0alines \x5c "
    for key in ("since", "expires"):
        assert re.fullmatch(r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z", text[key]), text[key]
    assert 500000 < int(text["remaining_ms"]) <= 600000
    # One moment, however small the reader's buffer; afresh from offset 0.
    whole = b""
    while chunk := os.pread(fd, 7, len(whole)):
        whole += chunk
    assert whole.startswith(b"owner=") and whole.endswith(b"\\x5c \n")
    os.write(fd, b"other")
    assert os.pread(fd, 4096, 0).endswith(b"note=other\n")
    assert os.pread(fd, 10, 100000) == b""
    os.close(fd)
    os.unlink(p)


def test_renew(m):
    p = m.path("renew")
    fd = acquire(p)
    os.write(fd, b"renew 2m\n")
    assert remaining(p) <= 120000 and show(p)["ttl_ms"] == "120000"
    say(p, "renew 900s")
    assert 800000 < remaining(p) <= 900000
    before = show(p)["expires"]
    time.sleep(0.05)
    say(p, "renew")
    assert show(p)["expires"] > before and show(p)["ttl_ms"] == "900000"
    for wrong in ("renew 90x", "renew 0s", "keep 5s", "release now"):
        with fails("EINVAL"):
            say(p, wrong)
    assert show(p)["note"] == ""
    os.close(fd)
    os.unlink(p)


def test_across_pages(m):
    """One write is one command, wherever the program's buffer lies."""
    p = m.path("pages")
    fd = acquire(p)
    os.write(fd, b"renew\n")  # A long write would otherwise turn the lease into a file.
    with mmap.mmap(-1, 4 * mmap.PAGESIZE) as area:
        view = memoryview(area)
        for before in (1, 3, 100):
            at = mmap.PAGESIZE - before
            view[at:at + 200] = b"n" * 200
            assert os.write(fd, view[at:at + 200]) == 200
            assert show(p)["note"] == "n" * 200
            with fails("EFBIG"):
                os.write(fd, view[at:at + 2 * mmap.PAGESIZE])
            assert show(p)["note"] == "n" * 200
            view[at:at + 9] = b"renew 7m\n"
            os.write(fd, view[at:at + 9])
            assert show(p)["ttl_ms"] == "420000"
            os.write(fd, b"renew 9m")
        view.release()
    os.close(fd)
    os.unlink(p)


def test_touch(m):
    p = m.path("touch")
    take(p)
    say(p, "renew 3m")
    before, number = os.stat(p).st_mtime_ns, os.stat(p).st_ino
    check_renews(p, 180, lambda: subprocess.run(["touch", p], check=True))
    assert os.stat(p).st_mtime_ns > before and os.stat(p).st_ino == number
    os.utime(p, ns=(1, 1700000000123456789))  # Any time: it is a renewal.
    assert os.stat(p).st_mtime_ns == 1700000000123456789 and os.stat(p).st_ctime > before / 1e9
    say(p, "renew 3m")
    assert os.stat(p).st_mtime_ns > before  # By a renewal that names none it is that one's.
    os.unlink(p)
    with fails("ENOENT"):
        os.utime(p)
    subprocess.run(["touch", p], check=True)  # A file, which nobody holds.
    assert b"" == open(p, "rb").read()
    os.unlink(p)


def test_token(m):
    p = m.path("token")
    old = os.umask(0)
    os.close(acquire(p, 0o666))
    os.umask(old)
    token = show(p)["token"]

    def stranger():  # Another uid: neither process nor descriptor of the owner.
        fd = os.open(p, os.O_WRONLY)
        with fails("EPERM"):
            os.write(fd, b"renew")
        with fails("EPERM"):
            os.write(fd, b"a note")
        with fails("EPERM"):
            os.write(fd, b"release")
        with fails("EPERM"):
            os.write(fd, b"renew %d" % (int(token) + 1000))
        with fails("EPERM"):
            os.write(fd, b"release %d" % (int(token) + 1000))
        os.write(fd, b"renew %s 500s" % token.encode())
        os.close(fd)

    in_child(stranger, 65534)
    assert show(p)["ttl_ms"] == "500000"

    def release():
        fd = os.open(p, os.O_WRONLY)
        os.write(fd, b"release %s\n" % token.encode())
        with fails("ENOENT"):
            os.write(fd, b"release %s\n" % token.encode())
        os.close(fd)

    in_child(release, 65534)
    with fails("ENOENT"):
        os.stat(p)


def test_token_of_another_path(m):
    a, b = m.path("token-a"), m.path("token-b")
    fd = acquire(a)
    take(b)
    token = show(a)["token"]
    with fails("EPERM"):
        say(b, "release " + token)
    assert show(a)["token"] == token and show(b)
    os.write(fd, b"renew")  # And the daemon does not think that it is gone.
    os.close(fd)
    os.unlink(a)
    os.unlink(b)


def test_release(m):
    p = m.path("release")
    fd = acquire(p)
    os.write(fd, b"release\n")
    with fails("ENOENT"):
        os.stat(p)
    for text in (b"renew", b"release", b"note"):
        with fails("ESTALE"):
            os.write(fd, text)
    with fails("ESTALE"):
        os.pread(fd, 10, 0)
    with fails("ESTALE"):
        os.fsync(fd)
    take(p)
    with fails("ESTALE"):  # For ever, whoever holds it now.
        os.write(fd, b"release")
    assert show(p)
    say(p, "release")
    os.close(fd)
    with fails("ENOENT"):
        os.unlink(p)


def test_in_pieces(m):
    """The same for a write whose parts lie here and there, as Node's streams and Java's channels write."""
    p = m.path("pieces")
    fd = acquire(p)
    os.write(fd, b"my note")
    for ttl, parts in ((7, [b"re", b"new", b" 7", b"m\n"]), (12, [bytes([c]) for c in b"renew" + b" " * 100 + b"12m"])):
        os.writev(fd, parts)
        assert show(p)["ttl_ms"] == str(ttl * 60000) and show(p)["note"] == "my note", show(p)
    os.close(fd)
    os.unlink(p)


class LargePageMount(Mount):
    def argv(self):
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        return ["env", f"LD_PRELOAD={BUILD}/tests/e2e/large_pages.so", f"ASAN_OPTIONS={asan}", *super().argv()]


def test_in_pieces_with_large_pages(_):
    """The number of segments in one command does not depend on the page size."""
    with LargePageMount() as m:
        test_in_pieces(m)


def test_note(m):
    p = m.path("note")
    fd = acquire(p)
    os.write(fd, b"renew\n")  # A long write would otherwise turn the lease into a file.
    os.write(fd, b"x" * 256 + b"\n")
    assert show(p)["note"] == "x" * 256
    for n in (257, 5000, 100000):
        with fails("EFBIG"):
            os.write(fd, b"y" * n)
    assert show(p)["note"] == "x" * 256
    os.write(fd, b"\n")
    assert show(p)["note"] == ""
    os.fsync(fd)
    os.close(fd)
    with open(p, "a", encoding="utf-8") as f:
        f.write("appended\n")
    assert show(p)["note"] == "appended"
    os.unlink(p)


def test_keep(m):
    """Renewed while the process lives, released when it dies."""
    p = m.path("keep")
    holder = subprocess.Popen(["bash", "-c", '( set -C; : > "$0" ) && '
                               '/bin/echo keep > "$0" && echo up && read x', p], stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE)
    assert holder.stdout.readline() == b"up\n"
    check_kept(p, past_ttl=True)
    holder.kill()
    wait_until(lambda: not os.path.exists(p))
    holder.wait()
    holder.stdin.close()
    holder.stdout.close()


def test_keep_then_release(m):
    p = m.path("keep-release")
    fd = acquire(p)
    os.write(fd, b"renew %dms" % (RENEWED_TTL_S * 1000))
    os.write(fd, b"keep")
    wait_renewed(p, show(p)["token"])
    os.unlink(p)
    time.sleep(RENEWED_TTL_S / 2)  # The next renewal is due after a third of the TTL.
    with fails("ENOENT"):
        os.stat(p)
    os.close(fd)


def test_xattrs(m):
    p = m.path("xattr")
    take(p)
    text = show(p)
    assert set(os.listxattr(p)) == {
        "user.holdfast." + n for n in ("token", "owner", "ttl_ms", "remaining_ms", "mode", "report")}
    assert os.getxattr(p, "user.holdfast.token").decode() == text["token"]
    assert os.getxattr(p, "user.holdfast.owner").decode() == text["owner"]
    assert os.getxattr(p, "user.holdfast.mode") == b"exclusive"
    assert os.getxattr(p, "user.holdfast.ttl_ms") == b"600000"
    assert 500000 < int(os.getxattr(p, "user.holdfast.remaining_ms")) <= 600000
    os.setxattr(p, "user.holdfast.ttl_ms", b"700000")
    assert show(p)["ttl_ms"] == "700000" and remaining(p) > 600000
    for value in (b"", b"x", b"70s", b"0", b"99999999999"):
        with fails("EINVAL"):
            os.setxattr(p, "user.holdfast.ttl_ms", value)
    with fails("EEXIST"):
        os.setxattr(p, "user.holdfast.ttl_ms", b"80000", os.XATTR_CREATE)
    with fails("EPERM"):
        os.setxattr(p, "user.holdfast.token", b"1")
    with fails("ENOTSUP"):
        os.setxattr(p, "user.other", b"1")
    with fails("EPERM"):
        os.removexattr(p, "user.holdfast.token")
    with fails("ENODATA"):
        os.getxattr(p, "user.other")
    with fails("ENODATA", "ENOTSUP"):
        os.getxattr(p, "security.selinux")
    with fails("ENODATA"):
        os.getxattr(m.dir, "user.holdfast.token")
    os.unlink(p)


def test_root_xattrs(m):
    assert os.getxattr(m.dir, "user.holdfast.cluster").decode() == "unix:" + m.data + "/client.sock"
    assert os.getxattr(m.dir, "user.holdfast.mount")
    assert set(os.listxattr(m.dir)) == {"user.holdfast.cluster", "user.holdfast.mount"}
    os.makedirs(m.path("a", "b"))
    for names in ((), ("a",), ("a", "b")):
        assert os.getxattr(m.path(*names), "user.holdfast.path").decode() == "/".join(names)
        assert os.getxattr(m.path(*names), "user.holdfast.cluster")
    assert not os.listxattr(m.path("a"))
    os.removedirs(m.path("a", "b"))


def test_attributes(m):
    p = m.path("attributes")
    fd = acquire(p)
    with fails("EPERM"):
        os.chown(p, 1, 1)
    os.chown(p, 0, 0)  # It is so already.
    os.truncate(p, 0)
    os.ftruncate(fd, 10)
    os.close(fd)
    os.unlink(p)


def test_statfs(m):
    before = os.statvfs(m.dir)
    p = m.path("df")
    take(p)
    after = os.statvfs(m.dir)
    assert after.f_files == before.f_files > 1000000
    assert after.f_ffree == before.f_ffree - 1
    os.unlink(p)
    assert subprocess.run(["df", "-i", m.dir], check=False, stdout=subprocess.DEVNULL).returncode == 0

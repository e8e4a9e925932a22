"""Commands and notes are lines, and a read returns one whole report or an error."""
import fcntl
import os
import subprocess

from blocking_calls import Call
from cluster import wait_for
from daemon_crash import kill
from file_readers import by_read, by_sendfile
from gate import QUERY
from mountlib import acquire, fails, say, show
from races import attempt, check_all, racing

# seconds: 5
OPTIONS = ""
BOM = b"\xef\xbb\xbf"
# The writes, and the TTL in seconds and the note afterwards.
WRITES = [
    ([b"renew ", b"900", b"s\n"], 900, "old"),
    ([b"renew ", b"900s"], 900, "old"),
    ([b"renew", b" ", b"15m", b"1", b"s", b"\r", b"\n"], 901, "old"),
    ([b"RENEW", b" 900s"], 900, "old"),
    ([b"Renew certificates\n"], 600, "Renew certificates"),
    ([b"next: ", b"Renew\n"], 600, "next: Renew"),
    ([b"RELEASE\n"], 600, "RELEASE"),
    ([b"Keep\n"], 600, "Keep"),
    ([b"ren", b"ew 900s\n"], 900, "old"),
    ([b"renew 900s "], 900, "old"),
    ([b"renew 900s", b"renew", b"renew", b"\n"], 900, "old"),
    ([b"renew 900s ", b"renew "], 900, "old"),
    ([b"renew 900s", b"4711"], 900, "4711"),
    ([b"4711", b"renew 900s"], 900, "4711"),
    ([b"backup\r\nrenew 900s\r\n\r\n"], 900, "backup"),
    ([b"renew\n" * 5000], 600, "old"),
    ([BOM + b"renew 900s"], 900, "old"),
    ([BOM, b"renew 900s\r\n", BOM + b"note"], 900, "note"),
    ([b"web102", b":", b"8080", b"\n"], 600, "web102:8080"),
    ([b"first", b"second"], 600, "second"),
    ([b"first\n", b"second\n"], 600, "second"),
    ([b"one\r\nrelease notes\ntw", b"o\n"], 600, r"one\x0arelease notes\x0atwo"),
    ([b"re", b"port\n"], 600, "report"),
    ([b"\n"], 600, ""),
    ([b"building ", b"release", b"\n"], 600, "building release"),
    ([b"building", b" release\n"], 600, "building release"),
    ([b"next: ", b"renew 900s\n"], 600, "next: renew 900s"),
    ([b"renew 900s ", b"my note"], 900, "my note"),
    ([b"renew 900s ", b"10.0.0.1\n"], 900, "10.0.0.1"),
]
INVALID = [
    ([b"note\nrenew 90x\n"], "EINVAL"),
    ([b"renew 900s\nrenew soon\n"], "EINVAL"),
    ([b"renew ", b"90", b"x"], "EINVAL"),
    ([b"renew ", b"90x\n"], "EINVAL"),
    ([b"release ", b"notes\n"], "EINVAL"),
    ([b"renew ", b"90", b"\n"], "EPERM"),
    (["renew 900s".encode("utf-16")], "EINVAL"),
    ([b"renew 900s\n" + b"n" * 257], "EFBIG"),
]


def state(path):
    report = show(path)
    return int(report["ttl_ms"]) // 1000, report["note"]


def check_writes(m, writes, last_result, expected):
    fd = acquire(path := m.path("job"))
    try:
        say(path, "old")
        results = [attempt(os.write, fd, data) for data in writes]
        assert (results, state(path)) == (["ok"] * (len(writes) - 1) + [last_result], expected), (results, state(path))
    finally:
        os.close(fd)
        os.unlink(path)


def test_writes_are_divided_and_joined_into_lines(m):
    check_all(lambda writes, *expected: check_writes(m, writes, "ok", expected), WRITES)


def test_invalid_write_has_no_effect(m):
    check_all(lambda writes, error: check_writes(m, writes, error, (600, "old")), INVALID)


def test_fsync_and_close_end_a_line(m):
    os.close(acquire(path := m.path("ended")))
    fd = os.open(path, os.O_WRONLY)
    os.write(fd, b"renew 900s ")
    subprocess.run(["true"], check=True)
    assert state(path) == (600, ""), "the close of a child has ended the line"
    os.fsync(fd)
    for piece in b"web102:", b"8080":
        os.write(fd, piece)
    os.close(fd)
    assert state(path) == (900, "web102:8080")
    with fails("EPERM"), open(path, "wb", buffering=0) as f:
        f.write(b"renew 1 ")


def test_exit_and_shell_redirections_complete_a_command(m):
    os.close(acquire(path := m.path("shell")))
    subprocess.run(["sh", "-c", 'exec 9>"$0"; printf "renew " >&9; printf 900 >&9; echo s >&9', path], check=True)
    assert state(path) == (900, "")
    subprocess.run(["sh", "-c", 'exec >"$0"; printf "renew 800s "', path], check=True)
    assert state(path) == (800, "")


def test_open_line_survives_a_daemon_crash(m):
    with open(path := m.path("crash"), "xb", buffering=0) as f:
        f.write(b"renew ")
        kill(m)
        f.write(b"900s")
    assert state(path) == (900, "")


def test_small_file_keeps_lines_that_look_like_commands(m):
    pieces = [BOM, b"re", b"st\r\nrenew\nrelease\n"]
    with open(m.path("small"), "w+b", buffering=0) as f:
        f.writelines(pieces)
        assert os.pread(f.fileno(), 100, 0) == b"".join(pieces)


def test_word_in_a_line_of_a_locked_file_does_not_release_the_lock(m):
    for start in b"building ", b"x" * 2000 + b" ":
        with open(path := m.path("locked"), "wb", buffering=0) as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            f.writelines([start, b"release", b"\n"])
            with open(path, "rb") as other, fails("EAGAIN"):
                fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)
            fcntl.flock(f, fcntl.LOCK_UN)
        with open(path, "rb") as f:
            assert f.read() == start + b"release\n"


def test_divided_command_of_another_host_waits_for_its_token(_):
    with racing() as race:
        a, b = race.hosts()
        a.create("job")
        with open(b.path("job"), "wb", buffering=0) as f:
            f.writelines([b"renew ", b"900s", b" ", b"%d" % b.token("job")])
            assert state(b.path("job")) == (900, "")


def test_read_after_a_command_returns_the_whole_report(m):
    with open(m.path("reread"), "x+b", buffering=0) as f:
        for note in b"first", b"second":
            f.write(note + b"\n")
            report = by_read(f.fileno())
            assert report.startswith(b"owner=") and report.endswith(b"note=%s\n" % note), report


def test_fstat_never_shows_the_length_of_an_older_report(m):
    os.close(acquire(path := m.path("sized")))
    say(path, "a long note")
    for name in path, m.path(".holdfast/locks/sized"):
        with open(name):
            say(path, "short")
            with open(name) as f:
                say(path, "a long note")
                assert os.fstat(f.fileno()).st_size == 0


def test_reader_of_a_file_that_is_locked_after_fstat_gets_its_contents(m):
    with open(m.path("text"), "wb", buffering=0) as holder:
        holder.write(b"text")
        with open(m.path("text"), "rb", buffering=0) as reader:
            size = os.fstat(reader.fileno()).st_size
            fcntl.flock(holder, fcntl.LOCK_EX)
            assert reader.read(size) == b"text"


def test_release_at_any_step_of_a_read_gives_a_report_or_an_error(_):
    def fetch(path, method):
        with open(path) as f:
            return method(f.fileno())

    def check(prefix, method):
        for n_delivered in range(8):
            a, b = race.hosts()
            b.create("job")
            race.gate.hold(QUERY)
            call = Call(fetch, race.mounts[0].path(prefix, a.lock_name("job")), method)
            for step in range(n_delivered + 1):
                wait_for(lambda: race.gate.held_requests() or not call.is_alive())
                if step < n_delivered:
                    race.gate.deliver(QUERY)
            b.unlink("job")
            race.gate.release()
            assert attempt(call.returned) != "ok" or b"owner=" in call.result, f"{call.result} at {n_delivered}"

    with racing() as race:
        check_all(check, [(prefix, method) for prefix in ("", ".holdfast/locks") for method in (by_read, by_sendfile)])

"""A late, misspelled or delegated write to a lease has the intended effect, or fails and is explained."""
import itertools
import os
import signal
import subprocess
import time
from pathlib import Path

from cluster import wait_for
from gate import QUERY
from mountlib import Helper, Mount, acquire, is_blocked, program, show
from races import attempt, check_all, racing
from stopping_jobs import crash

# seconds: 6
OPTIONS = None
RENEWALS = [verb + b" 900s" + end for verb in (b"renew", b"RENEW", b"Renew")
            for end in (b"", b"\n", b"\r\n", b"\0", b"\n\0")]


def lease(path, first=b"renew\n"):
    fd = acquire(path)
    os.write(fd, first)
    os.close(fd)
    return Path(path)


def lose(race, host):
    race.break_lock(host, "job")
    wait_for(lambda: attempt(Path(host.path("job")).write_bytes, b"renew\n") == "ESTALE")


def test_late_text_fails_only_if_the_lost_lease_had_a_command():
    def check(first, is_lost):
        a, _ = race.hosts()
        path = lease(a.path("job"), first)
        if is_lost:
            lose(race, a)
        else:
            path.unlink()
        expected = ("ESTALE", False) if is_lost and first != b"note\n" else ("ok", True)
        assert (attempt(path.write_bytes, b"step 2\n"), path.exists()) == expected

    with racing() as race:
        check_all(check, itertools.product((b"renew\n", b"keep\n", b"note\n"), (True, False)))


def test_late_text_reaches_a_file_that_another_host_stores_after_the_open():
    def check(successor, text):
        a, b = race.hosts()
        path, seen = lease(a.path("job")), Path(b.path("job"))
        lose(race, a)
        with open(path, "wb", buffering=0) as late, Helper() as other:
            other.ok({"file": f"echo 1 >{seen}", "lease": f"(set -C; echo renew >{seen})",
                      "flock": f"exec 9>>{seen}; flock 9", "none": "true"}[successor])
            assert attempt(late.write, text) == {"file": "ok", "lease": "EPERM"}.get(successor, "ESTALE")
        if successor == "file":
            assert seen.read_bytes() == text
        elif successor == "lease":
            assert not show(str(seen)).get("note")
        else:
            wait_for(lambda: not seen.exists())

    with racing() as race:
        check_all(check, itertools.product(("file", "lease", "flock", "none"), (b"step 2\n", b"step 2")))


def test_refused_late_text_is_not_part_of_the_next_note():
    def check(has_successor, restarts):
        a, b = race.hosts()
        path = lease(a.path("job"))
        lose(race, a)
        with open(path, "wb", buffering=0) as late:
            if has_successor:
                with Helper() as other:
                    other.ok(f"(set -C; echo renew >{b.path('job')})")
                    assert attempt(late.write, b"refused ") == "EPERM"
                    other.ok(f"rm {b.path('job')}")
            else:
                assert attempt(late.write, b"refused ") == "ESTALE"
            if restarts:
                crash(a.mount)
            lease(str(path))
            late.seek(len(b"refused "))
            late.write(b"accepted\n")
        assert show(str(path))["note"] == "accepted"

    with racing() as race:
        check_all(check, itertools.product((False, True), repeat=2))


def test_each_spelling_renews_a_lease_and_fails_after_its_loss():
    def check(text):
        a, b = race.hosts()
        lease(a.path("live"), b"note\n").write_bytes(text)
        report = show(a.path("live"))
        assert (report["ttl_ms"], report["note"]) == ("900000", "note")
        path = lease(a.path("job"), b"note\n")
        lose(race, a)
        assert (attempt(path.write_bytes, text), path.exists()) == ("ESTALE", False)
        if not text.startswith(b"renew"):
            for file in Path(b.path("job")), path:
                file.write_bytes(text)
                assert file.read_bytes() == text

    with racing() as race:
        check_all(check, zip(RENEWALS))


def test_keep_with_a_token_ties_the_lease_to_its_writer():
    def check(worker_host, producer_exits):
        hosts = race.hosts()
        path, seen = hosts[0].path("job"), hosts[worker_host].path("job")
        with Helper() as producer, Helper() as worker:
            producer.ok(f"set -C; echo renew 10m >{path}")
            worker.ok(f"echo keep {show(path)['token']} >{seen} && echo keep >{seen}")
            if producer_exits:
                producer.close()
                race.settle()
            worker.ok(f"echo renew >{seen}")
            worker.close()
            wait_for(lambda: not os.path.exists(path))

    with racing() as race:
        check_all(check, itertools.product((0, 1), (True, False)))


def test_log_explains_refused_lines_at_a_limited_rate():
    with Mount() as m:
        path = lease(m.path("job"))
        for text, error, advice in ((b"renew 90\n", "EPERM", "give a duration its unit"),
                                    (b"renew 5min\n", "EINVAL", "invalid command"), (b"x" * 300, "EFBIG", "256 bytes")):
            assert {attempt(path.write_bytes, text) for _ in range(100)} == {error}
            assert 0 < m.process.text().count(advice) < 100


def test_keep_that_ends_with_its_subshell_is_logged():
    def is_logged():
        subprocess.run(["sh", "-c", '(set -C; echo keep >"$0") && true', m.path("job")], check=True)
        wait_for(lambda: not os.path.exists(m.path("job")))
        return "right after `keep`" in m.process.text()

    with Mount() as m:
        wait_for(is_logged)


def test_show_and_break_explain_only_a_small_file():
    with Mount() as m:
        Path(m.path("file")).write_bytes(b"text\n")
        lease(m.path("lease"))
        for name, command in itertools.product(("file", "lease", "free"), (["show"], ["break", "--token", "1"])):
            done = subprocess.run([program("holdfast"), *command, m.path(name)], capture_output=True, text=True,
                                  check=False)
            assert ("O_EXCL fails" in done.stderr) == (name == "file"), done


def test_only_a_fatal_signal_interrupts_a_lookup_in_its_first_two_seconds():
    def interrupt(*signals):
        began = time.monotonic()
        with subprocess.Popen(["bash", "-c", 'trap : USR1; [ -e "$0" ]', a.path("job")]) as shell:
            wait_for(lambda: is_blocked(shell.pid))
            for number in signals:
                shell.send_signal(number)
                time.sleep(0.1)
        return time.monotonic() - began

    with racing("dircache=1h") as race:
        a, _ = race.hosts()
        os.stat(a.path(""))
        race.gate.hold(QUERY)
        assert interrupt(signal.SIGUSR1) >= 2
        wait_for(lambda: interrupt(signal.SIGUSR1, signal.SIGTERM) < 2)

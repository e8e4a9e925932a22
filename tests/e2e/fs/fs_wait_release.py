"""A holder can release a descriptor from a wait directory explicitly, for all of its copies."""
import fcntl
import itertools
import os
import select
import subprocess

from progress import in_background
from races import attempt, check_all, outcome, racing
from stopping_jobs import Job, break_lock, crash
from wait_dirs import poll, probe, queue, take, token_of

# seconds: 10
OPTIONS = None


def write(fd):
    assert os.write(fd, b"release\n") == 8


def write_bytewise(fd):
    for byte in b"release\r\n":
        os.write(fd, bytes([byte]))


def unlock(fd):
    fcntl.flock(fd, fcntl.LOCK_UN)


RELEASES = write, write_bytewise, unlock


def check_stale(fd):
    assert [attempt(token_of, fd), attempt(os.fsync, fd), attempt(os.write, fd, b"renew\n")] == ["ESTALE"] * 3
    assert poll(fd) & select.POLLERR


def test_release_passes_the_lock_on_although_a_child_has_the_descriptor():
    def check(release, form, index):
        hosts = race.hosts()
        fd = take(hosts[0], "job", form)
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[fd]):
            waiter, poller = queue(hosts[index], "job"), in_background(poll, fd, 0, 600)
            release(fd)
            successor = waiter.result(60)
            assert poller.result(60) & select.POLLERR
            for again in RELEASES:
                check_stale(fd)
                again(fd)
            assert attempt(fcntl.flock, fd, fcntl.LOCK_EX) == "ENOLCK"
        hosts[0].close(fd)
        race.settle()
        assert token_of(successor) == hosts[1].token("job")

    with racing() as race:
        check_all(check, itertools.product(RELEASES, ("forever", "0,shared", "0,limit=2"), (0, 1)))


def test_release_takes_effect_with_its_last_letter_however_it_is_divided():
    with racing() as race:
        a, b = race.hosts()
        for cuts in itertools.product(("", " "), repeat=6):
            fd = take(a, "job")
            os.write(fd, b"renew")
            for piece in "r{}e{}l{}e{}a{}s{}e".format(*cuts).split():
                os.fsync(fd)
                os.write(fd, piece.encode())
            assert b.names() == [], cuts


def test_malformed_release_keeps_the_lock():
    with racing() as race:
        a, b = race.hosts()
        fd = take(a, "job")
        for text in b"released\n", b"release notes\n", b"release 1\n", b"release\nrenew\n", b"rel\n", b"release\ntext":
            assert attempt(os.write, fd, text) == "EINVAL", text
        assert token_of(fd) == b.token("job")


def test_release_of_a_lost_lock_fails_and_spares_the_next_holder():
    with racing() as race:
        for release, index in itertools.product(RELEASES, (0, 1)):
            hosts = race.hosts()
            fd = take(hosts[0], "job")
            race.break_lock(hosts[1], "job")
            assert poll(fd, seconds=60) & select.POLLERR
            successor = take(hosts[index], "job")
            assert [attempt(release, fd), attempt(release, fd)] == ["ESTALE"] * 2
            assert token_of(successor) == hosts[1].token("job")


def test_descriptor_confirms_no_lock_whose_release_is_in_flight():
    with racing() as race:
        a, b = race.hosts()
        fd = take(a, "job")
        thread = race.gate.start_applied(unlock, fd)
        take(b, "job")
        check_stale(fd)
        race.gate.release()
        assert outcome(thread) == "ok"


def test_release_survives_a_daemon_crash_at_each_step():
    with racing() as race:
        for release, start in itertools.product(RELEASES, (race.gate.start_held, race.gate.start_applied)):
            a, b = race.hosts()
            fd = take(a, "job")
            thread = start(release, fd)
            a.mount.kill_daemon()
            race.gate.release()
            assert outcome(thread) == probe(b, "job") == "ok"
        fd = take(a, "job")
        for piece in b"rel", b"ease", b"\n", b"release\n":
            os.write(fd, piece)
            crash(a.mount)
        check_stale(fd)
        assert probe(b, "job") == "ok" and "lock lost" not in a.mount.process.text()


def test_release_that_times_out_continues_in_the_background():
    with racing("timeout=3s", "") as race:
        a, b = race.hosts()
        fd = take(a, "job")
        assert outcome(race.gate.start_held(write, fd)) == "ETIMEDOUT"
        check_stale(fd)
        race.gate.release()
        take(b, "job")
        write(fd)


def test_released_descriptor_makes_no_process_a_member():
    def check(closes, restarts):
        opens = "fd = opened('.wait=forever/job'); "
        code = f"""{opens}start("stay('pool')"); os.write(fd, b'release'); {closes}{opens}worker(); stay('holder')"""
        with Job(race, code) as job:
            for name in "pool", "worker", "holder":
                job.pid(name)
            if restarts:
                crash(race.mounts[0])
            break_lock(job, "job")
            job.wait_exited("holder")
            job.wait_exited("worker")
            assert not job.is_signaled("pool")

    with racing("lost=KILL", "") as race:
        check_all(check, itertools.product(("", "os.close(fd); "), (False, True)))

"""A descriptor from a wait directory owns its lock, returns the token, stores nothing and reports a loss."""
import itertools
import os
import select
import subprocess
import time

from cluster import wait_for
from races import SHORT_SESSION, WINDOW_S, attempt, racing
from stopping_jobs import Job, break_lock, crash, is_working
from wait_dirs import n_waiters, poll, probe, take, token_of, wait_name

# seconds: 20
OPTIONS = None


def checks_of(fd):
    return [attempt(token_of, fd), attempt(os.fsync, fd), attempt(os.write, fd, b"renew\n")]


def job_opens(form="forever"):
    return f"fd = opened({wait_name('job', form)!r}); "


def test_read_returns_the_token_and_a_newline():
    with racing() as race:
        a, b = race.hosts()
        fd = take(a, "job")
        text = b"%d\n" % b.token("job")
        assert poll(fd, select.POLLIN) == select.POLLIN
        assert b"".join(os.read(fd, 1) for _ in range(30)) == text
        assert poll(fd, select.POLLIN) == 0
        os.write(fd, b"renew\n")
        assert os.read(fd, 64) == os.pread(fd, 64, 0) == text


def test_only_the_last_close_releases():
    with racing() as race:
        a, b = race.hosts()
        fd = take(a, "job")
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, pass_fds=[fd], start_new_session=True):
            os.close(os.dup(fd))
            a.read("job")
            a.close(fd)
            race.settle()
            assert probe(a, "job") == probe(b, "job") == "EAGAIN"
        b.wait_free("job")
        assert b.names() == []


def test_writes_other_than_renew_and_release_fail_and_keep_the_lock():
    with racing() as race:
        a, b = race.hosts()
        fd = take(a, "job")
        for text in b"text", b"123\n", b"keep\n", b"renew 1s\n", b"renew\nkeep\n", b"x" * 9000:
            assert attempt(os.write, fd, text) == "EINVAL", text
        for text in b"renew\n", b"ren", b"ew", b"\n", b"renew", b"renew":
            assert attempt(os.write, fd, text) == "ok", text
        assert token_of(fd) == b.token("job") and not b.report("job").get("note")


def test_truncation_changes_no_stored_file():
    with racing() as race:
        a, b = race.hosts()
        b.write("job", b"contents")
        for flags in os.O_RDWR | os.O_TRUNC, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, os.O_WRONLY | os.O_APPEND:
            fd = take(a, "job", flags=flags)
            os.ftruncate(fd, 0)
            os.write(fd, b"renew\n")
            assert attempt(a.flock, "job") == attempt(b.flock, "job") == "EAGAIN"
            a.close(fd)
        os.truncate(a.path(wait_name("job")), 0)
        b.wait_free("job")
        assert a.read("job") == b.read("job") == b"contents"


def test_broken_lock_is_reported_by_read_fsync_renew_and_poll():
    with racing() as race:
        for form, side in itertools.product(("0", "0,shared", "0,limit=1"), (0, 1)):
            a, b = hosts = race.hosts()
            fd, other = take(a, "job", form), take(a, "other", form)
            assert checks_of(fd) == ["ok"] * 3 and poll(fd) == 0
            race.break_lock(b, "job")
            assert poll(fd, seconds=60) & select.POLLERR
            successor = take(hosts[side], "job", form)
            assert checks_of(fd) == ["ESTALE"] * 3
            a.close(fd)
            race.settle()
            assert checks_of(other) == checks_of(successor) == ["ok"] * 3
            assert probe(a, "job") == probe(b, "job") == "EAGAIN"


def test_expired_session_is_reported_before_the_next_grant():
    with racing(SHORT_SESSION, "") as race:
        a, b = race.hosts()
        fd = take(a, "job")
        race.gate.partition()
        take(b, "job")
        assert checks_of(fd) == ["ESTALE"] * 3 and poll(fd) & select.POLLERR


def test_loss_signals_the_holders_job_and_spares_a_waiter():
    with racing("lost=TERM,grace=1s", "") as race:
        for restarts in False, True:
            with Job(race, job_opens() + "worker(); stay('holder')") as job:
                job.pid("worker")
                with Job(race, job_opens() + "stay('waiter')", alongside=job) as waiter:
                    wait_for(lambda: n_waiters(job.other, "job") == 1)
                    if restarts:
                        crash(race.mounts[0])
                    assert not job.is_signaled("holder")
                    break_lock(job, "job")
                    job.wait_exited("holder")
                    job.wait_exited("worker")
                    time.sleep(WINDOW_S)
                    assert not waiter.is_signaled("waiter") and job.n_losses("job") == 1


def test_loss_signals_an_orphan_and_spares_the_shared_holder_of_another_open():
    opens = job_opens("forever,shared")
    orphan = """step('start("os.setsid(); stay(\\'orphan\\')")', reaps=True); """
    with racing("lost=TERM,grace=1s", "") as race, Job(race, opens + orphan + "stay('holder')") as job:
        job.pid("holder")
        job.pid("orphan")
        token = job.token("job")
        with Job(race, opens + "stay('reader')", alongside=job) as reader, race.client() as client:
            reader.pid("reader")
            client.open_session()
            assert client.command("break", [job.host.lock_name("job")], f8=token)["code"] == "ok"
            job.wait_exited("holder")
            job.wait_exited("orphan")
            time.sleep(WINDOW_S)
            assert not reader.is_signaled("reader")
            assert probe(job.host, "job") == probe(job.other, "job") == "EAGAIN"


def test_partitioned_job_exits_before_the_next_grant():
    with racing(f"lost=TERM,grace=2s,{SHORT_SESSION}", "") as race, \
            Job(race, job_opens() + "worker(); await_signal('holder')") as job:
        pids = job.pid("holder"), job.pid("worker")
        race.gate.partition()
        take(job.other, "job")
        assert not any(map(is_working, pids))


def test_close_is_not_a_loss():
    with racing("lost=TERM", "") as race, Job(race, job_opens() + "os.close(fd); stay('holder')") as job:
        job.pid("holder")
        assert probe(job.host, "job", "forever") == probe(job.other, "job", "forever") == "ok"
        race.settle()
        time.sleep(WINDOW_S)
        assert not job.is_signaled("holder") and not job.n_losses("job")

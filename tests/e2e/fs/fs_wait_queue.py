"""An open in a wait directory shares the queue, modes, report and limits of flock, and keeps its deadline."""
import fcntl
import itertools
import json
import os
import signal
import subprocess
import tempfile
import time

from cluster import wait_for
from mountlib import Mount, Node, fails, is_blocked, program
from races import EXCL, attempt, handled_signal, outcome, racing, run_concurrently, syscall
from wait_dirs import Contended, n_waiters, new_hosts, pairs, probe, queue, take, take_by_flock, token_of, wait_name

# seconds: 20
OPTIONS = None


def test_exclusive_lock_conflicts_with_every_kind_of_lock():
    kinds = {"wait": (lambda host, name: take(host, name, "0"), "EAGAIN"),
             "shared": (lambda host, name: take(host, name, "0,shared"), "EAGAIN"),
             "flock": (lambda host, name: host.flock(name), "EAGAIN"),
             "lease": (lambda host, name: host.open(name, EXCL), "EEXIST")}
    with racing() as race:
        for side, (kind, (acquire, error)) in itertools.product((0, 1), kinds.items()):
            hosts = race.hosts()
            take(hosts[0], "first")
            assert attempt(acquire, hosts[side], "first") == error, (kind, side)
            acquire(hosts[side], "second")
            assert probe(hosts[0], "second") == "EAGAIN", (kind, side)


def test_shared_holders_exclude_a_writer_until_the_last_closes():
    with racing() as race:
        for a, b in pairs(race):
            readers = [take(a, "job", form + ",shared") for form in ("0", "10m", "forever")]
            subprocess.run(["flock", "-sn", b.path("job"), "true"], check=True)
            writer = queue(b, "job")
            for fd in readers:
                race.settle()
                assert not writer.done()
                a.close(fd)
            fd = writer.result(60)
            waiting = [queue(host, "job", "forever,shared") for host in (a, a, b)]
            b.close(fd)
            for reader in waiting:
                os.fsync(reader.result(60))


def test_limit_shares_a_semaphore_with_holdfast_run():
    with racing() as race:
        for a, b in pairs(race):
            run = [program("holdfast"), "run", "--limit=2", "--ttl=10m", "--timeout=60s", "--wait=0", b.path("pool")]
            take(b, "pool", "0,limit=2")
            with subprocess.Popen([*run, "--", "sh", "-c", "echo; cat"], stdin=subprocess.PIPE,
                                  stdout=subprocess.PIPE) as job:
                assert job.stdout.readline()
                assert [probe(a, "pool", form) for form in ("0,limit=2", "0")] == ["EAGAIN"] * 2
                waiter = queue(a, "pool", "forever,limit=2")
            fd = waiter.result(60)
            assert subprocess.run([*run, "--", "echo"], capture_output=True).stdout == b""
            a.close(fd)
            wait_for(lambda: subprocess.run([*run, "--", "echo"], capture_output=True).stdout)


def test_opens_and_flocks_are_granted_in_order_of_arrival():
    with racing() as race:
        a, b = race.hosts()
        holder, fd = a, take_by_flock(a, "job")
        waiters = [(host, queue(host, "job", call=call)) for host in (a, b, a) for call in (take, take_by_flock)]
        for i, (host, waiter) in enumerate(waiters):
            assert not any(later.done() for _, later in waiters[i:])
            holder.close(fd)
            holder, fd = host, waiter.result(60)


def test_threads_exclude_each_other():
    def cycle(_):
        with open(m.path(wait_name("job")), "r+") as lock:
            tokens.append(token := int(lock.read()))
            time.sleep(0.01)
            assert tokens[-1] == token, "another thread has acquired the lock"

    tokens = []
    with Mount() as m:
        run_concurrently(*[cycle] * 4)
    assert tokens == sorted(set(tokens))


def test_waiter_does_not_block_its_directory():
    with racing() as race:
        for a, b in pairs(race):
            lock = Contended("job", b, a)
            assert probe(a, "other", "forever") == "ok"
            a.create("lease")
            a.unlink("lease")
            lock.finish()


def test_report_and_history_match_those_of_flock():
    def history(name):
        argv = [program("holdfast"), "history", "--json", "--timeout=60s", a.path(name)]
        return [r for r in json.loads(subprocess.check_output(argv))["records"] if r.get("end") == "released"]

    with racing() as race:
        a, b = race.hosts()
        fds = {"wait": take(a, "wait"), "flock": a.flock("flock")}
        ours, flocks = map(b.report, fds)
        assert ours.keys() == flocks.keys() and int(ours["token"]) == token_of(fds["wait"]), (ours, flocks)
        assert all(ours[key] == flocks[key] for key in ("host", "pid", "mode")), (ours, flocks)
        for fd in fds.values():
            a.close(fd)
        (record,), (flock_record,) = (wait_for(lambda: history(name)) for name in fds)
        assert record.keys() == flock_record.keys() and int(record["token"]) == int(ours["token"]), record


def test_quota_counts_opens_and_flocks_together():
    with tempfile.TemporaryDirectory() as base:
        node = Node(base, options=("--quota", "session_holds=2"))
        try:
            node.wait_ready()
            with Mount(source=node.address) as m:
                host, = new_hosts("d", m)
                fd = take(host, "one")
                host.flock("two")
                assert probe(host, "three", "forever") == "ENOLCK"
                assert attempt(fcntl.flock, host.open("three", os.O_CREAT), fcntl.LOCK_EX) == "ENOLCK"
                assert attempt(host.flock, "three") == "EAGAIN"  # A non-blocking flock reports a busy lock.
                host.close(fd)
                host.wait_free("one")
                assert probe(host, "three") == "ok"
                host.clean_up()
        finally:
            node.close()


def test_rate_counts_each_open_once():
    with racing("rate=1/h:3", "") as race:
        a, b = race.hosts()
        fd = take(a, "one")
        assert probe(a, "one", "50ms") == "EAGAIN"
        take(a, "two", "0")
        assert [probe(a, "three", form) for form in ("0", "50ms")] == ["EAGAIN"] * 2
        assert probe(b, "three") == "ok"
        os.write(fd, b"renew\n")
        a.close(fd)
        b.wait_free("one")


def test_busy_lock_fails_with_eagain_after_the_duration():
    with racing() as race:
        for a, b in pairs(race):
            fd = take(b, "job")
            for form, seconds in ("0", 0), ("1ms", 0.001), ("200ms,shared", 0.2), ("200ms,limit=2", 0.2), ("1s", 1):
                began = time.monotonic()
                assert probe(a, "job", form) == "EAGAIN" and time.monotonic() - began >= seconds, form
                assert probe(a, "free-" + form, form) == "ok", form
            wait_for(lambda: n_waiters(b, "job") == 0)
            b.close(fd)
            b.wait_free("job")


def test_open_without_a_quorum_fails_with_etimedout_and_holds_nothing():
    with racing("timeout=2s", "") as race:
        a, b = race.hosts()
        directory = a.open("", os.O_PATH)  # Without this, the path walk would time out before the open.
        race.gate.partition()
        for form in "0", "100ms":
            with fails("ETIMEDOUT"):
                a.open(wait_name("job", form), dir_fd=directory)
        race.gate.reconnect()
        wait_for(lambda: attempt(race.settle) == "ok")
        assert probe(b, "job", "60s") == "ok"


def test_grant_that_arrives_after_the_timeout_is_released():
    with racing("timeout=2s", "") as race:
        a, b = race.hosts()
        assert outcome(race.gate.start_applied(take, a, "job", "100ms")) == "ETIMEDOUT"
        race.gate.release()
        assert probe(b, "job", "60s") == "ok"


def test_signal_keeps_the_place_in_the_queue():
    def keeps_place(a, b):
        fd = take(b, "job")
        first, second = (race.queue(take, a, "job") for _ in range(2))
        interrupt(first)
        time.sleep(0.2)
        b.close(fd)
        wait_for(lambda: not first.is_alive() or not second.is_alive())
        order = (second, first) if first.is_alive() else (first, second)
        for thread in order:
            a.close(thread.returned())
        return order[0] is first

    # A thread loses its place if the scheduler delays its retry, so one success is sufficient.
    with racing() as race, handled_signal() as interrupt:
        for pair in pairs(race):
            wait_for(lambda: keeps_place(*pair))


def test_signals_keep_the_deadline():
    with racing() as race:
        for a, b in pairs(race):
            take(b, "job")
            script = ("import signal, sys; signal.signal(signal.SIGALRM, lambda *_: None)\n"
                      "signal.setitimer(signal.ITIMER_REAL, 0.3, 0.3); open(sys.argv[1], 'r+')")
            began = time.monotonic()
            # The call never returns if each signal restarts the duration.
            done = subprocess.run(["python3", "-ISc", script, a.path(wait_name("job", "1s"))], capture_output=True,
                                  timeout=60)
            assert b"BlockingIOError" in done.stderr and time.monotonic() - began >= 1, done


def test_interrupted_and_killed_waiters_leave_the_queue():
    with racing() as race, handled_signal() as interrupt:
        for a, b in pairs(race):
            fd, path = take(b, "job"), a.path(wait_name("job"))
            thread = race.queue(syscall, "open", path, os.O_RDWR)
            process = subprocess.Popen(["sh", "-c", 'exec 9<>"$0"', path])
            a.processes.append(process)
            wait_for(lambda: n_waiters(b, "job") == 2 and is_blocked(process.pid))
            interrupt(thread)
            process.kill()
            assert (outcome(thread), process.wait(60)) == ("EINTR", -signal.SIGKILL)
            wait_for(lambda: n_waiters(b, "job") == 0)
            b.close(fd)
            b.wait_free("job")

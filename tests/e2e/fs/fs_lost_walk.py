"""A call has no effect if its caller loses a lock during the path walk, even if the kernel repeats a failed step."""
import itertools
import os

from blocking_calls import Call
from cluster import wait_for
from gate import COMMAND, QUERY
from mountlib import Mount
from races import CHANGES, GATED_HOST, attempt, check_all, outcome, populate, racing, snapshot
from two_hosts import Host

# seconds: 15
OPTIONS = None


def overwrite(path):
    os.close(os.open(path, os.O_CREAT | os.O_TRUNC | os.O_WRONLY))


CALLS = {name: change for name, change in CHANGES.items() if name not in ("append", "ftruncate")} | {
    "truncate": lambda host: (os.truncate, host.path("old"), 0),
    "O_TRUNC": lambda host: (overwrite, host.path("old")),
}


def hold_query(gate, n_delivered, *call):
    """Start a call and deliver its first queries.  Return its thread, or None if the path walk has no further query."""
    gate.hold(COMMAND, QUERY)
    thread = Call(*call)
    for step in range(n_delivered + 1):
        wait_for(lambda: gate.held_requests() or not thread.is_alive())
        # A query is identified by its connection, and a command by its session.
        if not any(source in gate.links for source, _ in gate.held_requests()):
            gate.release()
            assert outcome(thread) == "ok", f"the call returned {outcome(thread)} without a loss"
            return None
        if step < n_delivered:
            gate.deliver(COMMAND, QUERY)
    return thread


def lose(race, host, fd):
    race.break_lock(host, "job")
    wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")


def check_each_step(options, names):
    def call_twice(results, other, call):
        results += attempt(*call), snapshot(other)
        if results[0] != "ok":
            results.append(attempt(*call))

    def check(name, is_cached):
        for n_delivered in itertools.count():
            a, b = race.hosts()
            populate(b)
            fd = a.flock("job")
            if is_cached:
                b.write("new", b"removed")
                snapshot(a)
                b.unlink("new")
            before, results = snapshot(b), []
            del before["job"]
            thread = hold_query(race.gate, n_delivered, call_twice, results, b, CALLS[name](a))
            if thread is None:
                assert n_delivered > 2 and results[0] == "ok", f"{results} after {n_delivered} queries without a loss"
                return
            lose(race, a, fd)
            race.gate.release()
            thread.returned()
            results[1].pop("job", None)
            assert results[0] in ("ETIMEDOUT", "EAGAIN") and results[1:] == [before, "ok"], \
                f"result, entries and result of a retry after {n_delivered} queries: {results}"
            a.close(fd)
            race.settle()

    with racing(options + ",dircache=0", "persist") as race:
        check_all(check, itertools.product(names, (False, True)))


def test_change_fails_at_each_step_and_its_retry_succeeds():
    check_each_step("persist", CALLS)


def test_lease_request_fails_at_each_step_and_its_retry_succeeds():
    check_each_step("defaults", ("O_EXCL", "mkdir", "symlink"))


class HiddenCallers(Mount):
    """A mount in its own PID namespace, where all callers have the ID 0."""

    def argv(self):
        return ["unshare", "--pid", "--kill-child", *super().argv()]

    def close(self):
        self.kill()  # unshare(1) forwards no signal.
        super().close()


def test_unlink_from_another_pid_namespace_fails_at_each_step():
    with racing() as race, HiddenCallers(f"host={GATED_HOST},dircache=0,unseen=uid", race.mounts[0].source) as m:
        for n_delivered in itertools.count():
            _, b = race.hosts()
            a = Host(m, os.path.relpath(b.path(), race.mounts[1].dir))
            b.write("state", b"text")
            fd = a.flock("job")
            thread = hold_query(race.gate, n_delivered, a.unlink, "state")
            if thread is not None:
                lose(race, a, fd)
                race.gate.release()
                assert outcome(thread) != "ok" and "state" in b.names(), f"removed after {n_delivered} queries"
            a.clean_up()
            a.mkdir("barrier")
            if thread is None:
                assert n_delivered > 2
                return


def test_loss_during_a_lookup_leaves_the_working_directory_attached():
    with racing("dircache=1h") as race:
        a, _ = race.hosts()
        fd = a.flock("job")
        os.chdir(a.path())
        try:
            thread = hold_query(race.gate, 0, os.mkdir, a.path("new"))
            lose(race, a, fd)
            race.gate.release()
            assert outcome(thread) in ("ETIMEDOUT", "EAGAIN")
            assert os.getcwd() == os.path.normpath(a.path())
        finally:
            os.chdir("/")

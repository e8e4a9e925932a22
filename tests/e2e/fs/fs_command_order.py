"""A change runs at most once, and never after the release or the loss of a lock that was held when it was sent."""
import fcntl
import itertools
import os
import signal
import struct

from blocking_calls import Call
from cluster import wait_for as wait_until
from daemon_crash import kill
from gate import COMMAND, QUERY
from race_steps import break_lease_during_flock
from races import (CHANGES, EXCL, SHORT_SESSION, SHORT_TTL_MS, WINDOW_S, attempt, check_all, handled_signal, outcome,
                   paused_supervisor, populate, racing, snapshot, syscall)
from signaling_mount import SignalingMount

# seconds: 25
OPTIONS = None
AT_FDCWD, AT_SYMLINK_FOLLOW = -100, 0x400


def check_lost_responses(meanwhile):
    """Lose the result of each change until the session has expired.  `meanwhile` acts on the other host."""
    with racing("persist," + SHORT_SESSION, "persist") as race:
        hosts = {name: race.hosts() for name in CHANGES}
        for _, b in hosts.values():
            populate(b)
        calls = {name: CHANGES[name](a) for name, (a, _) in hosts.items()}
        threads = {name: race.gate.start_applied(*call) for name, call in calls.items()}
        race.expire_session()
        for _, b in hosts.values():
            meanwhile(b)
        expected = {name: snapshot(b) for name, (_, b) in hosts.items()}
        race.gate.reconnect()

        def check(name):
            result = outcome(threads[name])
            race.settle()
            found = snapshot(hosts[name][1])
            assert found == expected[name], f"the call returned {result} and changed {expected[name]} to {found}"
            assert result in ("ok", "ETIMEDOUT"), f"the call took effect but returned {result}"

        check_all(check, itertools.product(CHANGES))


def test_change_with_a_lost_response_runs_once():
    """Another host undoes each change, so that a second execution is visible."""
    check_lost_responses(populate)


def test_lease_that_became_a_lock_is_lost_with_the_session():
    with racing("ttl=10m," + SHORT_SESSION, "") as race:
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        thread = race.gate.start_applied(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        race.expire_session()
        b.flock("job")
        race.gate.reconnect()
        result = outcome(thread)
        assert attempt(os.fsync, fd) == "ESTALE", f"flock returned {result}, and the lease still seems valid"


def test_try_lock_waits_for_a_local_release_only_if_that_can_free_the_lock():
    def check(has_remote_holder):
        a, b = race.hosts()
        b.write("job", b"text")
        closed, fd = a.open("job"), a.open("job")
        if has_remote_holder:
            fcntl.lockf(b.open("job"), fcntl.LOCK_EX, 1, 1)
        fcntl.lockf(closed, fcntl.LOCK_EX, 1, 0 if has_remote_holder else 1)
        race.gate.hold(COMMAND)
        a.close(closed)
        wait_until(race.gate.held_requests)
        race.gate.hold()
        thread = Call(fcntl.lockf, fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 1)
        thread.join(None if has_remote_holder else WINDOW_S)
        race.gate.release()
        assert outcome(thread) == ("EAGAIN" if has_remote_holder else "ok"), outcome(thread)

    with racing() as race:
        check_all(check, ((False,), (True,)))


def test_later_descriptor_locks_the_name_if_the_lease_ends_during_flock():
    with racing("ttl=10m", "") as race:
        a, b = race.hosts()
        a.close(a.open("job", EXCL))
        race.settle()
        results = break_lease_during_flock(race, a, "job", a.open("job", os.O_RDWR))
        assert results == ("ok",) * 3, results
        assert attempt(fcntl.flock, b.open("job"), fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"


def test_creator_learns_of_a_lease_that_ends_during_flock():
    def check(option, name):
        with racing("ttl=10m," + option) as race:
            a, _ = race.hosts()
            results = break_lease_during_flock(race, a, name, a.open(name, EXCL))
            assert results == ("EAGAIN" if option == "files" else "ESTALE", "ESTALE", "ESTALE"), results
            wait_until(lambda: 'lost" path=' in a.mount.process.text())

    check_all(check, itertools.product(("defaults", "files"), ("job", ".holdfast")))


def test_lease_is_lost_if_its_flock_times_out():
    with racing("ttl=10m,timeout=2s", "") as race:
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        thread = race.gate.start_applied(fcntl.flock, fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert outcome(thread) == "EAGAIN"
        wait_until(lambda: "errno=ETIMEDOUT" in a.mount.process.text())
        race.gate.release()
        fcntl.flock(b.open("job"), fcntl.LOCK_EX)  # Waits for the rollback.
        assert attempt(os.fsync, fd) == "ESTALE"


def test_holder_is_signalled_if_its_lease_expires_during_its_flock():
    signals = []
    before = signal.signal(signal.SIGURG, lambda *_: signals.append(True))
    try:
        with racing(f"lost=URG,ttl={SHORT_TTL_MS}ms,timeout=60s", "", SignalingMount) as race:
            a, _ = race.hosts()
            # If the flock were interrupted or granted, the mount would kill this process in order to release it.
            signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGURG])
            call = race.gate.start_held(fcntl.flock, a.open("job", EXCL), fcntl.LOCK_EX | fcntl.LOCK_NB)
            signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGURG])
            assert call.is_alive(), f"flock returned before its command was held: {call.error!r}"
            wait_until(lambda: signals)
            a.mount.crash()
            outcome(call)
    finally:
        signal.signal(signal.SIGURG, before)


def test_touch_of_a_lease_that_a_directory_replaced_reports_the_loss():
    with racing("ttl=10m", "persist") as race:
        a, b = race.hosts()
        fd = a.open("job", EXCL)
        race.break_lock(a, "job")
        wait_until(lambda: attempt(os.fsync, fd) == "ESTALE")
        os.mkdir(b.path("job"))
        assert attempt(os.utime, fd) == "ESTALE"


def test_change_with_a_lost_response_reports_success_or_a_timeout():
    check_lost_responses(lambda host: None)


def check_append_across_a_crash(disturb):
    """The daemon is killed after the cluster has applied an append.  The next daemon replays the call."""
    with racing() as race:
        a, b = race.hosts()
        fd = a.open("journal", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
        thread = race.gate.start_applied(os.write, fd, b"one entry")
        disturb(a, thread)
        kill(race.mounts[0])
        race.gate.release()
        assert outcome(thread) == "ok"
        assert b.read("journal") == b"one entry"


def test_signalled_append_runs_once_across_a_crash():
    with handled_signal() as interrupt:
        def disturb(host, thread):
            interrupt(thread)
            thread.join(WINDOW_S)

        check_append_across_a_crash(disturb)


def test_append_runs_once_across_a_lookup_and_a_crash():
    """After the lookup, the mount addresses the file by its ID instead of its name."""
    check_append_across_a_crash(lambda host, thread: os.stat(host.path("journal")))


def test_granted_downgrade_is_not_refused_after_two_crashes():
    """The call also locks a second byte.  The second crash comes while the mount verifies the grant."""
    with racing("files") as race:
        a, b = race.hosts()
        b.write("job", b"ab")
        b.write("barrier", b"-")
        fd, barrier = a.open("job"), a.open("barrier")
        fcntl.lockf(fd, fcntl.LOCK_EX, 1, 0)
        thread = race.gate.start_applied(fcntl.lockf, fd, fcntl.LOCK_SH | fcntl.LOCK_NB, 2, 0)
        waiter = race.queue(fcntl.lockf, b.open("job"), fcntl.LOCK_EX, 1, 1)
        race.gate.hold(QUERY)
        kill(race.mounts[0])
        race.gate.open()
        race.gate.resume()
        os.pwrite(barrier, b"+", 0)  # Its result follows the grant.
        kill(race.mounts[0])
        race.gate.release()
        assert outcome(thread) == "ok"
        fcntl.lockf(fd, fcntl.LOCK_UN)
        assert outcome(waiter) == "ok"


# The changes below do not use the locked descriptor.  Each function returns a call that modifies data/state.

def rename_over_state(host):
    host.write("data/state.new", b"first")
    return host.rename, "data/state.new", "data/state"


def write_to_state(host):
    return os.pwrite, host.open("data/state"), b"first", 0


STATE_CHANGES = (rename_over_state, write_to_state)


def hosts_with_state(race):
    """The state has its own directory, because a rename blocks all other calls in a directory."""
    a, b = race.hosts()
    b.mkdir("data")
    b.write("data/state", b"start")
    return a, b


def lock_and_write(host):
    fcntl.flock(host.open("lock", os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
    host.write("data/state", b"second")


def check_state_is_kept(race, host):
    race.settle()
    assert host.read("data/state") == b"second", f"the next holder's state became {host.read('data/state')}"


def test_change_does_not_land_after_a_lock_has_expired():
    with racing("files," + SHORT_SESSION, "files") as race:
        hosts = {change: hosts_with_state(race) for change in STATE_CHANGES}
        for a, _ in hosts.values():
            a.flock("lock")
        calls = {change: change(a) for change, (a, _) in hosts.items()}
        threads = {change: race.gate.start_held(*call) for change, call in calls.items()}
        race.expire_session()
        for _, b in hosts.values():
            lock_and_write(b)
        race.gate.reconnect()

        def check(change):
            result = outcome(threads[change])
            check_state_is_kept(race, hosts[change][1])
            assert result != "ok", "the call succeeded without an effect"

        check_all(check, itertools.product(STATE_CHANGES))


def test_change_does_not_land_after_a_lock_was_broken():
    with racing("files") as race:
        def check(change):
            a, b = hosts_with_state(race)
            a.flock("lock")
            thread = race.gate.start_held(*change(a))
            race.break_lock(b, "lock")
            lock_and_write(b)
            race.gate.deliver()
            result = outcome(thread)
            check_state_is_kept(race, b)
            assert result != "ok", "the call succeeded without an effect"

        check_all(check, itertools.product(STATE_CHANGES))


def check_release_waits(acquire):
    """Hold a change and then release the lock.  acquire(host) takes the lock and returns the call that releases it."""
    with racing("files") as race:
        def check(change):
            a, b = hosts_with_state(race)
            release = acquire(a)
            successor = race.queue(lock_and_write, b)
            changing = race.gate.start_held(*change(a))
            race.gate.hold()
            releasing = Call(*release)
            successor.join(WINDOW_S)
            race.gate.deliver()
            outcome(changing)
            releasing.returned()
            successor.returned()
            check_state_is_kept(race, b)

        check_all(check, itertools.product(STATE_CHANGES))


def test_unlink_fails_if_a_lock_is_broken_during_any_of_its_requests():
    with racing("timeout=60s") as race:
        for n_delivered in itertools.count():
            a, b = race.hosts()
            b.write("state", b"text")
            fd = a.flock("job")
            race.gate.hold(COMMAND, QUERY)
            unlink = Call(a.unlink, "state")
            for step in range(n_delivered + 1):
                wait_until(lambda: race.gate.held_requests() or not unlink.is_alive())
                if step < n_delivered:
                    race.gate.deliver(COMMAND, QUERY)
            if "state" not in b.names():
                assert n_delivered > 2
                return
            race.break_lock(a, "job")
            wait_until(lambda: attempt(os.fsync, fd) == "ESTALE")
            race.gate.release()
            assert outcome(unlink) != "ok" and "state" in b.names(), f"removed after {n_delivered} requests"


def test_truncate_fails_if_a_lock_is_broken_during_its_path_walk():
    """The walk reads the attributes of the root, of a directory and of an open file, and follows a symbolic link."""
    with racing("persist,dircache=0,timeout=60s") as race:
        for n_delivered in itertools.count():
            a, b = race.hosts()
            b.write("state", b"text")
            os.symlink("state", b.path("link"))
            a.open("state")
            fd = a.flock("job")
            race.gate.hold(COMMAND, QUERY)
            truncate = Call(os.truncate, a.path("link"), 0)
            for step in range(n_delivered + 1):
                wait_until(lambda: race.gate.held_requests() or not truncate.is_alive())
                if step < n_delivered:
                    race.gate.deliver(COMMAND, QUERY)
            if os.path.getsize(b.path("state")) == 0:
                assert n_delivered > 4
                return
            race.break_lock(a, "job")
            wait_until(lambda: attempt(os.fsync, fd) == "ESTALE")
            race.gate.release()
            assert outcome(truncate) != "ok", f"truncated after {n_delivered} requests"
            assert os.path.getsize(b.path("state")) == 4


def break_after_session_timeout(options, checks_lock=False):
    """Let the session of a holder time out, and then break its lock during a stat().

    Return the result of the call and the number of SIGURG signals."""
    signals = []
    before = signal.signal(signal.SIGURG, lambda *_: signals.append(True))
    try:
        with racing(f"{options},session_ttl={SHORT_TTL_MS}ms,timeout=60s", "", SignalingMount) as race, \
                paused_supervisor(race.mounts[0]):
            a, b = race.hosts()
            b.write("state", b"text")
            fd = a.flock("job")
            race.gate.pause_session_results()
            wait_until(lambda: "lock lost" in race.mounts[0].process.text())
            assert not checks_lock or attempt(os.fsync, fd) == "ESTALE"
            race.gate.pause_queries(a.lock_name("state"))
            call = Call(os.stat, a.path("state"))
            wait_until(lambda: a.lock_name("state") in race.gate.queried)
            race.gate.pause_events()
            race.break_lock(a, "job")
            wait_until(lambda: race.gate.paused_events)
            race.gate.resume()
            return outcome(call), len(signals)
    finally:
        signal.signal(signal.SIGURG, before)


def test_loss_is_not_reported_again_to_a_holder_that_knows_of_it():
    result = break_after_session_timeout("ttl=10m", checks_lock=True)
    assert result == ("ok", 0), result


def test_break_during_the_grace_period_fails_the_call_without_a_second_signal():
    """The job relies on its lock while it cleans up."""
    result = break_after_session_timeout("lost=URG")
    assert result == ("ETIMEDOUT", 1), result


def test_break_after_a_session_timeout_fails_the_call_of_an_unaware_holder():
    result = break_after_session_timeout("ttl=10m")
    assert result == ("ETIMEDOUT", 0), result


def test_close_does_not_overtake_a_change():
    check_release_waits(lambda host: (host.close, host.flock("lock")))


def test_flock_unlock_does_not_overtake_a_change():
    check_release_waits(lambda host: (fcntl.flock, host.flock("lock"), fcntl.LOCK_UN))


def test_fcntl_unlock_does_not_overtake_a_change():
    def acquire(host):
        fd = host.open("lock", os.O_CREAT | os.O_RDWR)
        fcntl.lockf(fd, fcntl.LOCK_EX)
        return fcntl.lockf, fd, fcntl.LOCK_UN

    check_release_waits(acquire)


def test_unlink_of_a_lease_does_not_overtake_a_change():
    def acquire(host):
        host.create("lock")
        return host.unlink, "lock"

    check_release_waits(acquire)


HOLDER = """
fcntl.flock(os.open("lock", os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
state = os.open("data/state", os.O_RDWR)
print("ready", flush=True)
exec(sys.stdin.readline())
"""


def test_death_of_the_holder_does_not_overtake_its_change():
    with racing("files") as race:
        def check(statement):
            a, b = hosts_with_state(race)
            b.write("data/state.new", b"first")
            # Popen blocks the gate's thread until the exec, so the holder enters the gated mount only afterwards.
            holder = b.start(f"os.chdir({a.path()!r})" + HOLDER)
            successor = race.queue(lock_and_write, b)
            race.gate.hold(COMMAND)
            print(statement, file=holder.stdin, flush=True)
            wait_until(race.gate.held_requests)
            race.gate.hold()
            holder.kill()
            successor.join(WINDOW_S)
            race.gate.deliver()
            holder.wait(60)
            successor.returned()
            check_state_is_kept(race, b)

        check_all(check, [("os.rename('data/state.new', 'data/state')",), ("os.write(state, b'first')",)])


def test_getlk_ignores_a_closed_lock_whose_release_overtakes_the_response():
    def conflicting_type(fd):
        asked = struct.pack("hhqqi4x", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0)
        types.append(struct.unpack_from("h", fcntl.fcntl(fd, fcntl.F_GETLK, asked))[0])

    types = []
    with racing("files") as race:
        host, _ = race.hosts()
        host.write("data", b"")
        locked, other = host.open("data"), host.open("data")
        fcntl.lockf(locked, fcntl.LOCK_EX)
        race.gate.hold(COMMAND)
        host.close(locked)
        wait_until(race.gate.held_requests)
        race.gate.pause_replies()
        thread = Call(conflicting_type, other)
        wait_until(lambda: race.gate.paused_replies)
        race.gate.deliver()
        thread.join(WINDOW_S)
        race.gate.resume()
        thread.returned()
        assert types == [fcntl.F_UNLCK]


def test_flock_upgrade_ignores_a_closed_lock_whose_release_it_overtakes():
    with racing("files") as race:
        host, _ = race.hosts()
        host.write("data", b"")
        kept, closed = host.open("data"), host.open("data")
        for fd in (kept, closed):
            fcntl.flock(fd, fcntl.LOCK_SH)
        thread = race.gate.start_applied(fcntl.flock, kept, fcntl.LOCK_EX | fcntl.LOCK_NB)
        host.close(closed)
        wait_until(lambda: len(race.gate.withheld) > 1)
        race.gate.release()
        assert outcome(thread) == "ok"


def test_rename_does_not_move_a_lock_that_a_removed_file_left_at_its_name():
    """The lock is granted on a name, whose file is then created, removed and replaced."""
    with racing("files") as race, race.client() as client:
        a, b = race.hosts()
        client.open_session()
        token = client.acquire(a.lock_name("job"), "client")["token"]
        fd = a.open("job")
        waiter = race.queue(fcntl.flock, fd, fcntl.LOCK_SH)
        assert client.command("release", [a.lock_name("job")], f8=token)["code"] == "ok"
        assert outcome(waiter) == "ok"
        b.write("job", b"first")
        fcntl.flock(fd, fcntl.LOCK_EX)
        b.unlink("job")
        b.write("job", b"second")
        assert attempt(a.rename, "job", "moved") == "EBUSY"
        fcntl.flock(fd, fcntl.LOCK_UN)
        a.rename("job", "moved")


def open_name_without_file(race, client, a, b):
    """Return a descriptor of `a` for the name "job", which has no file, and the descriptor with which `b` shares it."""
    name = a.lock_name("job")
    token = client.acquire(name, "client")["token"]
    waiter = race.queue(fcntl.flock, holder := b.open("job"), fcntl.LOCK_SH)
    assert client.command("release", [name], f8=token)["code"] == "ok"
    assert outcome(waiter) == "ok"
    return a.open("job"), holder


def test_late_result_does_not_redirect_a_later_open_to_a_removed_file():
    def delay_write(gate, a, fd, client):
        return gate.start_applied(os.write, fd, b"text")

    def delay_query(gate, a, client, *call):
        assert client.write_file(a.lock_name("job"), b"")["code"] == "ok"
        gate.pause_replies()
        thread = Call(*call)
        wait_until(lambda: gate.paused_replies)
        with gate.mutex:
            gate.withheld, gate.paused_replies = gate.paused_replies, None
        return thread

    def delay_read(gate, a, fd, client):
        return delay_query(gate, a, client, os.read, fd, 10)

    def delay_fstat(gate, a, fd, client):
        return delay_query(gate, a, client, os.fstat, fd)

    def delay_flock(gate, a, fd, client):
        assert client.write_file(a.lock_name("job"), b"")["code"] == "ok"
        return gate.start_applied(fcntl.flock, fd, fcntl.LOCK_SH | fcntl.LOCK_NB)

    def check(delay):
        a, b = race.hosts()
        fd, holder = open_name_without_file(race, client, a, b)
        thread = delay(race.gate, a, fd, client)
        assert client.remove_file(a.lock_name("job"))["code"] == "ok"
        later = a.open("job", os.O_RDWR)
        race.gate.release()
        thread.returned()
        fcntl.flock(fd, fcntl.LOCK_UN)
        assert attempt(fcntl.flock, later, fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN", "the name has two holders"
        b.close(holder)

    with racing("files") as race, race.client() as client:
        client.open_session()
        check_all(check, itertools.product([delay_write, delay_read, delay_fstat, delay_flock]))


def test_late_result_of_a_link_does_not_redirect_a_later_open_to_the_linked_file():
    with racing() as race:
        a, b = race.hosts()
        b.mkdir("sub")
        fd = a.open("job", os.O_CREAT | os.O_RDWR)
        linking = race.gate.start_applied(syscall, "linkat", AT_FDCWD, f"/proc/self/fd/{fd}", AT_FDCWD,
                                          a.path("sub/second"), AT_SYMLINK_FOLLOW)
        b.unlink("job")
        b.flock("job")
        later = a.open("job")
        race.gate.release()
        linking.returned()
        assert attempt(fcntl.flock, later, fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN", "the name has two holders"


def test_open_during_a_rename_does_not_reach_the_renamed_file():
    with racing() as race:
        a, b = race.hosts()
        fd = a.flock("job")
        renaming = race.gate.start_applied(a.rename, "job", "moved")
        b.flock("job")
        opened = []
        opening = Call(lambda: opened.append(a.open("job")))
        opening.join(WINDOW_S)
        race.gate.release()
        assert outcome(renaming) == outcome(opening) == "ok"
        fcntl.flock(fd, fcntl.LOCK_UN)
        assert attempt(fcntl.flock, opened[0], fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN", "the name has two holders"

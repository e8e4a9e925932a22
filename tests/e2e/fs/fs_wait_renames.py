"""Under random name changes, a waiter in a wait directory gets its name, and a holder has the results of flock.

HOLDFAST_TEST_WAIT_ROUNDS sets the number of random sequences for each kind of mount."""
import fcntl
import itertools
import os

from cluster import wait_for
from gate import COMMAND, QUERY
from races import attempt, check_all, racing
from seed import rng
from stopping_jobs import crash
from wait_dirs import n_waiters, pairs, probe, queue, take, token_of

# seconds: 20
OPTIONS = None
N_ROUNDS = int(os.environ.get("HOLDFAST_TEST_WAIT_ROUNDS", 30))
NAMES = "job", "second", "third"
SLOTS = {"forever": 1, "forever,limit=2": 2, "forever,shared": 3}


def replace(host, name):
    host.write("new", b"new")
    host.rename("new", name)


def check_holds(race, host, fd):
    os.fsync(fd)
    with race.client() as client:
        assert token_of(fd) in client.tokens(host.lock_name("job")), "the waiter does not hold the name that it opened"


def rename_directory(host, hosts):
    new = host.directory + "x"
    os.rename(host.path(), host.mount.path(new))
    for view in hosts:
        view.directory = new


def change_names(random, hosts, log):
    """Make random changes, mostly on the holder's host, which is the first.  Only the last change can end a wait."""
    for _ in range(random.randint(1, 5)):
        host = random.choice((hosts[0], *hosts))
        used = host.names()
        old = random.choice(used)
        changes = [(rename_directory, host, hosts)]
        if os.stat(host.path(old)).st_nlink > 1:
            changes += [(host.unlink, old)] * 3
        for new in (name for name in NAMES if name not in used):
            changes += [(host.rename, old, new)] * 3 + [(host.link, old, new), (host.write, new, b"other")]
        call, *args = random.choice(changes)
        log.append((hosts.index(host), call.__name__, [a for a in args if a in NAMES], attempt(call, *args)))
    host, name = random.choice(hosts), random.choice(hosts[0].names())
    call, *args = random.choice(((host.unlink, name), (replace, host, name), (host.read, name)))
    log.append((hosts.index(host), call.__name__, name, attempt(call, *args)))


def test_waiters_hold_their_name_after_random_changes():
    def check(options, number):
        random, log = rng(f"{options}/{number}"), []
        hosts = random.sample(race.hosts(), 2)
        form = random.choice(list(SLOTS))
        if random.random() < 0.7:
            hosts[0].write("job", b"text")
        fd = random.choice((lambda: take(hosts[0], "job"), lambda: hosts[0].flock("job")))()
        waiters = {queue(host, "job", form): host for host in random.sample([*hosts, random.choice(hosts)], 3)}
        change_names(random, hosts, log)
        if number % 20 < 2:
            crash(race.mounts[number % 2])
        hosts[0].close(fd)
        try:
            while waiters:
                done = wait_for(f"a grant after {log}", 60, lambda: [waiter for waiter in waiters if waiter.done()])
                assert not any(waiter.exception() for waiter in done), [waiter.exception() for waiter in done]
                assert len(done) <= SLOTS[form], "too many holders"
                check_holds(race, hosts[0], done[0].result())
                assert [probe(host, "job") for host in hosts] == ["EAGAIN"] * 2
                waiters.pop(done[0]).close(done[0].result())
        except AssertionError as e:
            raise AssertionError(f"{e}: {form}, {log}") from e
        for name in NAMES:
            hosts[0].wait_free(name)

    for options in "", "files":
        with racing(options) as race:
            check_all(check, ((options, number) for number in range(N_ROUNDS)))


def test_waiter_keeps_its_name_when_it_replaces_a_file_that_was_renamed_and_restored():
    with racing() as race:
        for a, b in pairs(race):
            b.write("job", b"text")
            fd = take(b, "job")
            waiter = queue(a, "job")
            b.rename("job", "moved")
            b.rename("moved", "job")
            b.close(fd)
            fd = waiter.result(60)
            replace(a, "job")
            check_holds(race, a, fd)


def test_waiter_whose_unreported_grant_is_broken_does_not_follow_a_later_rename():
    with racing() as race:
        a, b = race.hosts()
        b.write("job", b"text")
        fd = take(b, "job")
        waiter = queue(a, "job")
        race.gate.hold(COMMAND)  # The command that confirms the grant.
        b.close(fd)
        wait_for(lambda: race.gate.held_requests() or waiter.done())
        race.break_lock(b, "job")
        fd = take(b, "job")
        race.gate.release()
        wait_for(lambda: n_waiters(b, "job") or waiter.done())
        b.rename("job", "moved")
        b.close(fd)
        check_holds(race, a, waiter.result(60))
        b.wait_free("moved")


def test_waiter_holds_its_name_after_a_crash_during_the_check_of_its_grant():
    for held in QUERY, COMMAND:
        with racing() as race:
            for renames in False, True:
                a, b = race.hosts()
                b.write("job", b"text")
                fd = take(b, "job")
                waiter = queue(a, "job")
                if renames:
                    b.rename("job", "moved")
                race.gate.hold(held)
                b.close(fd)
                wait_for(lambda: race.gate.held_requests() or waiter.done())
                a.mount.kill_daemon()
                race.gate.release()
                check_holds(race, a, waiter.result(60))
                b.wait_free("moved")


def test_open_of_a_free_file_needs_no_query_after_its_grant():
    with racing() as race:
        a, b = race.hosts()
        b.write("job", b"text")
        thread = race.gate.start_applied(take, a, "job", holds_queries=True)
        race.gate.open()
        wait_for(lambda: not thread.is_alive())
        check_holds(race, a, thread.returned())


def test_lost_lock_fences_a_later_file_at_the_last_name_of_its_file():
    with racing() as race:
        for renames_locally in True, False:
            a, b = race.hosts()
            b.write("job", b"text")
            fd = take(a, "job")
            if renames_locally:
                a.rename("job", "moved")
            race.break_lock(b, "moved" if renames_locally else "job")
            wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")
            if not renames_locally:
                b.rename("job", "moved")
                os.stat(a.path("moved"))
            replace(b, "moved")
            assert attempt(a.write, "moved", b"late") == "ESTALE", renames_locally
            crash(a.mount)
            assert attempt(a.write, "moved", b"late") == "ESTALE" and b.read("moved") == b"new", renames_locally


def test_lock_leaves_the_inode_number_of_its_file_unchanged():
    with racing() as race:
        a, b = race.hosts()
        b.write("job", b"text")
        reader = a.open("job", os.O_RDONLY)
        number = os.fstat(reader).st_ino
        take(a, "job")
        assert os.stat(a.path("job")).st_ino == os.fstat(reader).st_ino == number


def append(host, name):
    # With O_TRUNC, the close could store a file in the background, which would race with the next call.
    with open(host.path(name), "ab") as f:
        f.write(b"text")


HOLDER_CALLS = {
    "rename": lambda host, name, other: host.rename(name, other),
    "link": lambda host, name, other: host.link(name, other),
    "unlink": lambda host, name, _: host.unlink(name),
    "replace": lambda host, name, _: replace(host, name),
    "append": lambda host, name, _: append(host, name),
    "truncate": lambda host, name, _: os.truncate(host.path(name), 1),
    "chmod": lambda host, name, _: os.chmod(host.path(name), 0o664),
    "touch": lambda host, name, _: os.utime(host.path(name)),
}


def test_holder_has_the_results_of_an_flock_holder_of_the_name():
    def results(number, by_flock):
        random, log = rng(number), []
        a, b = hosts = race.hosts()
        form, operation = random.choice((("0", fcntl.LOCK_EX), ("0,shared", fcntl.LOCK_SH)))
        fd = a.open("job", os.O_CREAT | os.O_RDWR) if by_flock else None
        if random.random() < 0.5:
            b.write("job", b"text")
        if by_flock:
            fcntl.flock(fd, operation)
        else:
            fd = take(a, "job", form)
        with race.client() as client:
            for _ in range(6):
                held = [name for name in NAMES if client.tokens(a.lock_name(name))]
                if held and random.random() < 0.15:
                    race.break_lock(b, held[0])
                    wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")
                    log.append("break")
                side, call = random.choice((0, 0, 1)), random.choice(("rename", "link", *HOLDER_CALLS))
                name = random.choice([name for name in b.names() if name in NAMES] or NAMES)
                other = random.choice([other for other in NAMES if other != name])
                result = attempt(HOLDER_CALLS[call], hosts[side], name, other)
                log.append((held, side, call, name, other, result, attempt(os.fsync, fd)))
        a.close(fd)
        for name in NAMES:
            b.wait_free(name)
        return log

    def check(number):
        ours, flocks = results(number, False), results(number, True)
        for i, (our, flock) in enumerate(itertools.zip_longest(ours, flocks)):
            assert our == flock, f"{our}, but with flock {flock}, after {ours[:i]}"

    with racing() as race:
        check_all(check, zip(range(N_ROUNDS)))

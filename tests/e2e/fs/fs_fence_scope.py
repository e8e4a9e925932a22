"""A lost lock refuses the changes that rely on it, and no others."""
import fcntl
import itertools
import os
import signal
import subprocess
from pathlib import Path

from blocking_calls import Call
from cluster import wait_for
from daemon_crash import kill
from gate import COMMAND
from mountlib import is_blocked
from race_steps import LOOP, Shell, hosts_with_files, lose
from races import EXCL, SHORT_SESSION, attempt, check_all, outcome, racing

# seconds: 20
OPTIONS = None
MOUNTS = ("", "files", "persist")
LOCKS = (fcntl.flock, fcntl.lockf)
IDIOMS = (f"flock data bash -c '{LOOP}'", f"exec 9>>data; flock 9; {LOOP}", f"(flock 9; {LOOP}) 9<data")
CHANGES = ("echo stale > data", "echo stale >> data", ": > data", "truncate -s 1 data", "chmod 600 data",
           "touch data", "mv new data", "mv data moved", "rm data")


def check_refused(shell, other_host):
    other_host.write("data", b"next")
    assert not [change for change in CHANGES if shell.run(change)]
    assert other_host.read("data") == b"next"


def test_shell_changes_its_file_only_while_it_holds_the_lock():
    def check(idiom, exists):
        a, b = hosts_with_files(race)
        if not exists:
            b.unlink("data")
        with Shell(a, idiom) as shell:
            assert not exists or all(map(shell.run, CHANGES[:6]))
            lose(race, a, "data")
            check_refused(shell, b)
            assert shell.run("echo text > unrelated")
            assert shell.run("flock data sh -c 'echo again > data'")
            a.write("data", b"not a descendant")

    for options in MOUNTS:
        with racing(options) as race:
            check_all(check, [*itertools.product(IDIOMS, [True]), (IDIOMS[0], False)])


def test_fence_survives_a_partition_a_replaced_file_and_a_daemon_restart():
    with racing("files," + SHORT_SESSION, "files") as race:
        a, b = hosts_with_files(race)
        with Shell(a, IDIOMS[0]) as shell:
            race.expire_session()
            b.close(b.flock("data"))
            race.gate.reconnect()
            check_refused(shell, b)
            b.unlink("data")
            kill(race.mounts[0])
            check_refused(shell, b)


def test_fence_covers_a_name_that_another_mount_has_linked():
    def check(text, is_bound):
        a, b = race.hosts()
        os.write(held := a.flock("data"), text)
        alias, unrelated = (a.open(name, os.O_CREAT | os.O_RDWR) for name in ("alias", "unrelated"))
        lose(race, a, "data")
        b.write("data", b"next")
        b.link("data", "alias")
        if is_bound:
            os.stat(a.path("alias"))
        assert {attempt(os.write, alias, b"x"), attempt(os.ftruncate, alias, 0), attempt(os.utime, alias)} == {"ESTALE"}
        assert b.read("data") == b"next"
        os.write(unrelated, b"text")
        attempt(fcntl.flock, held, fcntl.LOCK_UN)
        os.write(alias, b"text")

    with racing() as race:
        check_all(check, itertools.product((b"", b"old"), (False, True)))


def test_former_holder_reopens_a_held_file_with_o_trunc_only_if_it_is_empty():
    def check(text):
        a, b = hosts_with_files(race)
        with Shell(a, IDIOMS[1]) as shell:
            lose(race, a, "data")
            b.write("data", text)
            held = b.flock("data")
            assert shell.run(": > data") == shell.run("exec 9>data") == (not text)
            fcntl.flock(held, fcntl.LOCK_UN)
            assert b.read("data") == text
            assert not text or shell.run("exec 9>>data")
            assert shell.run("flock 9 && echo again > data")

    with racing() as race:
        check_all(check, [(b"",), (b"next",)])


def test_new_lock_through_a_removed_file_replaces_a_lost_lock_of_its_name():
    with racing() as race:
        a, _ = race.hosts()
        os.write(removed := a.open("data", os.O_CREAT | os.O_RDWR), b"old")
        a.unlink("data")
        a.flock("data")
        lose(race, a, "data")
        fcntl.flock(removed, fcntl.LOCK_EX)
        a.link("data", "link")


def test_lock_of_a_vacated_name_does_not_replace_the_lost_lock_of_its_file():
    def check(is_lease):
        a, b = hosts_with_files(race)
        a.flock("data")
        fd = a.open("data")
        lose(race, a, "data")
        b.rename("data", "moved")
        (a.create if is_lease else a.flock)("data")
        assert attempt(os.write, fd, b"stale") == "ESTALE" and b.read("moved") == b"start"

    with racing() as race:
        check_all(check, [(False,), (True,)])


def test_unlock_or_close_ends_the_fence():
    def check(ending):
        a, _ = hosts_with_files(race)
        with Shell(a, IDIOMS[1]) as shell:
            lose(race, a, "data")
            shell.run(ending)
            assert shell.run("echo text > data")

    with racing() as race:
        check_all(check, [("flock -u 9",), ("exec 9>&-",)])


def test_lock_of_an_ancestor_does_not_replace_a_lost_lock():
    with racing("files") as race:
        a, b = hosts_with_files(race)
        with Shell(a, IDIOMS[0]) as shell:
            lose(race, a, "data")
            a.flock("data")
            check_refused(shell, b)


def test_cluster_refuses_a_descendants_change_that_arrives_after_a_break():
    def check(change):
        a, b = hosts_with_files(race)
        with Shell(a, IDIOMS[0]) as shell:
            race.gate.hold(COMMAND)
            shell.send(change)
            wait_for(race.gate.held_requests)
            race.break_lock(b, "data")
            race.gate.deliver()
            assert not shell.succeeded() and b.read("data") == b"start"

    with racing("files") as race:
        check_all(check, itertools.product(CHANGES))


def test_cluster_refuses_a_daemons_change_after_its_inherited_lock_is_broken():
    with racing("files") as race:
        a, b = hosts_with_files(race)
        with Shell(a, f"flock lock setsid --fork bash -c '{LOOP}'") as shell:
            shell.process.wait(60)
            check_write_in_flight_at_a_break_fails(race, shell, b)


def check_write_in_flight_at_a_break_fails(race, shell, other_host):
    race.gate.hold(COMMAND)
    shell.send("echo stale >> data")
    wait_for(race.gate.held_requests)
    race.break_lock(other_host, "lock")
    race.gate.deliver()
    assert not shell.succeeded() and other_host.read("data") == b"start"


def test_lock_fences_its_holder_after_a_change_by_another_process():
    """That change files the lock under the process that acts for it, which can exit later."""
    def check(script, locker_exits):
        a, b = hosts_with_files(race)
        with Shell(a, script) as shell:
            a.write("unrelated", b"text")
            assert not locker_exits or shell.run("kill $PPID; while [ -e /proc/$PPID/cwd ]; do sleep 0.01; done")
            check_write_in_flight_at_a_break_fails(race, shell, b)

    with racing("files") as race:
        check_all(check, [(f"flock lock bash -c '{LOOP}'", False), (f"exec 9>>lock; flock 9; {LOOP}", False),
                          (f"flock lock bash -c '{LOOP}'", True)])


def test_write_reads_nothing_about_other_holders():
    def reads_for_writes():
        counts = []
        for _ in range(2):
            for _ in range(20):
                os.pwrite(fd, b"x", 0)
            counts.append(int(Path(f"/proc/{race.mounts[0].daemon()}/io").read_text("utf-8").split()[5]))
        return counts[1] - counts[0]

    with racing("files") as race:
        a, _ = hosts_with_files(race)
        fd = a.open("data")
        alone = reads_for_writes()
        # More holders than the process cache has entries.
        holders = [subprocess.Popen(["flock", "-sF", a.path("lock"), "sh", "-c", "echo; exec sleep 600"],
                                    stdout=subprocess.PIPE) for _ in range(300)]
        try:
            assert all(holder.stdout.readline() for holder in holders)
            assert reads_for_writes() < alone + 20 * 30
        finally:
            for holder in holders:
                holder.kill()
                holder.communicate()


def test_every_descriptor_that_locked_is_lost():
    with racing("files") as race:
        a, _ = hosts_with_files(race)
        fds = [a.open("data") for _ in range(4)]
        for fd in fds:
            fcntl.lockf(fd, fcntl.LOCK_EX)
        kill(race.mounts[0])
        os.fsync(fds[0])
        lose(race, a, "data")
        assert {attempt(os.fsync, fd) for fd in fds} == {attempt(os.write, fd, b"x") for fd in fds} == {"ESTALE"}


def test_new_descriptor_locks_while_the_lost_one_is_open():
    def check(lock):
        a, b = hosts_with_files(race)
        lock(old := a.open("data"), fcntl.LOCK_EX)
        lose(race, a, "data")
        lock(new := a.open("data"), fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert [attempt(os.write, fd, b"x") for fd in (old, new)] == ["ESTALE", "ok"]
        os.truncate(a.path("data"), 1)
        a.close(old)
        race.settle()
        assert attempt(lock, b.open("data"), fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"

    for options in MOUNTS[:2]:
        with racing(options) as race:
            check_all(check, itertools.product(LOCKS))


def test_change_that_waits_in_the_kernel_during_a_loss_fails():
    """Another process occupies the directory.  Another thread notices the loss and closes the lock file."""
    with racing("files,dircache=60s") as race:
        a, b = hosts_with_files(race)
        with Shell(a) as other:
            fd, directory = a.flock("lock"), a.open("", os.O_RDONLY)
            race.gate.hold(COMMAND)
            other.send(": > unrelated")
            wait_for(race.gate.held_requests)
            rename = Call(lambda: os.rename("new", "data", src_dir_fd=directory, dst_dir_fd=directory))
            wait_for(lambda: ") D " in Path(f"/proc/self/task/{rename.native_id}/stat").read_text("utf-8"))
            lose(race, a, "lock")
            assert attempt(os.fsync, fd) == "ESTALE"
            a.close(fd)
            race.gate.deliver()
            assert outcome(rename) != "ok" and b.read("data") == b"start"
            a.rename("new", "data")


def test_change_that_a_stopped_daemon_has_not_read_fails_after_a_loss():
    with racing("files," + SHORT_SESSION, "files") as race:
        a, b = hosts_with_files(race)
        a.flock("lock")
        fd = a.open("data")
        pids = [race.mounts[0].process.pid, race.mounts[0].daemon()]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        try:
            wait_for(lambda: all(") T " in Path(f"/proc/{pid}/stat").read_text("utf-8") for pid in pids))
            write = Call(os.write, fd, b"stale")
            wait_for(lambda: is_blocked(os.getpid()))
            fcntl.flock(b.open("lock"), fcntl.LOCK_EX)
        finally:
            for pid in reversed(pids):
                os.kill(pid, signal.SIGCONT)
        assert outcome(write) != "ok"
        race.settle()
        assert b.read("data") == b"start"


def test_loss_of_another_process_fails_no_change():
    def check(locked):
        a, _ = hosts_with_files(race)
        with Shell(a, f"exec 9>>theirs; flock 9; {LOOP}"):
            if locked:
                a.flock(locked)
            write = race.gate.start_held(os.write, a.open("data"), b"text")
            lose(race, a, "theirs")
            race.gate.deliver()
            assert outcome(write) == "ok"

    with racing("files") as race:
        check_all(check, [(None,), ("data",), ("lock",)])


def test_former_lease_holder_can_write_the_name_but_not_renew():
    def check(change):
        a, b = race.hosts()
        a.close(a.open("job", EXCL))
        lose(race, a, "job")
        with Shell(a) as shell:
            assert not shell.run("echo renew > job") and not shell.run("touch job") and not b.names()
            assert shell.run(change)
        wait_for(b.names)

    with racing("ttl=10m") as race:
        check_all(check, [("echo text | cat > job",), (": > job",), ("(flock 9; echo text >&9) 9>>job",),
                          ("flock job touch job",)])

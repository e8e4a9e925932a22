"""A waiter's descriptor reaches the file that it locked, and a file has one queue under all of its names."""
import fcntl
import itertools
import os
import subprocess

from blocking_calls import Call
from cluster import wait_for
from daemon_crash import kill
from mountlib import Helper
from other_users import OTHER_USER, USER, as_user
from races import EXCL, WINDOW_S, attempt, check_all, outcome, racing, snapshot

# seconds: 5
OPTIONS = None
CREATE = os.O_CREAT | os.O_RDWR


def stat_name(host):
    os.stat(host.path("job"))


def open_name(host):
    host.close(host.open("job", os.O_RDONLY))


def stat_all_names(host):
    for name in host.names():
        os.stat(host.path(name))


def check_waiter_avoids_the_new_file(options, contents, vacate):
    """The holder vacates the name `job`, a new holder locks a new `job`, and the waiter's host looks that name up.

    The waiter may get the old file, fail with ESTALE, or wait for the new holder.  It must not share the new file."""
    with racing(options) as race:
        def check(lock, look_up):
            a, b = race.hosts()
            old = b.flock("job")
            if contents:
                os.write(old, contents)
            fd = a.open("job", CREATE)
            waiter = race.queue(lock, fd, fcntl.LOCK_EX)
            vacate(b)
            new = b.open("job", CREATE)
            if attempt(fcntl.flock, new, fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN":
                # The removal has passed the lock of the name to the waiter.
                assert outcome(waiter) == "ok"
                return
            os.write(new, b"new holder")
            look_up(a)
            b.close(old)
            waiter.join(WINDOW_S)
            if not waiter.is_alive() and outcome(waiter) == "ok":
                attempt(os.pwrite, fd, b"waiter", 0)
                assert os.fstat(fd).st_ino != os.stat(a.path("job")).st_ino, "two descriptors hold the new file"
            fcntl.flock(new, fcntl.LOCK_UN)
            result = outcome(waiter)
            assert result in ("ok", "ESTALE"), f"the wait returned {result}"
            attempt(lock, fd, fcntl.LOCK_UN)
            assert b.read("job") == b"new holder", f"the new file contains {b.read('job')}"

        check_all(check, itertools.product((fcntl.flock, fcntl.lockf), (stat_name, open_name, stat_all_names)))


def rename_away(host):
    host.rename("job", "job.done")


def remove(host):
    host.unlink("job")


def test_waiter_for_a_renamed_empty_lock_does_not_reach_the_new_file():
    check_waiter_avoids_the_new_file("", b"", rename_away)


def test_waiter_for_a_renamed_file_does_not_reach_the_new_file():
    for options in "", "files":
        check_waiter_avoids_the_new_file(options, b"old holder", rename_away)


def test_waiter_for_a_removed_file_does_not_reach_the_new_file():
    for options, contents in ("", b""), ("", b"old holder"), ("files", b"old holder"):
        check_waiter_avoids_the_new_file(options, contents, remove)


def test_descriptor_opened_after_a_rename_does_not_follow_a_waiter():
    with racing() as race:
        a, b = race.hosts()
        old = b.flock("job")
        waiter = race.queue(fcntl.flock, a.open("job", CREATE), fcntl.LOCK_SH)
        rename_away(b)
        late = a.open("job", CREATE)
        b.close(old)
        assert outcome(waiter) == "ok"
        fcntl.flock(late, fcntl.LOCK_SH | fcntl.LOCK_NB)
        assert attempt(fcntl.flock, b.open("job", CREATE), fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"


def test_threads_that_lock_before_and_after_a_rename_lock_one_file():
    with racing() as race:
        a, b = race.hosts()
        old = b.flock("job")
        fd = a.open("job", CREATE)
        waiter = race.queue(fcntl.lockf, fd, fcntl.LOCK_EX, 1, 0)
        rename_away(b)
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 1)
        b.close(old)
        assert outcome(waiter) == "ok"
        for byte in 0, 1:
            result = attempt(fcntl.lockf, b.open("job", CREATE), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, byte)
            assert result == "EAGAIN", f"another host has locked byte {byte}"
        fcntl.flock(b.open("job.done"), fcntl.LOCK_EX)


def test_waiter_gets_its_descriptors_file_after_the_renamed_file_is_replaced():
    with racing() as race:
        a, b = race.hosts()
        b.flock("job")
        fd = a.open("job", CREATE)
        waiter = race.queue(fcntl.lockf, fd, fcntl.LOCK_EX, 1, 0)
        rename_away(b)
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 1)
        os.write(fd, b"text")
        b.write("next", b"text")
        b.rename("next", "job.done")
        assert outcome(waiter) == "ok"
        assert attempt(fcntl.lockf, b.open("job"), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 0) == "EAGAIN"


def test_removal_of_a_renamed_file_fails_only_a_waiter_whose_descriptor_has_that_file():
    def check(has_other_file, crashes):
        a, b = race.hosts()
        old = b.flock("job")
        fd, other = a.open("job", CREATE), a.open("job")
        waiter = race.queue(fcntl.flock, fd, fcntl.LOCK_EX)
        os.write(old, b"old")
        if not has_other_file:
            stat_name(a)
        rename_away(b)
        if has_other_file:
            b.write("job", b"new")
            fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB)  # The grant binds both descriptors to the new file.
            fcntl.flock(other, fcntl.LOCK_UN)
        if crashes:
            kill(race.mounts[0])
            race.settle()
        b.unlink("job.done")
        results = outcome(waiter), attempt(fcntl.flock, b.open("job", CREATE), fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert results == (("ok", "EAGAIN") if has_other_file else ("ESTALE", "ok")), results

    with racing() as race:
        check_all(check, itertools.product((False, True), repeat=2))


def test_owner_ignores_a_grant_on_another_file_that_is_replaced():
    def replace(_, b):
        b.write("next", b"text")
        b.rename("next", "job.done")

    check_grant_on_another_file(replace)


def test_owner_ignores_a_grant_on_another_file_that_is_linked():
    def link(a, b):
        b.link("job.done", "second")
        stat_all_names(a)

    check_grant_on_another_file(link)


def test_owner_ignores_a_grant_on_another_file_that_is_renamed():
    check_grant_on_another_file(lambda a, _: a.rename("job.done", "job.old"))


def check_grant_on_another_file(use_other_file):
    """One thread holds `job`.  The mount has yet to withdraw another thread's grant on `job.done`."""
    with racing() as race:
        a, b = race.hosts()
        old = b.flock("job")
        fd = a.open("job", CREATE)
        waiter = race.queue(fcntl.lockf, fd, fcntl.LOCK_EX, 1, 0)
        rename_away(b)
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 1)
        race.gate.hold_queries(a.lock_name("job"))
        b.close(old)
        wait_for(race.gate.held_requests)
        race.gate.hold()
        use_other_file(a, b)
        race.settle()
        race.gate.deliver()
        assert outcome(waiter) == "ok"
        for byte in 0, 1:
            result = attempt(fcntl.lockf, b.open("job", CREATE), fcntl.LOCK_EX | fcntl.LOCK_NB, 1, byte)
            assert result == "EAGAIN", f"another host has locked byte {byte}"
        fcntl.lockf(fd, fcntl.LOCK_UN)
        fcntl.lockf(b.open("job", CREATE), fcntl.LOCK_EX | fcntl.LOCK_NB)


def test_owner_ignores_a_grant_on_another_file_at_its_former_path():
    def rename_directory(_, b, fd):
        b.rename("old", "new")
        b.mkdir("old")
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 2, 1)

    def rename_file(a, b, fd):
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 1)
        os.write(fd, b"text")
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, 5)
        fcntl.lockf(fd, fcntl.LOCK_UN, 1, 5)
        b.mkdir("new")
        a.rename("old/job", "new/job")

    def check(lock_and_move, crashes):
        a, b = race.hosts()
        b.mkdir("old")
        old = b.flock("old/job")
        fd = a.open("old/job", CREATE)
        waiter = race.queue(fcntl.lockf, fd, fcntl.LOCK_EX, 1, 0)
        b.rename("old/job", "aside")
        lock_and_move(a, b, fd)
        b.rename("aside", "old/job")
        if crashes:
            kill(race.mounts[0])
            a.names()
        race.gate.hold_queries(a.lock_name("old/job"))
        b.close(old)
        wait_for(race.gate.held_requests)
        race.gate.hold()
        b.write("next", b"text")
        b.rename("next", "old/job")
        race.settle()
        race.gate.deliver()
        assert (outcome(waiter), attempt(os.fsync, fd)) == ("ok", "ok")
        rival = b.open("new/job", CREATE)
        for byte in 0, 1:
            result = attempt(fcntl.lockf, rival, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, byte)
            assert result == "EAGAIN", f"another host has locked byte {byte}"
        fcntl.lockf(fd, fcntl.LOCK_UN)
        fcntl.lockf(rival, fcntl.LOCK_EX | fcntl.LOCK_NB)

    with racing() as race:
        check_all(check, itertools.product((rename_directory, rename_file), (False, True)))


def test_earlier_range_follows_the_holders_rename():
    def check(has_contents, crashes):
        a, b = race.hosts()
        fd = a.open("job", CREATE)
        for byte in 0, 5:
            fcntl.lockf(fd, fcntl.LOCK_EX, 1, byte)
        fcntl.lockf(fd, fcntl.LOCK_UN, 1, 5)
        if has_contents:
            os.write(fd, b"text")
        rename = race.gate.start_applied(a.rename, "job", "job.done")
        if crashes:
            kill(race.mounts[0])
        race.gate.release()
        rename.returned()
        race.settle()
        rival = b.open("job.done")
        assert (attempt(os.fsync, fd), attempt(fcntl.lockf, rival, fcntl.LOCK_EX | fcntl.LOCK_NB)) == ("ok", "EAGAIN")
        fcntl.lockf(fd, fcntl.LOCK_UN)
        fcntl.lockf(rival, fcntl.LOCK_EX | fcntl.LOCK_NB)

    with racing() as race:
        check_all(check, itertools.product((False, True), repeat=2))


def test_late_check_of_a_grant_keeps_another_threads_lock_on_a_renamed_file():
    with racing() as race:
        a, b = race.hosts()
        remote = b.open("job", CREATE)
        fcntl.lockf(remote, fcntl.LOCK_EX)
        fd = a.open("job", CREATE)
        a.open("job")  # With a second descriptor, the mount checks where the waiter's grant is.
        waiter = race.queue(fcntl.lockf, fd, fcntl.LOCK_EX)
        os.write(remote, b"text")
        race.gate.hold_queries(a.lock_name("job"))
        fcntl.lockf(remote, fcntl.LOCK_UN)
        wait_for(race.gate.held_requests)
        race.gate.hold()
        fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        a.rename("job", "job.done")
        rival = race.queue(fcntl.lockf, b.open("job.done"), fcntl.LOCK_EX)
        race.gate.deliver()
        wait_for(lambda: not (waiter.is_alive() and rival.is_alive()))
        assert rival.is_alive(), "another host has locked the file"
        assert (outcome(waiter), attempt(os.fsync, fd)) == ("ok", "ok")
        fcntl.lockf(fd, fcntl.LOCK_UN)
        rival.returned()


def test_grant_to_a_second_thread_keeps_the_last_of_many_ranges():
    with racing() as race:
        a, b = race.hosts()
        last = 2 * 1030  # A response lists at most 1,024 holds.
        rival = b.open("job", CREATE)
        fcntl.lockf(rival, fcntl.LOCK_EX, 1, last + 1)
        fd = a.open("job", CREATE)
        waiter = race.queue(fcntl.lockf, fd, fcntl.LOCK_EX, 1, last + 1)
        for byte in range(0, last + 1, 2):
            fcntl.lockf(fd, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, byte)
        fcntl.lockf(rival, fcntl.LOCK_UN, 1, last + 1)
        assert outcome(waiter) == "ok"
        assert attempt(fcntl.lockf, rival, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, last) == "EAGAIN"


def test_holder_of_a_vacated_name_does_not_follow_the_renamed_lease():
    with racing() as race, race.client() as client:
        a, b = race.hosts()
        client.open_session()
        old, new = a.lock_name("old"), a.lock_name("new")
        token = client.acquire(old, "client")["token"]
        fd = a.open("old")
        waiter = race.queue(fcntl.flock, fd, fcntl.LOCK_EX)
        assert client.command("rename", [old, new], f8=token)["code"] == "ok"
        waiter.returned()
        later = Call(fcntl.flock, a.open("new"), fcntl.LOCK_EX)
        fcntl.flock(fd, fcntl.LOCK_UN)
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert client.release(new, token)["code"] == "ok"
        later.returned()
        os.write(fd, b"waiter")
        a.close(fd)
        assert b.read("old") == b"waiter"


def lock_name_of_renamed_lease(race, a, b, mode):
    """Return the descriptor of the lease `job.done`, and two others of which the first holds its former name."""
    lease = b.open("job", EXCL)
    locked, other = a.open("job"), a.open("job")
    waiter = race.queue(fcntl.lockf, locked, mode)
    rename_away(b)
    waiter.returned()
    return lease, locked, other


def test_descriptor_keeps_the_vacated_name_between_its_locks():
    def check(lock, restarts):
        a, b = race.hosts()
        b.open("job", EXCL)
        fd = a.open("job")
        waiter = race.queue(lock, fd, fcntl.LOCK_EX)
        rename_away(b)
        waiter.returned()
        lock(fd, fcntl.LOCK_UN)
        if restarts:
            kill(race.mounts[0])
        os.stat(a.path("job.done"))
        b.unlink("job.done")
        lock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert attempt(lock, b.open("job", CREATE), fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"

    with racing() as race:
        check_all(check, itertools.product((fcntl.flock, fcntl.lockf), (False, True)))


def test_late_rename_event_does_not_move_the_holder_of_a_vacated_name():
    with racing("dirwatch", "") as race:
        a, b = race.hosts()
        b.open("job", EXCL)
        fd = a.open("job")
        race.gate.pause_events()
        rename_away(b)
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        b.unlink("job.done")
        race.gate.release()
        race.settle()
        fcntl.flock(fd, fcntl.LOCK_UN)
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert attempt(fcntl.flock, b.open("job", CREATE), fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"


def write_while_vacated(race, host, fd, data, command, restarts=False):
    """Write to "job" while another process's lease leaves that name through a shell command."""
    with Helper(stranger=True) as lessee:
        lessee.ok(f"cd {host.path('')}; set -C; : >job")
        race.gate.hold_queries(host.lock_name("job"))
        writer = Call(os.write, fd, data)
        wait_for(race.gate.held_requests)
        race.gate.hold()
        lessee.ok(command)
        if restarts:
            kill(race.mounts[0])
        race.gate.deliver()
        assert outcome(writer) == "ok"


def test_write_stores_a_file_if_another_process_vacates_the_name_meanwhile():
    def check(command, flags, restarts):
        a, b = race.hosts()
        write_while_vacated(race, a, a.open("job", CREATE | flags), b"text\n", command, restarts)
        assert b.read("job") == b"text\n"

    with racing("ttl=10m,timeout=10m,dircache=1h") as race:
        check_all(check, itertools.product(("mv job job.done", "rm job"), (0, os.O_APPEND), (False, True)))


def open_as_former_holder(race, host):
    os.write(host.open("job", EXCL), b"note\n")  # After a command, no text would be stored.
    race.break_lock(host, "job")
    race.settle()
    return host.open("job", CREATE)


def test_former_holders_split_renewal_fails_if_another_process_vacates_the_name_meanwhile():
    def check(restarts):
        a, _ = race.hosts()
        fd = open_as_former_holder(race, a)
        write_while_vacated(race, a, fd, b"text\nren", "rm job", restarts)
        assert attempt(os.write, fd, b"ew\n") == "ESTALE"

    with racing("ttl=10m,timeout=10m,dircache=1h") as race:
        check_all(check, ((False,), (True,)))


def test_replayed_write_does_not_repeat_a_part_of_a_former_holders_renewal():
    with racing("ttl=10m,timeout=10m,dircache=1h") as race:
        a, b = race.hosts()
        fd = open_as_former_holder(race, a)
        os.write(fd, b"text\nre")
        writer = race.gate.start_held(os.write, fd, b"n")
        race.gate.hold()
        kill(race.mounts[0])
        race.gate.deliver()
        assert outcome(writer) == "ok"
        assert b.read("job") == b"text\nren"
        assert attempt(os.write, fd, b"ew\n") == "ESTALE"


def test_holder_of_a_vacated_name_cannot_change_the_lease_through_a_second_descriptor():
    def check(mode, becomes_file):
        a, b = race.hosts()
        lease, _, other = lock_name_of_renamed_lease(race, a, b, mode)
        os.write(lease, b"text")
        if becomes_file:
            os.fchmod(lease, 0o640)
        assert attempt(os.write, other, b"waiter") == "ESTALE"
        assert attempt(os.ftruncate, other, 1) == ("ESTALE" if options else "EPERM")
        os.fchmod(lease, 0o600)
        fcntl.lockf(other, fcntl.LOCK_EX)
        os.write(other, b"waiter")
        fcntl.lockf(other, fcntl.LOCK_UN)
        assert (b.read("job"), b.read("job.done")) == (b"waiter", b"text")

    for options in "", "files":
        with racing(options, "") as race:
            check_all(check, itertools.product((fcntl.LOCK_EX, fcntl.LOCK_SH), (False, True)))


def test_reopening_a_vacated_name_with_o_trunc_succeeds_only_if_it_leaves_the_name_empty():
    def check(writer, expected):
        a, b = race.hosts()
        lease, locked, _ = lock_name_of_renamed_lease(race, a, b, fcntl.LOCK_EX)
        os.write(lease, b"text")
        if writer:
            os.write(locked if writer == "holder" else b.open("job", os.O_RDWR | os.O_CREAT), b"new")
        result = attempt(lambda: a.fds.add(os.open(f"/proc/self/fd/{locked}", os.O_WRONLY | os.O_TRUNC)))
        assert attempt(fcntl.lockf, b.open("job", os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"
        os.fchmod(lease, 0o640)
        contents = a.read("job") if os.path.exists(a.path("job")) else b""
        assert (result, contents) == expected, (result, contents)
        assert b.read("job.done") == b"text"

    with racing("files", "") as race:
        check_all(check, [(None, ("ok", b"")), ("holder", ("ok", b"")), ("other host", ("ESTALE", b"new"))])


def test_descriptor_of_a_remote_lease_stays_with_the_file_that_it_has_used():
    uses = {"read": lambda fd: os.pread(fd, 1, 0), "write": lambda fd: os.write(fd, b"old"),
            "ftruncate": lambda fd: os.ftruncate(fd, 1), "none": lambda fd: None}

    def check(use):
        a, b = race.hosts()
        lease = b.open("job", CREATE | os.O_EXCL)
        fd = a.open("job", os.O_RDWR)
        fcntl.lockf(lease, fcntl.LOCK_EX)  # The lease becomes a small file.
        uses[use](fd)
        os.unlink(b.path("job"))
        fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
        assert attempt(fcntl.flock, b.open("job", CREATE), fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"
        results = attempt(os.write, fd, b"new"), attempt(os.rename, a.path("job"), a.path("moved"))
        assert results == (("ok", "ok") if use == "none" else ("ESTALE", "EBUSY")), results

    with racing() as race:
        check_all(check, [(use,) for use in uses])


def test_later_lock_on_a_vacated_name_does_not_let_its_holder_change_the_lease():
    with racing("files", "") as race:
        a, b = race.hosts()
        _, _, other = lock_name_of_renamed_lease(race, a, b, fcntl.LOCK_SH)
        fcntl.flock(a.open("job"), fcntl.LOCK_SH)
        assert attempt(os.write, other, b"waiter") == "ESTALE"


def test_attribute_changes_reach_the_vacated_name_despite_a_later_lock():
    def check(lock):
        a, b = race.hosts()
        lease, locked, _ = lock_name_of_renamed_lease(race, a, b, fcntl.LOCK_SH)
        later = a.open("job")
        lock(later, fcntl.LOCK_SH)
        os.write(lease, b"text")
        os.fchmod(lease, 0o640)
        assert attempt(os.truncate, f"/proc/self/fd/{locked}", 1) == "ok"
        assert attempt(os.fchmod, locked, 0o600) == "ok"
        lock(later, fcntl.LOCK_UN)
        fcntl.lockf(locked, fcntl.LOCK_UN)
        assert snapshot(b) == {"job": ("-rw-------", b"\0"), "job.done": ("-rw-r-----", b"text")}

    for options in "", "files":
        with racing(options, "") as race:
            check_all(check, [(fcntl.flock,), (fcntl.lockf,)])


def test_another_users_write_to_a_renamed_lease_leaves_the_holder_at_the_vacated_name():
    with racing("files", "") as race:
        a, b = race.hosts()
        _, locked, other = lock_name_of_renamed_lease(race, a, b, fcntl.LOCK_EX)
        subprocess.run(["echo", "text"], stdout=other, user=65534, check=True)
        os.write(locked, b"waiter")
        fcntl.lockf(locked, fcntl.LOCK_UN)
        assert b.read("job") == b"waiter"


def linked_lease(host):
    """Create a lease with two names.  The first lock request on the descriptor makes it an ordinary file."""
    fd = host.open("first", EXCL)
    host.link("first", "second")
    return fd


def test_waiter_at_a_second_name_is_granted_before_a_later_request():
    with racing("files") as race:
        a, b = race.hosts()
        fd = linked_lease(a)
        earlier_fd = b.open("second")
        earlier = race.queue(fcntl.lockf, earlier_fd, fcntl.LOCK_EX)
        fcntl.flock(fd, fcntl.LOCK_EX)
        later = race.queue(fcntl.flock, a.open("first"), fcntl.LOCK_EX)
        fcntl.flock(fd, fcntl.LOCK_UN)
        wait_for(lambda: not (earlier.is_alive() and later.is_alive()))
        assert later.is_alive(), f"the later request returned {outcome(later)} first"
        earlier.returned()
        fcntl.lockf(earlier_fd, fcntl.LOCK_UN)
        later.returned()


def test_cycle_through_a_second_name_fails_with_edeadlk():
    def lock_both(first, second):
        fcntl.lockf(first, fcntl.LOCK_EX)
        try:
            fcntl.lockf(second, fcntl.LOCK_EX)
        finally:
            fcntl.lockf(first, fcntl.LOCK_UN)

    with racing("files") as race:
        a, b = race.hosts()
        b.write("other", b"text")
        fd = linked_lease(a)
        threads = [race.queue(lock_both, b.open("other"), b.open("second")), Call(lock_both, fd, a.open("other"))]
        wait_for("the threads to exit", 30, lambda: not any(thread.is_alive() for thread in threads))
        results = sorted(map(outcome, threads))
        assert results in (["EDEADLK", "ok"], ["EDEADLOCK", "ok"]), results  # Python has two names for the errno.


def test_former_waiter_owns_its_lock_in_a_sticky_directory_after_a_remote_link():
    def check(name):
        a, b = race.hosts()
        os.chmod(b.path(), 0o1777)
        old = b.open("job", CREATE)
        as_user(OTHER_USER, fcntl.flock, old, fcntl.LOCK_EX)
        waiter = race.queue(as_user, USER, fcntl.flock, a.open("job"), fcntl.LOCK_EX)
        b.close(old)
        waiter.returned()
        as_user(USER, b.link, "job", "second")
        assert os.stat(b.path(name)).st_uid == USER
        result = attempt(as_user, USER, a.unlink, name)
        assert result == "ok", f"unlink returned {result}"

    with racing() as race:
        check_all(check, (("job",), ("second",)))


def test_descriptor_that_locks_the_former_name_of_a_lease_does_not_follow_its_file():
    """Another host publishes its temporary file, and the descriptor's host renames that file again."""
    def check(lock, name):
        a, b = race.hosts()
        os.mkdir(a.path("sub"))
        lease = b.open("job", EXCL)
        fd = a.open("job", os.O_RDWR)
        os.write(lease, b"original")
        b.rename("job", "moved")
        lock(fd, fcntl.LOCK_EX)
        a.rename("moved", name)
        assert os.pread(fd, 8, 0) != b"original", "the descriptor reads a file that it has not locked"
        os.pwrite(fd, b"replaced", 0)
        assert (b.read("job"), b.read(name)) == (b"replaced", b"original")
        assert (attempt(b.flock, "job"), attempt(b.flock, name)) == ("EAGAIN", "ok")

    with racing("", "files") as race:
        check_all(check, itertools.product((fcntl.flock, fcntl.lockf), ("last", "sub/last")))

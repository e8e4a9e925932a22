"""A call fails only for a cause that applies to its descriptor, and with the error of that cause."""
import fcntl
import os

from blocking_calls import Call
from cluster import wait_for
from daemon_crash import kill
from gate import QUERY
from race_steps import lose
from races import attempt, outcome, racing

OPTIONS = None


def lock_through_ended_lease(host, other_host):
    """Return a descriptor that was opened on another host's lease, and has locked the name after its release."""
    other_host.create("data")
    fd = host.open("data")
    other_host.unlink("data")
    fcntl.flock(fd, fcntl.LOCK_EX)
    return fd


def test_holder_touches_a_descriptor_of_an_ended_lease():
    with racing() as race:
        os.utime(lock_through_ended_lease(*race.hosts()))


def test_holder_stats_a_descriptor_of_a_lease_after_a_file_has_left_the_name():
    with racing() as race:
        a, b = race.hosts()
        b.create("data")
        fd = a.open("data")
        b.unlink("data")
        writer = b.open("data", os.O_CREAT | os.O_WRONLY)
        os.write(writer, b"text")
        b.close(writer)
        a.open("data")  # Keeps the file's inode at the name on this mount.
        b.unlink("data")
        fcntl.flock(fd, fcntl.LOCK_EX)
        held = os.fstat(fd)
        assert held.st_nlink == 1
        assert held.st_ino == os.fstat(a.open("data")).st_ino == os.fstat(fd).st_ino


def test_attribute_changes_report_a_lock_that_was_lost_through_a_descriptor_of_a_lease():
    with racing() as race:
        a, b = race.hosts()
        fd = lock_through_ended_lease(a, b)
        lose(race, a, "data")
        assert (attempt(os.fchmod, fd, 0o600), attempt(os.utime, fd)) == ("ESTALE", "ESTALE")


def test_descriptor_of_a_name_survives_a_lease_that_ends_during_its_write():
    for has_lost_lease in False, True:
        write_while_a_lease_ends(has_lost_lease)


def write_while_a_lease_ends(has_lost_lease):
    with racing() as race:
        a, b = race.hosts()
        if has_lost_lease:
            lease = a.open("data", os.O_CREAT | os.O_EXCL | os.O_RDWR)
            race.break_lock(a, "data")
            wait_for(lambda: attempt(os.fsync, lease) == "ESTALE")
        fd = a.open("data", os.O_CREAT | os.O_RDWR)
        b.create("data")
        write = race.gate.start_applied(os.write, fd, b"text")
        b.unlink("data")
        race.gate.release()
        assert outcome(write) == "EPERM"
        os.write(fd, b"text")
        assert b.read("data") == b"text"


def test_descriptor_of_a_shared_lease_is_stale_only_after_that_lease_has_ended():
    with racing() as race, race.client() as client:
        a, _ = race.hosts()
        client.open_session()
        shared = {"f2": 1, "f7": "other", "f9": 1, "f13": 600000, "f23": 0o644}
        token = client.command("acquire", [a.lock_name("data")], **shared)["token"]
        fd = a.open("data")
        fcntl.lockf(a.open("data"), fcntl.LOCK_SH)
        assert attempt(os.write, fd, b"text") == "EPERM"
        assert client.release(a.lock_name("data"), token)["code"] == "ok"
        assert attempt(os.write, fd, b"text") == "ESTALE"


def test_holder_through_an_ended_lease_changes_the_mode_during_a_partial_unlock():
    for options in "", "files":
        with racing(options, "") as race:
            for byte in 0, 1:
                a, b = race.hosts()
                b.create("data")
                fd = a.open("data")
                b.unlink("data")
                fcntl.lockf(fd, fcntl.LOCK_EX, 2)
                unlock = race.gate.start_held(fcntl.lockf, fd, fcntl.LOCK_UN, 1, byte)
                change = race.gate.start_held(os.fchmod, fd, 0o640)
                race.gate.release()
                assert (outcome(unlock), outcome(change)) == ("ok", "ok")
                assert os.stat(b.path("data")).st_mode & 0o777 == 0o640


def test_holder_writes_through_each_descriptor_of_a_lease_that_has_locked_the_name():
    with racing() as race:
        a, b = race.hosts()
        b.create("data")
        first, second = a.open("data"), a.open("data")
        b.unlink("data")
        fcntl.lockf(first, fcntl.LOCK_EX)
        fcntl.lockf(second, fcntl.LOCK_EX)
        os.ftruncate(second, 0)
        os.write(second, b"text")
        fcntl.lockf(second, fcntl.LOCK_UN)
        assert b.read("data") == b"text"


def test_link_finds_a_file_whose_lease_expires_during_the_call():
    with racing("files") as race, race.client() as client:
        client.open_session()
        results = {link_while_a_lease_expires(race, client, n_queries) for n_queries in range(16)}
        assert results == {"ok", "EPERM"}, results


def link_while_a_lease_expires(race, client, n_queries):
    a, b = race.hosts()
    name = a.lock_name("data")
    token = client.acquire(name, "other")["token"]
    b.write("data", b"text")
    race.gate.hold(QUERY)
    link = Call(a.link, "data", "second")
    for _ in range(n_queries):
        wait_for(lambda: race.gate.held_requests() or not link.is_alive())
        race.gate.deliver(QUERY)
    assert client.command("renew", [name], f8=token, f13=100)["code"] == "ok"
    wait_for(lambda: not client.tokens(name))
    race.gate.deliver()
    return outcome(link)


def test_holder_unlinks_a_name_that_got_a_file_during_a_failed_rename():
    with racing("files", "") as race, race.client() as client:
        a, b = race.hosts()
        other = b.open("data", os.O_CREAT | os.O_RDWR)
        fcntl.flock(other, fcntl.LOCK_SH)
        fd = a.open("data")
        fcntl.flock(fd, fcntl.LOCK_SH)
        rename = race.gate.start_held(a.rename, "data", "second")
        os.write(other, b"text")
        assert os.read(fd, 10) == b"text"
        race.gate.release()
        assert outcome(rename) == "EBUSY"
        client.open_session()
        assert client.command("remove", [a.lock_name("data")])["code"] == "ok"
        a.unlink("data")
        wait_for(lambda: len(client.tokens(a.lock_name("data"))) == 1)


def test_rename_leaves_a_lock_at_its_name_after_the_removal_of_a_linked_file():
    for crashes in False, True:
        rename_after_the_removal_of_a_linked_file(crashes)


def rename_after_the_removal_of_a_linked_file(crashes):
    with racing("files") as race, race.client() as client:
        a, b = race.hosts()
        name = a.lock_name("data")
        client.open_session()
        token = client.command("acquire", [name], f2=1, f7="other", f9=1, f23=0o644)["token"]
        fd = a.open("data")
        fcntl.flock(fd, fcntl.LOCK_SH)
        assert client.release(name, token)["code"] == "ok"
        os.write(fd, b"text")
        b.link("data", "second")
        os.stat(a.path("second"))
        b.unlink("second")
        b.unlink("data")
        b.write("data", b"next")
        if crashes:
            kill(race.mounts[0])
        assert len(client.tokens(name)) == 1
        assert attempt(a.rename, "data", "third") == "EBUSY"


def test_holder_through_a_removed_file_gets_ebusy_for_each_name_of_the_next_file():
    with racing() as race, race.client() as client:
        a, b = race.hosts()
        fd = a.open("data", os.O_CREAT | os.O_RDWR)
        os.write(fd, b"text")
        b.unlink("data")
        b.write("data", b"next")
        fcntl.flock(fd, fcntl.LOCK_EX)
        b.link("data", "second")
        for name in "data", "second":
            assert (attempt(a.unlink, name), attempt(b.unlink, name)) == ("EBUSY", "EPERM"), name
        assert len(client.tokens(a.lock_name("data"))) == 1
        fcntl.flock(fd, fcntl.LOCK_UN)
        a.unlink("second")


def test_unlink_beside_a_shared_lease_makes_only_earlier_descriptors_stale():
    with racing() as race, race.client() as client:
        a, _ = race.hosts()
        client.open_session()
        assert client.command("acquire", [a.lock_name("data")], f7="other", f9=1, f13=600000, f23=0o644)["token"]
        earlier = a.open("data")
        fcntl.flock(earlier, fcntl.LOCK_SH)
        a.unlink("data")
        later = a.open("data")
        assert (attempt(os.utime, earlier), attempt(os.utime, later)) == ("ESTALE", "EPERM")
        assert attempt(fcntl.flock, later, fcntl.LOCK_EX | fcntl.LOCK_NB) == "EAGAIN"
        fcntl.flock(later, fcntl.LOCK_SH)


def test_name_exists_while_its_lease_becomes_a_lock():
    for options in "", "files":
        with racing(options) as race:
            a, _ = race.hosts()
            fd = a.open("data", os.O_CREAT | os.O_EXCL | os.O_RDWR)
            lock = race.gate.start_held(fcntl.flock, fd, fcntl.LOCK_EX)
            assert os.path.exists(a.path("data"))
            race.gate.deliver()
            assert outcome(lock) == "ok"
            assert os.path.samestat(os.fstat(fd), os.stat(a.path("data")))
            os.fsync(fd)


def test_descriptor_of_a_removed_lock_cannot_create_a_file_on_a_files_mount():
    with racing("files", "") as race:
        a, b = race.hosts()
        fcntl.flock(b.open("data", os.O_CREAT | os.O_RDWR), fcntl.LOCK_SH)
        idle = a.open("data")
        fcntl.flock(a.open("data"), fcntl.LOCK_SH)
        a.unlink("data")
        assert (attempt(os.fchmod, idle, 0o600), attempt(os.write, idle, b"text")) == ("ESTALE", "ESTALE")


def test_read_of_a_holder_follows_a_concurrent_rename_of_its_lock():
    with racing() as race:
        a, b = race.hosts()
        fd = lock_through_ended_lease(a, b)
        rename = race.gate.start_applied(os.rename, a.path("data"), a.path("moved"))
        race.gate.hold_queries(a.lock_name("data"))
        read = Call(os.pread, fd, 100, 0)
        wait_for(race.gate.held_requests)
        race.gate.open()  # The response of the rename arrives while the query is still held.
        race.gate.resume()
        assert outcome(rename) == "ok"
        race.gate.deliver()
        assert outcome(read) == "ok"


def test_change_of_a_holder_follows_a_concurrent_rename_of_its_lock():
    with racing() as race:
        a, b = race.hosts()
        b.create("data")
        fd = a.open("data")  # The kernel serializes the calls only if they use the same inode.
        b.unlink("data")
        fcntl.flock(fd, fcntl.LOCK_EX)
        rename = race.gate.start_held(a.rename, "data", "moved")
        write = race.gate.start_held(os.write, fd, b"text")
        race.gate.release()
        assert outcome(rename) == outcome(write) == "ok"
        fcntl.flock(fd, fcntl.LOCK_UN)
        assert b.read("moved") == b"text"


def test_last_unlock_of_a_shared_hold_waits_for_the_release():
    with racing() as race:
        a, b = race.hosts()
        fd = a.flock("data")
        fcntl.lockf(fd, fcntl.LOCK_EX)
        fcntl.flock(fd, fcntl.LOCK_UN)
        unlock = race.gate.start_held(fcntl.lockf, fd, fcntl.LOCK_UN)
        unlock.join(0.2)
        assert unlock.is_alive()
        race.gate.release()
        assert outcome(unlock) == "ok"
        b.create("data")


def test_touch_of_a_removed_file_of_a_lease_fails_with_estale():
    with racing(other_options="files") as race, race.client() as client:
        a, b = race.hosts()
        b.write("data", b"text")
        client.open_session()
        assert client.acquire(a.lock_name("data"), "other", ttl_ms=600_000)["code"] == "ok"
        fd = a.open("data")
        b.unlink("data")
        assert attempt(os.utime, fd) == "ESTALE"

"""Only a well-formed open for writing locks in a wait directory, and no call creates a name of that form."""
import itertools
import os
import shutil
import subprocess

from cluster import wait_for
from races import EXCL, attempt, check_all, racing
from wait_dirs import Contended, pairs, probe, queue, take, take_by_flock, wait_name

# seconds: 8
OPTIONS = None
MALFORMED = ("", "3q", "-1s", "1s,", "never", "Forever", " 1s", ",shared", "1s,share", "1s,shared=1", "1s,limit",
             "1s,limit=", "1s,limit=0", "1s,limit=65536", "1s,limit=x", "1s,shared,limit=2", "1s,limit=2,shared",
             "1s,shared,shared", "9" * 30 + "s")
CREATORS = {
    "O_CREAT": lambda host, name: host.write(name, b"text"),
    "O_EXCL": lambda host, name: host.open(name, EXCL),
    "mkdir": lambda host, name: os.mkdir(host.path(name)),
    "mknod": lambda host, name: os.mknod(host.path(name)),
    "symlink": lambda host, name: os.symlink("text", host.path(name)),
    "link": lambda host, name: host.link("file", name),
    "link of a lease": lambda host, name: host.link("lease", name),
    "rename": lambda host, name: host.rename("file", name),
    "rename of a lease": lambda host, name: host.rename("lease", name),
    "rename of a directory": lambda host, name: host.rename("directory", name),
}


def test_malformed_name_fails_and_the_log_gives_the_form():
    with racing() as race:
        a, b = race.hosts()
        for form in "0", "0s", "5ms", "30s", "2m", "1h", "forever,shared", "0,limit=1", "1s,limit=65535":
            assert probe(a, "job", form) == "ok", form
            b.wait_free("job")
        assert "malformed" not in a.mount.process.text()
        for form in MALFORMED:
            assert attempt(take, a, "job", form, os.O_RDWR | os.O_CREAT) == "ENOENT", form
        wait_for(lambda: "use .wait=30s, .wait=0 or .wait=forever" in a.mount.process.text())
        assert b.names() == []


def test_no_call_creates_a_reserved_name():
    def check(options):
        with racing(options, "nowaitdirs") as race:
            a, b = race.hosts()
            a.write("file", b"text")
            a.create("lease")
            a.mkdir("directory")
            names = ".wait=1s", ".wait=", ".wait=3q", ".wait=1s.lock", ".wait=1s/job", ".wait=1s/.wait=1s"
            for name, (call, create) in itertools.product(names, CREATORS.items()):
                assert attempt(create, a, name) != "ok", (call, name)
            wait_for(lambda: b.names() == ["directory", "file", "lease"])
            assert probe(a, ".wait=1s") != "ok"
            for name in ".wait", ".waiting", "x.wait=1s":
                a.create(name)

    check_all(check, zip(("", "files", "persist")))


def test_calls_in_a_wait_directory_do_not_change_the_real_name():
    with racing() as race:
        a, b = race.hosts()
        a.write("job", b"text")
        name = wait_name("job")
        for call, *args in ((a.unlink, name), (a.rename, name, "new"), (a.link, name, "new"),
                            (os.chmod, a.path(name), 0), (os.rmdir, a.path(".wait=0")), (a.rename, ".wait=0", "new")):
            assert attempt(call, *args) != "ok", (call, args)
        assert (b.names(), b.read("job")) == (["job"], b"text")


def test_readers_and_backups_lock_nothing():
    with racing() as race:
        a, b = race.hosts()
        a.write("file", b"text")
        lock = Contended("job", a, a, b)
        for command in "find .", "ls -laR", "grep -rc text .", "tar cf - . | tar t":
            # With cwd=, vfork would block the thread of the gate, which the lookup needs.
            output = subprocess.run(f"cd {a.path()} && {command}", shell=True, capture_output=True, timeout=60).stdout
            assert b"file" in output and b".wait" not in output, (command, output)
        assert attempt(a.names, ".wait=forever") == "EACCES"
        for name in "job", "file", "free":
            for flags in 0, os.O_CREAT, os.O_TRUNC:
                assert attempt(take, a, name, "forever", os.O_RDONLY | flags) == "EACCES"
            os.fstat(take(a, name, flags=os.O_PATH))
        assert probe(b, "file") == probe(b, "free") == "ok"
        lock.finish()


def test_nowaitdirs_makes_the_names_ordinary():
    with racing("nowaitdirs", "") as race:
        plain, default = race.hosts()
        assert probe(plain, "job") == "ENOENT"
        plain.mkdir(".wait=0")
        plain.write(".wait=0/job", b"text")
        plain.create(".wait=3q")
        assert plain.names() == [".wait=0", ".wait=3q"]
        take(default, "job", "0", os.O_RDWR | os.O_TRUNC)
        assert attempt(plain.flock, "job") == "EAGAIN" and plain.read(".wait=0/job") == b"text"


def test_directory_lease_makes_an_open_wait():
    with racing() as race:
        for a, b in pairs(race):
            os.mkdir(b.path("job.lock"))
            assert probe(a, "job.lock") == "EAGAIN"
            waiter = queue(a, "job.lock")
            os.rmdir(b.path("job.lock"))
            os.fsync(waiter.result(60))
            assert attempt(os.mkdir, b.path("job.lock")) == "EEXIST"
            b.mkdir("ordinary")
            assert probe(a, "ordinary") == "EISDIR"


def test_open_inside_a_directory_lease_behaves_like_flock():
    def check(options, name):
        with racing(options) as race:
            for side, rival in itertools.product((0, 1), (0, 1)):
                results = []
                for call in take, take_by_flock:
                    hosts = race.hosts()
                    os.mkdir(hosts[0].path(name))
                    results.append((attempt(call, hosts[side], name + "/job"), probe(hosts[rival], name + "/job")))
                assert results[0] == results[1] and (not options or results[0] == ("ok", "EAGAIN")), (side, results)

    check_all(check, (("files", "new"), ("", "new.lock")))


def test_waiter_holds_its_name_after_a_rename_or_removal():
    changes = {"remove the file": lambda host: host.unlink("d/job"),
               "rename the file": lambda host: host.rename("d/job", "d/moved"),
               "replace the file": lambda host: (host.write("d/new", b"new"), host.rename("d/new", "d/job")),
               "rename the directory": lambda host: host.rename("d", "moved"),
               "remove the directory": lambda host: shutil.rmtree(host.path("d"))}

    def check(change, is_stored, side, waiting_side):
        a, b = hosts = race.hosts()
        a.mkdir("d")
        if is_stored:
            a.write("d/job", b"text")
        fd = take(a, "d/job")
        waiter = queue(hosts[waiting_side], "d/job")
        attempt(changes[change], hosts[side])
        race.settle()
        if waiter.done() and not waiter.exception():
            assert attempt(os.fsync, fd) == "ESTALE", "two opens of one name hold the lock"
        a.close(fd)
        if not b.names():
            assert waiter.exception(60), "a lock was granted in a removed directory"
            return
        assert not waiter.exception(60), waiter.exception()
        name = b.names()[0] + "/job"
        assert probe(a, name) == probe(b, name) == "EAGAIN", "the waiter does not hold the name that it opened"
        hosts[waiting_side].close(waiter.result())
        b.wait_free(name)

    for options in "", "files":
        with racing(options) as race:
            check_all(check, itertools.product(changes, (False, True), (0, 1), (0, 1)))


def test_open_follows_a_directory_that_another_host_has_replaced():
    with racing() as race:
        a, b = race.hosts()
        b.mkdir("d")
        assert probe(a, "d/job") == "ok"
        b.wait_free("d/job")
        os.rmdir(b.path("d"))
        assert probe(a, "d/job") == "ENOENT" and b.names() == []
        b.mkdir("d")
        Contended("d/job", a, b, a).finish()

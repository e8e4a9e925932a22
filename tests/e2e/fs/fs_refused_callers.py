"""A default mount refuses a lock to a caller that it cannot see or signal, and nothing else."""
import fcntl
import os
import subprocess
import tempfile
from pathlib import Path

from mountlib import NOBODY, Mount, Node, fails, in_child, program, say, show, take
from races import attempt
from shipped_mount import ShippedMount

# seconds: 5
OPTIONS = None


def started_by(*prefix):
    class StartedMount(ShippedMount):
        def argv(self):
            return [*prefix, *super().argv()]

        def close(self):
            subprocess.run(["umount", "-l", self.dir], check=False)  # unshare(1) passes no signal on.
            self.process.wait(60)
            super().close()

    return StartedMount


Sidecar = started_by("unshare", "--pid", "--fork", "--kill-child")
WithoutKill = started_by("setpriv", "--bounding-set", "-kill")


def check_refuses_every_lock(m, cause):
    def opened(name, flags):
        return lambda: os.close(os.open(m.path("d", name), flags))

    calls = {"O_EXCL": opened("new", os.O_CREAT | os.O_EXCL | os.O_WRONLY),
             "O_CREAT": opened("new", os.O_CREAT | os.O_RDONLY),
             "a file for writing": opened("file", os.O_RDWR),
             "wait directory": opened(".wait=1s/new", os.O_RDWR),
             "tree": opened(".holdfast", os.O_CREAT | os.O_EXCL | os.O_WRONLY),
             "mkdir": lambda: os.mkdir(m.path("d", "new.lock")),
             "symlink": lambda: os.symlink("42", m.path("d", "new.lock")),
             "link": lambda: os.link(m.path("d", "lease"), m.path("d", "new.lock")),
             "keep": lambda: say(m.path("d", "lease"), "keep " + show(m.path("d", "lease"))["token"])}
    with open(m.path("d", "file"), "rb") as f:
        calls |= {"flock": lambda: fcntl.flock(f, fcntl.LOCK_EX), "fcntl": lambda: fcntl.lockf(f, fcntl.LOCK_SH)}
        before = int(m.status()["refusals"])
        assert {name: attempt(call) for name, call in calls.items()} == dict.fromkeys(calls, "EPERM")
        with fails("EAGAIN"):  # .NET takes any other error for a grant.
            fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
    status = m.status()
    assert (status["reader_refusal"], status["last_refusal"]) == (cause, cause), status
    assert int(status["refusals"]) == before + len(calls) + 1, status
    assert sorted(os.listdir(m.path("d"))) == ["file", "lease"]


def check_allows_the_rest(m):
    assert Path(m.path("d", "file")).read_text(encoding="utf-8") == "text"
    os.mkdir(m.path("d", "directory"))
    os.symlink("file", m.path("d", "link"))
    token = show(m.path("d", "lease"))["token"]
    say(m.path("d", "lease"), f"renew 20m {token}")
    say(m.path("d", "lease"), f"release {token}")
    assert not os.path.exists(m.path("d", "lease"))


def check_refusals(mount_class, uid, cause, remedy):
    def prepare():
        Path(other.path("d", "file")).write_text("text", encoding="utf-8")
        take(other.path("d", "lease"))

    with tempfile.TemporaryDirectory(prefix="holdfast-fs-") as base:
        node = Node(base)
        try:
            with Mount("host=other", node.address) as other, mount_class("", node.address) as m:
                os.mkdir(other.path("d"))
                os.chmod(other.path("d"), 0o777)
                in_child(prepare, uid)
                assert m.status()["last_refusal"] == "none"
                in_child(lambda: check_refuses_every_lock(m, cause), uid)
                in_child(lambda: check_allows_the_rest(m), uid)
                assert any(f"cause={cause}" in line and remedy in line and "noprotect" in line
                           for line in m.process.text().splitlines()), m.process.text()
        finally:
            node.close()


def test_caller_outside_the_pid_namespace():
    check_refusals(Sidecar, None, "pid_namespace", "--pid host")


def test_other_user_without_cap_kill():
    check_refusals(WithoutKill, NOBODY, "permission", "CAP_KILL")


def test_caller_that_proc_does_not_show():
    """The mount has a new PID namespace, but the /proc of the old one."""
    script = '"$0" local "$1" -o data="$1.data"; flock "$1/job" true; grep refusal= "$1/.holdfast/status"; umount "$1"'
    with tempfile.TemporaryDirectory(prefix="holdfast-fs-") as base:
        os.mkdir(base + "/mnt")
        done = subprocess.run(["unshare", "--pid", "--fork", "--mount", "bash", "-c", script,
                               program("mount.holdfast"), base + "/mnt"], capture_output=True, text=True, timeout=60)
    assert done.stdout.split() == ["reader_refusal=proc", "last_refusal=proc"], done
    assert "not permitted" in done.stderr, done


def test_passed_descriptor_is_checked_again():
    with WithoutKill() as m, open(m.path("job"), "wb") as f:
        def lock():
            for call in fcntl.flock, fcntl.lockf:
                with fails("EPERM"):
                    call(f, fcntl.LOCK_EX)

        assert m.status()["reader_refusal"] == "none"
        in_child(lock, NOBODY)
        fcntl.flock(f, fcntl.LOCK_EX | fcntl.LOCK_NB)
        in_child(lambda: fcntl.flock(f, fcntl.LOCK_UN), NOBODY)
        assert m.status()["flock"] == "0"


def test_root_with_another_effective_user():
    """The mount signals a process only if the lock's user could."""
    def lock():
        os.seteuid(NOBODY)
        with fails("EPERM"):
            take(m.path("d", "job"))

    with ShippedMount() as m:
        os.mkdir(m.path("d"))
        os.chmod(m.path("d"), 0o777)
        in_child(lock)
        assert m.status()["last_refusal"] == "permission"
        in_child(lambda: take(m.path("d", "job")), NOBODY)


def test_noprotect_refuses_no_caller():
    with Sidecar("noprotect") as m, open(m.path("job"), "wb") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        take(m.path("lease"))
        status = m.status()
        assert (status["protect"], status["reader_refusal"], status["refusals"]) == ("no", "none", "0"), status

"""A lock that waits for its broken holder to stop, as that holder, watchers and users of the mount's socket see it."""
import fcntl
import os
import socket
import subprocess

from cluster import wait_for
from inotify import DELETE_SELF, Inotify
from mountlib import NOBODY, Mount, fails, program, show
from races import EXCL, attempt, racing
from wire import LEVEL, Client, decode, field, one

# seconds: 4
OPTIONS = None
IDLE = 1 << 26  # LOCK_F_IDLE.


class SocketClient(Client):
    """A user's session through the mount's socket."""

    def __init__(self, m, uid):
        path, key = (os.getxattr(m.dir, f"user.holdfast.{name}") for name in ("socket", "socket_key"))
        self.socket, self.buffer, self.extra = socket.socket(socket.AF_UNIX), b"", b""
        self.id = self.session_id = self.seq = 0
        os.seteuid(uid)
        try:
            self.socket.connect(path)
        finally:
            os.seteuid(0)
        self.send(field(2, field(1, 1) + field(2, 1) + field(5, LEVEL) + field(7, key)))
        self.receive()
        self.open_session()

    def broken_index(self):
        return one(decode(one(self.request(3, self.command_body("keepalive"), 60), 3)), 20)


def test_holder_without_protection_fails_its_calls_and_frees_the_lock():
    with racing() as race, race.client() as operator, Inotify() as watcher:
        a, b = race.hosts()
        operator.open_session()
        fds = {"flock": a.flock("flock"), "lease": a.open("lease", EXCL)}
        os.write(fds["lease"], b"renew")
        watcher.watch(b.path("lease"), DELETE_SELF)
        for name, fd in fds.items():
            assert operator.command("break", [a.lock_name(name)], f8=b.token(name))["code"] == "ok"
            wait_for(lambda: attempt(os.fsync, fd) == "ESTALE")
            assert attempt(os.write, fd, b"renew") == "ESTALE"
            for host in a, b:
                assert attempt(host.open, name, EXCL) == "EEXIST"
            with open(b.path(name), "rb") as rival, fails("EAGAIN"):
                fcntl.flock(rival, fcntl.LOCK_EX | fcntl.LOCK_NB)
        watcher.wait(DELETE_SELF)
        a.close(fds["flock"])
        wait_for(lambda: b.names() == ["lease"])


def test_user_confirms_only_its_own_stop():
    with Mount() as m, SocketClient(m, 0) as root, SocketClient(m, NOBODY) as user:
        os.mkdir(m.path("d"))
        os.chmod(m.path("d"), 0o777)
        for name, holder in ("d/root", root), ("d/user", user):
            token = holder.command("acquire", [name], f7="job", f9=2, f23=0o644)["token"]
            assert holder.broken_index() == 0
            assert root.command("break", [name], f8=token)["code"] == "ok"
            assert holder.broken_index() > 0 and show(m.path(name))["owner"] == "stopping/job"
        # The uid 0, which a command has by default, would match every user.
        assert user.command("confirm-stop", ["d/root"], f7="job")["code"] == "not held"
        assert user.command("confirm-stop", ["d/user"], f7="job")["code"] == "ok"
        assert os.listdir(m.path("d")) == ["root"]


def test_history_names_the_real_sender_of_a_release():
    with Mount() as m, SocketClient(m, NOBODY) as user:
        os.mkdir(m.path("d"))
        os.chmod(m.path("d"), 0o777)
        subprocess.run(["sh", "-c", 'set -C; : >"$0"', m.path("d/job")], user=NOBODY, check=True)
        token = int(show(m.path("d/job"))["token"])
        assert user.command("release", ["d/job"], f2=IDLE, f8=token, f36="forged")["code"] == "ok"
        argv = [program("holdfast"), "history", "--json", m.path("d/job")]
        wait_for(lambda: "nobody on" in subprocess.run(argv, capture_output=True, text=True, check=True).stdout)

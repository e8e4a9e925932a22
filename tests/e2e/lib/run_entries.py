"""Count the log entries of `holdfast run`, directly and through a mount's socket."""
import os
import shutil
import socket

from case_run import SECONDS, Bench
from cluster import Process, check, equal, wait_for
from proxy import LateAnswers
from wire import LEVEL, Client, decode, field, one

NOBODY = {"user": 65534, "group": 65534, "extra_groups": []}


class QuietBench(Bench):
    """A cluster without keepalives during the test, behind a relay that can lose responses."""

    def __init__(self, t, tls=False):
        self.t = t
        os.chmod(t.directory, 0o755)
        self.program = shutil.copy(t.program("holdfast"), t.directory)
        self.relay = LateAnswers()
        self.cluster = t.cluster(3, tls=tls)
        for node in self.cluster.nodes.values():
            port = t.free_port("127.0.0.1")
            self.relay.listen(node.client_port, port)
            node.start(options=("--listen", f"{node.raft_address},127.0.0.1:{port}"))
        self.cluster.wait_leader()
        wait_for("feature level 6", SECONDS, lambda: self.cluster.cli_json("status")["level"] >= 6)
        self.mount = self.cluster.mount("a", options="timeout=60s,session_ttl=60m")
        self.by_name = ("--cluster", self.cluster.addresses())
        if tls:
            self.by_name += ("--tls", self.cluster.tls("client/test"))

    def argv(self, *words, host=None):
        return super().argv("--ttl", "60m", *words)

    def counts(self):
        status = self.cluster.wait_leader().status(SECONDS)
        return status["holds"], status["waiters"], status["sessions"]

    def entries(self, *words, **options):
        """Return the number of log entries of one run, or None if an election added its own."""
        before = self.cluster.wait_leader().status(SECONDS)
        self.code(0, *words, "--", "true", **options)
        wait_for("the close of the session", SECONDS, lambda: self.counts()[2] <= before["sessions"])
        after = self.cluster.wait_leader().status(SECONDS)
        return after["applied_index"] - before["applied_index"] if before["term"] == after["term"] else None


def uncontended_run_acquires_with_the_open(bench):
    """The entries open and close the session.  A run with one lock releases it in a third."""
    path = bench.mount.path
    for words, user in (((path("a"),), {}), ((path("a"),), NOBODY), ((path("a"), path("b")), NOBODY),
                        (("--any", path("a"), path("b")), {}), ((*bench.by_name, "jobs/a"), {})):
        # Other entries, such as ticks, can only add to the count.
        counts = (bench.entries(*words, **user) for _ in range(5))
        wanted = 2 if words == (path("a"), path("b")) else 3
        check(wanted in counts, f"run {words} as {user} never took {wanted} log entries")
        equal(bench.counts()[:2], (0, 0), "holds and waiters after the run")


def finished_run_emits_a_release_event(bench):
    """Subscribers see a release."""
    events = Process(bench.t, "events", [bench.program, "events", *bench.by_name])

    def seen():
        bench.code(0, bench.mount.path("seen"), "--", "true")
        return "released" in events.text()

    wait_for("a release event", SECONDS, seen)
    check("session_ended" not in events.text(), f"a hold ended with its session: {events.text()}")
    events.kill()


class SocketClient(Client):
    """A connection of an ordinary user to the mount's socket."""

    def __init__(self, mount):
        path, key = (os.getxattr(mount.dir, f"user.holdfast.{name}") for name in ("socket", "socket_key"))
        self.socket, self.buffer, self.extra = socket.socket(socket.AF_UNIX), b"", b""
        self.id = self.session_id = self.seq = 0
        os.seteuid(NOBODY["user"])
        try:
            self.socket.connect(path)
        finally:
            os.seteuid(0)
        self.send(field(2, field(1, 1) + field(2, 1) + field(5, LEVEL) + field(7, key)))
        self.number = one(decode(one(self.receive(), 2)), 50)

    def open_with(self, path):
        owner = f"host:1:{NOBODY['user']}:{0:016x}"
        return self.command("session-open", [path], f7=owner, f9=2, f13=600000, f50=self.number)

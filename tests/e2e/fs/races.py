"""Force races between two mounts by delaying the requests of one of them."""
import contextlib
import ctypes
import errno
import os
import signal
import socket
import stat
import struct
import tempfile
import threading
import time

from blocking_calls import Call
from cluster import Failed, wait_for
from gate import COMMAND, QUERY, SESSION_OPS, Gate, send_all
from mountlib import RENEWED_TTL_S, Mount, Node, free_ports
from two_hosts import Host
from wire import Client, decode, one

HELLO = 2  # Field of ClientFrame.
SHOW, SESSIONS, TOKEN = 1, 4, 8  # Values of Query.what.
GATED_HOST = "gated"
PTRACE_DETACH, PTRACE_SEIZE, PTRACE_INTERRUPT = 17, 0x4206, 0x4207
# The time that a test leaves for an incorrect event.  On a slow host the test can miss a bug, but it does not fail.
WINDOW_S = 0.25
RACE_S = 3  # The duration of a race loop.
SHORT_TTL_MS = int(RENEWED_TTL_S * 1000)
# Options of a mount whose session a test lets expire.  A call with an unknown outcome may wait for the whole timeout.
SHORT_SESSION = f"session_ttl={SHORT_TTL_MS}ms,timeout=20s"
EXCL = os.O_CREAT | os.O_EXCL | os.O_RDWR
LIBC = ctypes.CDLL(None, use_errno=True)


class RequestGate(Gate):
    """A gate that can also hold requests before they reach the node, or partition the mount.

    Keepalives are never held.  A later request can overtake a held one, as it can on a second connection."""

    def __init__(self):
        super().__init__()
        self.partial = {}  # The incomplete frame of each socket.
        self.links = []
        self.is_partitioned = False
        self.held_kinds = set()  # COMMAND, QUERY, or the (Query.what, path) of specific queries.
        self.holds_queries_after_command = False
        self.requests = []  # (identity, link, request ID, frame) of the held requests.
        self.unanswered = set()  # (link, request ID) of the delivered requests.

    def forward(self, link, source, target, data):
        data = self.partial.pop(source, b"") + data
        while len(data) >= 4 and len(data) >= (size := 4 + struct.unpack_from("<I", data)[0]):
            frame, data = data[:size], data[size:]
            with self.mutex:
                passes = self.admit(link, source, frame)
            if passes and link in self.links:
                super().forward(link, source, target, frame)
            elif passes:
                target.sendall(frame)
        self.partial[source] = data

    def admit(self, link, source, frame):
        """Return whether the frame can be forwarded now."""
        message = decode(frame[4:])
        if source is link.client and HELLO in message and one(decode(one(message, HELLO)), 4) == GATED_HOST.encode():
            self.links.append(link)
        if link not in self.links:
            return True
        if self.is_partitioned:
            return False
        if source is link.node:
            self.unanswered.discard((link, one(message, 1)))
            return True
        if COMMAND in message:
            command = decode(one(message, COMMAND))
            if one(command, 1) in SESSION_OPS:
                return True
            kind, identity = COMMAND, (one(command, 3), one(command, 4))  # A retry has the same session and seq.
            if self.holds_queries_after_command:
                self.held_kinds.add(QUERY)
        elif QUERY in message:
            query = decode(one(message, QUERY))
            subject = one(query, 1), one(query, 2, b"")
            kind, identity = subject if subject in self.held_kinds else QUERY, (link, one(message, 1))
        else:
            return True
        if kind not in self.held_kinds and identity not in self.held_requests():
            return True
        self.requests.append((identity, link, one(message, 1), frame))
        return False

    def held_requests(self):
        return {request[0] for request in self.requests}

    def hold(self, *kinds):
        """Hold new requests of these kinds only (COMMAND, QUERY).  Requests that are already held stay held."""
        with self.mutex:
            self.held_kinds = set(kinds)
            self.holds_queries_after_command = False

    def hold_queries(self, path="", what=SHOW):
        """Like hold(), but hold only the queries of one type for one path.

        A test that waits for a held query needs this, because the mount can send an unrelated query first."""
        self.hold((what, path.encode()))

    def deliver(self, *kinds):
        """Send the held requests and wait for the node's responses.  Then hold only requests of these kinds."""
        with self.mutex:
            self.held_kinds = set(kinds)
            self.holds_queries_after_command = False
            requests, self.requests = self.requests, []
            self.unanswered = {(link, number) for _, link, number, _ in requests}
            send_all([(link.node, frame) for _, link, _, frame in requests])
        wait_for(lambda: all(link.node.fileno() < 0 for link, _ in self.unanswered.copy()))

    def start_held(self, call, *args):
        """Start a call in a thread.  Return the thread when its command is held, or when it has returned."""
        self.hold(COMMAND)
        before = self.held_requests()
        thread = Call(call, *args)
        wait_for(lambda: self.held_requests() - before or not thread.is_alive())
        return thread

    def start_applied(self, call, *args, holds_queries=False):
        """Start a call in a thread.  Return the thread when the node has applied its command and the result is held.

        `holds_queries`: also hold the lookups that follow the command."""
        self.close()
        self.holds_queries_after_command = holds_queries
        before = len(self.withheld)
        thread = Call(call, *args)
        wait_for(lambda: len(self.withheld) > before or not thread.is_alive())
        assert thread.is_alive(), f"the call returned before its result: {thread.error!r}"
        return thread

    def release(self):
        """Forward all held requests and results, and stop holding."""
        self.deliver()
        self.open()
        self.resume()

    def partition(self):
        """Discard all traffic of the mount, including the frames that are held."""
        with self.mutex:
            self.is_partitioned = True
            self.requests.clear()
            self.withheld.clear()
            self.is_closed = False
            self.held_kinds = set()

    def reconnect(self):
        """End a partition.  The connections are reset, because they have lost frames."""
        with self.mutex:
            for link in self.links if self.is_partitioned else ():
                with contextlib.suppress(OSError):  # The mount has already closed the connection.
                    link.client.shutdown(socket.SHUT_RDWR)
            self.is_partitioned = False


class Race:
    """One node with two mounts, of which the first is behind a RequestGate."""

    def __init__(self, mounts, gate, port):
        self.mounts = mounts
        self.gate = gate
        self.port = port
        self.all_hosts = []

    def hosts(self):
        """Create a directory.  Return its views through the gated mount and through the other mount."""
        directory = f"d{len(self.all_hosts) // 2}"
        hosts = [Host(mount, directory) for mount in self.mounts]
        hosts[1].mkdir("")
        self.all_hosts += hosts
        return hosts

    def client(self):
        """Connect to the node.  A CLI process would inherit descriptors, whose close can wait for a held command."""
        return Client("127.0.0.1", self.port)

    def break_lock(self, host, name):
        """Free a lock without waiting for its holder, like `holdfast break --now`."""
        with self.client() as client:
            client.open_session()
            (token,) = client.tokens(host.lock_name(name))
            assert client.command("break", [host.lock_name(name)], f2=1 << 25, f8=token)["code"] == "ok"

    def expire_session(self):
        """Partition the gated mount, which must have SHORT_SESSION, and wait until its session has expired."""
        self.gate.partition()
        with self.client() as client:
            def has_expired():
                time.sleep(0.05)
                # An expired session stays listed as lapsed (field 7) until another client takes one of its locks.
                sessions = map(decode, client.query(SESSIONS).get(5, []))
                return all(one(session, 7) for session in sessions if one(session, 2) == GATED_HOST.encode())

            wait_for(has_expired)

    def queue(self, call, *args):
        """Start a blocking lock call in a thread.  Return the thread when the cluster has queued its request."""
        with self.client() as client:
            before = client.status()["waiters"]
            thread = Call(call, *args)
            wait_for(lambda: client.status()["waiters"] > before or not thread.is_alive())
        assert thread.is_alive(), f"the call did not wait: {thread.error!r}"
        return thread

    def settle(self):
        """Commit a change through the gated mount, so that the commands that it sent earlier have been applied."""
        with open(self.mounts[0].path("barrier"), "wb") as f:
            f.write(b"barrier")


@contextlib.contextmanager
def racing(options="", other_options=None, mount_class=Mount, gate_class=RequestGate):
    """Yield a Race.  The other mount has the same options unless `other_options` is given."""
    def with_host(host, more):
        return ",".join(filter(None, ("host=" + host, more)))

    with tempfile.TemporaryDirectory(prefix="holdfast-fs-") as base:
        raft, front, behind = free_ports(3)
        gate = gate_class()
        gate.listen(front, behind)
        node = Node(base, (raft, front), ("--listen", f"127.0.0.1:{raft},127.0.0.1:{behind}"))
        try:
            node.wait_ready()
            other_options = options if other_options is None else other_options
            with mount_class(with_host(GATED_HOST, options), node.address) as m, \
                    Mount(with_host("other", other_options), f"127.0.0.1:{behind}") as other:
                race = Race((m, other), gate, behind)
                try:
                    yield race
                finally:
                    gate.reconnect()
                    gate.release()
                    for host in race.all_hosts:
                        host.clean_up()
        finally:
            node.close()


def paused_supervisor(mount):
    """Keep the supervisor from replacing the daemon, which it does near a deadline if the host is slow.

    This uses ptrace(2), because SIGSTOP would pause the daemon too."""
    return paused(mount.process.pid)


@contextlib.contextmanager
def paused(pid):
    """Pause the main thread of a process without notifying its parent."""
    syscall("ptrace", PTRACE_SEIZE, pid, None, None)
    syscall("ptrace", PTRACE_INTERRUPT, pid, None, None)
    os.waitpid(pid, 0)
    try:
        yield
    finally:
        try:
            syscall("ptrace", PTRACE_DETACH, pid, None, None)
        except ProcessLookupError:
            os.waitpid(pid, 0)  # The parent cannot reap a killed process before its tracer has.


def attempt(call, *args):
    """Return "ok", or the name of the errno with which the call fails."""
    try:
        call(*args)
    except OSError as e:
        return errno.errorcode[e.errno]
    return "ok"


def outcome(thread):
    """Wait for a Call, and return its result as attempt() does."""
    return attempt(thread.returned)


def syscall(name, *args):
    """Call a function of the C library.  Unlike the os module, this never retries after EINTR."""
    result = getattr(LIBC, name)(*(os.fsencode(arg) if isinstance(arg, str) else arg for arg in args))
    if result < 0:
        raise OSError(ctypes.get_errno(), name)
    return result


@contextlib.contextmanager
def handled_signal():
    """Yield a function that sends a thread a signal, whose handler does nothing and does not restart calls."""
    before = signal.signal(signal.SIGUSR1, lambda *_: None)
    try:
        yield lambda thread: signal.pthread_kill(thread.ident, signal.SIGUSR1)
    finally:
        signal.signal(signal.SIGUSR1, before)


def run_concurrently(*steps):
    """Repeat each step in its own thread for RACE_S, or until one raises an exception.  A step gets a unique name."""
    end = time.monotonic() + RACE_S
    failed = threading.Event()

    def repeat(index, step):
        try:
            for n in range(20000):
                step(f"t{index}-{n}")
                if failed.is_set() or time.monotonic() > end:
                    break
        except Exception:
            failed.set()
            raise

    threads = [Call(repeat, *item) for item in enumerate(steps)]
    for thread in threads:
        thread.join(60)
    for thread in threads:
        thread.returned()


def check_all(check, cases):
    """Call check(*case) for each case, and report all failures together."""
    failures = []
    for case in cases:
        try:
            check(*case)
        except (AssertionError, Failed) as e:
            label = ", ".join(getattr(part, "__name__", repr(part)) for part in case)
            failures.append(f"{label}: {e}")
    assert not failures, "\n".join(["", *failures])


def snapshot(host):
    """Return the mode and the contents of each entry of the host's directory."""
    entries = {}
    for name in host.names():
        mode = os.lstat(host.path(name)).st_mode
        entries[name] = stat.filemode(mode), host.read(name) if stat.S_ISREG(mode) else None
    return entries


def populate(host):
    """Create the entries on which CHANGES act, or undo the effect of a change."""
    if os.path.lexists(host.path("new")):
        (os.rmdir if stat.S_ISDIR(os.lstat(host.path("new")).st_mode) else os.unlink)(host.path("new"))
    host.write("old", b"text")
    os.chmod(host.path("old"), 0o644)
    os.makedirs(host.path("empty"), exist_ok=True)


def create_exclusively(path):
    os.close(syscall("open", path, EXCL, 0o644))


# Changes to a populated directory on a mount with `persist`.  Each entry returns a function and its arguments.
CHANGES = {
    "append": lambda host: (syscall, "write", host.open("old", os.O_WRONLY | os.O_APPEND), b"+", ctypes.c_size_t(1)),
    "ftruncate": lambda host: (syscall, "ftruncate", host.open("old"), ctypes.c_long(1)),
    "chmod": lambda host: (os.chmod, host.path("old"), 0o600),
    "O_EXCL": lambda host: (create_exclusively, host.path("new")),
    "rename": lambda host: (host.rename, "old", "new"),
    "unlink": lambda host: (host.unlink, "old"),
    "link": lambda host: (host.link, "old", "new"),
    "mkdir": lambda host: (os.mkdir, host.path("new")),
    "rmdir": lambda host: (os.rmdir, host.path("empty")),
    "symlink": lambda host: (os.symlink, "old", host.path("new")),
}

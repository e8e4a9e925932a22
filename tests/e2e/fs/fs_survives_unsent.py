"""The daemon dies with a request that it could not send because the node was down.  The next daemon executes the
request and never reports a false success."""
import contextlib
import os
import socket
import stat
import time

from blocking_calls import Call, waits
from cluster import wait_for
from daemon_crash import kill
from delayed_responses import Answers, mounted
from mountlib import acquire

OPTIONS = None


class Node(Answers):
    """A node that becomes unreachable after responding to the first lookup of a name."""

    def __init__(self):
        super().__init__()
        self.is_away = False

    def move(self, link, source):
        if self.is_away and source is link.client:  # Drop the request with its connection.
            with contextlib.suppress(OSError):
                link.client.shutdown(socket.SHUT_RDWR)
                while link.client.recv(65536):
                    pass
        super().move(link, source)

    def accept(self, server, target):
        if self.is_away:
            server.accept()[0].close()
        else:
            super().accept(server, target)

    def go_away(self):
        self.is_away = True
        with self.mutex:
            self.word = None
            held, self.held = self.held, []
            self.keeps = False
        for link, _ in held:
            with contextlib.suppress(OSError):  # Any request of the mount now makes move() close the link.
                link.client.sendall(link.node.recv(65536))
                link.client.shutdown(socket.SHUT_RDWR)


def interrupted(m, node, name, call, *args):
    """Make the call while the node is unreachable, kill the daemon twice, and return the result."""
    if name is None:
        node.go_away()
    else:
        node.keep_from(name)
    caller = Call(call, *args)
    if name is not None:
        wait_for(lambda: node.held)
        node.go_away()
    time.sleep(0.1)  # Let the kernel receive the lookup result and send the operation.
    wait_for(lambda: waits(caller))
    kill(m)
    os.fsync(m.beside)
    kill(m)
    os.fsync(m.beside)
    node.is_away = False
    return caller.returned()


def test_unsent_name_and_attribute_changes_run_after_a_crash():
    with mounted(relay=Node) as (m, other, node):
        m.beside = os.open(m.path("beside"), os.O_CREAT | os.O_RDWR)
        os.close(acquire(m.path("leased")))
        for name in "given", "opened", "shortened", "removed", "renamed":
            with open(m.path(name), "w", encoding="utf-8") as f:
                f.write("text")
        interrupted(m, node, "given", os.fchown, os.open(m.path("given"), os.O_RDWR), 1000, 1000)
        for call in ((os.chmod, "opened", 0o600), (os.truncate, "shortened", 2),
                     (os.unlink, "removed"), (os.mkdir, "made"), (os.mkdir, "made.lock")):
            interrupted(m, node, call[1], call[0], m.path(call[1]), *call[2:])
        interrupted(m, node, None, os.unlink, m.path("leased"))  # The mount does not look up its own lease.
        interrupted(m, node, "another", os.rename, m.path("renamed"), m.path("another"))
        interrupted(m, node, "pointer", os.symlink, "text", m.path("pointer"))
        assert os.stat(other.path("given")).st_uid == 1000
        assert stat.S_IMODE(os.stat(other.path("opened")).st_mode) == 0o600
        assert os.stat(other.path("shortened")).st_size == 2
        assert os.readlink(other.path("pointer")) == "text"
        names = set(os.listdir(other.dir)) - {"beside"}
        assert names == {"given", "opened", "shortened", "made", "made.lock", "another", "pointer"}, names

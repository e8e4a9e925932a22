"""A mount behind a relay that delays the response to a chosen request."""
import contextlib
import os
import tempfile

from cluster import wait_for
from lock_files import make
from mountlib import Mount, Node, free_ports
from proxy import LateAnswers

PATHS = 6  # Command.paths of holdfast.proto.


class Answers(LateAnswers):
    """A relay that delays responses once it has seen a given request."""

    def __init__(self):
        super().__init__()
        self.words = []

    def move(self, link, source):
        super().move(link, source)
        if self.keeps and self.words:
            self.keeps = False
            self.keep_from(self.words.pop(0))

    def keep_behind(self, old, new, *words):
        """Delay responses, starting at the command that contains both names."""
        self.words = list(words)
        self.keep_from(f"{old}{chr(PATHS << 3 | 2)}{chr(len(new))}{new}")


@contextlib.contextmanager
def mounted(options="", relay=Answers):
    """Yield a mount behind a relay, a second mount, and the relay."""
    with tempfile.TemporaryDirectory(prefix="holdfast-fs-") as base:
        raft, front, behind = free_ports(3)
        answers = relay()
        answers.listen(front, behind)
        node = Node(base, (raft, front), ("--listen", f"127.0.0.1:{raft},127.0.0.1:{behind}"))
        try:
            node.wait_ready()
            with Mount(options, node.address) as m, Mount("host=other", f"127.0.0.1:{behind}") as other:
                wait_for(lambda: os.path.exists(make(m, "file")))  # Wait until the new cluster supports small files.
                os.unlink(m.path("file"))
                yield m, other, answers
        finally:
            answers.let_go()
            node.close()

"""Audit files of nodes and gateways, read strictly, and what must hold of them."""
import collections
import os
import time

import fields
from cluster import Failed, check, equal, wait_for

NODES = ("1", "2", "3")


class Audit:
    """The files of nodes and gateways, read strictly."""

    def __init__(self, t):
        self.directory = t.directory

    def path(self, name):
        return os.path.join(self.directory, f"audit-{name}.log")

    def lines(self, *names):
        found = []
        for name in names:
            for file in (self.path(name) + ".1", self.path(name)):
                if not os.path.exists(file):
                    continue
                with open(file, "rb") as f:
                    data = f.read()
                for line in data[:data.rfind(b"\n") + 1].splitlines():
                    if line:
                        found.append(fields.fields(line))
        return found

    def nodes(self):
        return self.lines("1", "2", "3")

    def one(self, names, **having):
        """The line that has these fields; there must be exactly one."""
        wanted = {k: v if isinstance(v, bytes) else str(v).encode() for k, v in having.items()}

        def found():
            return [a for a in self.lines(*names) if wanted.items() <= a.items()]
        wait_for(f"an audit line with {having}", 60, found)
        equal(len(found()), 1, f"lines with {having}: {found()}")
        return found()[0]


def untold(c, terms, all_held):
    """What is missing among the tokens with a line; None: nothing.  `terms`: the term of each.  Within a term
    each grant takes the next token; where a term begins they may leap, as little as its leader's process began
    later than the one before."""
    status = wait_for("a status", 60, c.wait_leader().status)
    told = sorted(terms.items())
    ends = [*told, (status["last_token"] + 1, status["term"])]  # The next one.
    steps = [(a, b) for (a, term), (b, term_b) in zip(ends, ends[1:]) if term == term_b and b != a + 1]
    if steps:
        return f"what is between {steps}"
    if all_held and len(told) != status["holds"]:
        return f"{len(told)} lines for {status['holds']} grants"
    return None


def told_once(c, audit, what, seconds=60, all_held=False):
    """Each token of the cluster has one line, and nothing is told that was not granted.  `all_held`: nothing
    was released or has expired, so there are as many as holds."""
    def counts():
        return collections.Counter(int(a["token"]) for a in audit.nodes()
                                   if a["event"] == b"grant" and "converted" not in a)

    def missing():
        return untold(c, {int(a["token"]): int(a["term"]) for a in audit.nodes()
                          if a["event"] in (b"grant", b"rename") or "converted" in a}, all_held)
    try:
        wait_for(f"{what}: all grants to be told", seconds, lambda: missing() is None)
    except Failed as e:
        raise Failed(f"{e}: {missing()}") from None
    time.sleep(0.2)  # What comes too often would come now.
    got = counts()
    equal(missing(), None, f"{what}: tokens without a line")
    equal([token for token, k in got.items() if k != 1], [], f"{what}: told more than once")
    positions = collections.Counter((a["index"], a["n"]) for a in audit.nodes() if a["event"] == b"grant")
    check(max([1, *positions.values()]) == 1, f"{what}: a position twice")
    return got

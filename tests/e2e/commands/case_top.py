#!/usr/bin/python3
"""`holdfast top` displays acquired, contended, expired and broken locks, handles keys, resizing and hostile names, and
always restores the terminal on exit."""
# seconds: 25
import contextlib
import os
import re
import signal
import subprocess

from cluster import check, equal, run_case, wait_for
from leader import LeaderClient
from screen import Screen


def is_drawn(s):
    """The key help in the last line is drawn last."""
    return s.other and re.search(r"\bq\b", s.line(-1))


def row_of(s, name, owner):
    """Wait for the row of this lock and owner, and return its fields.  A row can arrive in several parts."""
    return s.wait(f"the row of {owner}", lambda s: [r.split() for r in s.rows(name) if r.endswith(" " + owner)])[0]


@contextlib.contextmanager
def top(t, c, *words, **options):
    s = Screen([t.program("holdfast"), "top", "--cluster", c.addresses(), *words], **options)
    try:
        s.wait("the first picture", is_drawn)
        yield s
    finally:
        s.close()


def acquire(c, path, owner, *words):
    return c.cli("acquire", path, "--owner", owner, *words).stdout.strip()


def lock_changes_are_shown(t, c, s):
    """The screen shows each change of a lock's state."""
    token = acquire(c, "jobs/nightly", "ann", "--ttl", "10h")
    row = row_of(s, "jobs/nightly", "ann")
    equal((row[1:3], row[5:]), (["1", "exclusive"], ["ann"]), "its row")
    check(row[4].startswith(("9h", "10h")), f"what is left of its lease: {row}")
    with subprocess.Popen([t.program("holdfast"), "acquire", "jobs/nightly", "--owner", "bob", "--wait", "10m",
                           "--ttl", "10m", "--cluster", c.addresses()], stdout=subprocess.PIPE, text=True) as waiting:
        row = row_of(s, "jobs/nightly", "bob")
        check("wait" in row[1] and row[3:] == ["bob"], f"the row of the waiter: {row}")
        s.wait("the number of waiters", lambda s: re.search(r"wait\w*: 1 ", s.text()))
        c.cli("release", "jobs/nightly", "--token", token)
        token = waiting.communicate(timeout=60)[0].strip()
    s.wait("the next holder", lambda s: [r.split()[1:3] + r.split()[5:] for r in s.rows("jobs/nightly")] ==
           [["2", "exclusive", "bob"]])
    c.cli("break", "--now", "jobs/nightly", "--token", token)
    s.wait("a broken lock", lambda s: [r.split()[1:] for r in s.rows("jobs/nightly")] == [["2", "free"]])
    # The lease can expire between two redraws.  The grant count shows that top has seen it.
    acquire(c, "short", "carl", "--ttl", "1s")
    s.wait("its end", lambda s: [r.split()[1:] for r in s.rows("short")] == [["1", "free"]])


def notes_are_shown(c, s):
    """Notes appear for existing and new locks, and are updated when they change."""
    def ends(name, words):
        return lambda s: any(row.endswith(words) for row in s.rows(name))

    s.type("/jobs/\r")
    s.wait("a note", ends("jobs/noted", "ann call ann"))
    with LeaderClient(c) as client:
        client.open_session()
        token = client.acquire(b"jobs/fresh", owner=b"bert")["token"]
        s.wait("a lock without one", ends("jobs/fresh", "bert"))
        client.command("note", [b"jobs/fresh"], f8=token, f18=b"half done")
        s.wait("its note", ends("jobs/fresh", "bert half done"))
        client.release(b"jobs/fresh", token)
    s.type("\x1b")


def names_keys_and_resizing_are_handled(c, s):
    """The display handles unusual names, key presses and resizing."""
    acquire(c, "部署/生产", "\x1b[2J\x1b]0;owned\x07\u202eeve", "--ttl", "10m")
    acquire(c, "long/" + "x" * 200 + "/end", "dora", "--ttl", "10m")
    s.wait("a hostile owner", lambda s: "\\x1b[2J" in s.text())
    equal(len(s.rows("部署/生产")), 1, "a name of two columns a character")
    s.wait("the end of a long name", lambda s: "/end " in s.text())
    s.type("/DORA")
    s.wait("one lock", lambda s: "DORA" in s.line(-1) and not s.rows("部署/生产"))
    s.type("\x1b")
    s.wait("all again", lambda s: s.rows("部署/生产"))
    s.type("h")
    s.wait("help", lambda s: "PgUp" in s.text())
    s.type(" n")
    s.wait("another order", lambda s: "name" in s.line(-1))
    s.size(40, 8)
    s.wait("a small picture", lambda s: not s.shrinking and s.lines[7][0] != " " and "name" in s.line(7))
    check(not s.rows("LOCK")[0].count("TAKEN"), f"columns that have no room: {s.text()}")
    s.size(120, 30)
    s.wait("a large one", lambda s: "name" in s.line(-1) and "TAKEN" in s.text())


def suspend_restores_the_terminal(s):
    """Ctrl-Z restores the terminal and `fg` redraws it, also after a stop that the program could not handle."""
    def stopped():
        return os.waitid(os.P_PID, s.process.pid, os.WSTOPPED | os.WNOHANG)

    s.type("\x1a")
    s.wait("the shell's screen", lambda s: not s.other and not s.hidden)
    wait_for("it to stop", 60, stopped)
    s.process.send_signal(signal.SIGCONT)
    s.wait("the picture again", is_drawn)
    s.process.send_signal(signal.SIGSTOP)
    wait_for("it to be stopped", 60, stopped)
    while s.read(0.1):
        pass
    s.size(s.width, s.height)  # Clears the screen.
    s.process.send_signal(signal.SIGCONT)
    s.wait("a whole picture", is_drawn)


def main(t):
    c = t.cluster(3).start()
    c.wait_leader()
    acquire(c, "jobs/noted", "ann", "--ttl", "10m", "--note", "call ann")
    with top(t, c) as s:
        notes_are_shown(c, s)
    with top(t, c) as s:
        lock_changes_are_shown(t, c, s)
        names_keys_and_resizing_are_handled(c, s)
        suspend_restores_the_terminal(s)
        s.type("q")
        equal(s.end("q"), 0, "exit status of q")
    with top(t, c, "long/") as s:
        s.wait("the prefix", lambda s: "dora" in s.text())
        check("eve" not in s.text(), f"what is not below the prefix: {s.text()}")
        s.type("\x03")
        equal(s.end("Ctrl-C"), 130, "exit status of Ctrl-C")
    for number in signal.SIGHUP, signal.SIGQUIT:
        with top(t, c) as s:
            s.type("\x13")  # Ctrl-S suspends output.
            s.process.send_signal(number)
            equal(s.end(number), 130, f"exit status of {number.name}")
    once = c.cli("top").stdout
    check(re.match(r".*\b3 nodes\b", once) and "\x1b" not in once, once)
    equal([" ".join(line.split()[:2]) for line in once.splitlines()[4:]],
          ["jobs/noted exclusive", "long/" + "x" * 200 + "/end exclusive", "部署/生产 exclusive"],
          "one view as text")
    dumb = Screen([t.program("holdfast"), "top", "jobs", "--cluster", c.addresses()], env={"TERM": "dumb"})
    equal(dumb.end("a dumb terminal"), 0, "exit status at a dumb terminal")
    check(dumb.rows("jobs/noted")[0].endswith("ann call ann"), dumb.text())
    dumb.close()
    # Stop the leader, then lose the quorum.
    with top(t, c, width=160) as s:
        dead = c.wait_leader()
        dead.kill()
        c.wait_leader()
        acquire(c, "after", "fred", "--ttl", "10m")
        s.wait("a lock under the next leader", lambda s: s.rows("after"))
        s.wait("the node that is gone", lambda s: re.search(rf"node {dead.id}\b.*holdfast status", s.line(0)))
        c.followers()[0].kill()
        # The alarm names no node, only the duration of the outage.
        s.wait("that nobody answers", lambda s: not re.search(r"node \d", s.line(0)) and
               re.search(r"\ds\b", s.line(0)) and s.rows("after"))
        s.process.send_signal(signal.SIGTERM)
        equal(s.end("SIGTERM"), 130, "exit status of SIGTERM")


if __name__ == "__main__":
    run_case(main)

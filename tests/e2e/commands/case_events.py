#!/usr/bin/python3
"""`holdfast events` prints the same lines as a mount's event file, without needing a mount.  It loses no event in a
leader change, reports gaps and a replaced cluster, and shows only events that the caller may see."""
# seconds: 10
import json
import os
import shutil
import signal
import subprocess

from cluster import check, equal, run_case, wait_for
from leader import LeaderClient

SECONDS = 60
COMPACT = 6  # Admin.What.
NODE = 9  # Node ID in the second cluster, which has a policy.


class Events:
    """`holdfast events` with a reader."""

    def __init__(self, t, *words, user=()):
        self.errors = os.path.join(t.directory, f"events-{id(self)}.err")
        with open(self.errors, "wb") as errors:
            self.process = subprocess.Popen([*user, t.program("holdfast") if not user else t.directory + "/holdfast",
                                             "events", *map(str, words)], stdin=subprocess.DEVNULL,
                                            stdout=subprocess.PIPE, stderr=errors, text=True)
        self.lines = []
        first = self.until("following")
        equal(self.lines, [first], "the first line")

    def until(self, word):
        """Read up to the next line with this word, and return that line."""
        while line := self.process.stdout.readline():
            self.lines.append(line)
            if word in line:
                return line
        raise AssertionError(f"it ended before '{word}' came: {self.told()}")

    def bytes_read(self):
        """Return how many bytes the process has read, mostly from the cluster."""
        with open(f"/proc/{self.process.pid}/io", encoding="ascii") as f:
            return int(f.readline().split()[1])  # rchar

    def told(self):
        with open(self.errors, encoding="utf-8") as f:
            return f.read()

    def end(self, number=signal.SIGINT):
        self.process.send_signal(number)
        self.lines += self.process.stdout.readlines()
        return self.process.wait(SECONDS)


def cycle(c, path):
    token = c.cli("acquire", path, "--owner", "me", "--ttl", "10m").stdout.strip()
    c.cli("release", path, "--token", token)


def output_matches_the_event_file(t, c, m):
    """The command prints the same lines as the mount's event file, filtered by a prefix."""
    with open(m.path(".holdfast/events"), encoding="utf-8") as file:
        wait_for("the file to begin", SECONDS, lambda: "event=following" in file.readline())
        everything = Events(t, "--cluster", c.addresses())
        part = Events(t, "team/j", "--cluster", c.addresses())
        objects = Events(t, "--json", "--cluster", c.addresses())
        for path in ("team/job", "team/other", "end"):
            cycle(c, path)
        wanted = []
        while not wanted or "event=released path=end" not in wanted[-1]:
            line = file.readline()
            wanted += [line] if "from=cluster" in line else []
        for e, last in (everything, "event=released path=end"), (objects, '"event":"released","path":"end"'):
            e.until(last)
            e.lines, lines = [], e.lines
            equal((e.end(), e.told()), (130, ""), "Ctrl-C")
            e.lines = lines  # Later lines are not compared.
        equal([line for line in everything.lines if "from=cluster" in line], wanted, "the lines")
        part.until("event=released path=team/job")
        equal(part.end(signal.SIGTERM), 130, "SIGTERM")
        check(all("path=team/job " in line for line in part.lines[1:]), f"the prefix: {part.lines}")
        parsed = [json.loads(line) for line in objects.lines]
        equal([o["event"] for o in parsed if o["from"] == "cluster"],
              [line.split("event=")[1].split()[0] for line in wanted], "the same in JSON")


def exits_when_the_pipe_closes(t, c):
    """The command exits when its reader closes the pipe, even if no event occurs."""
    e = Events(t, "--cluster", c.addresses())
    e.process.stdout.close()
    equal((e.process.wait(SECONDS), e.told()), (0, ""), "a closed pipe")


def slow_reader_is_notified_of_a_gap(t, c):
    """A slow reader is notified of dropped events and receives the later ones."""
    e = Events(t, "--cluster", c.addresses())
    before = e.bytes_read()
    with LeaderClient(c) as client:
        client.open_session()
        for i in range(80):  # Each round prints 16 lines of over 1 KB, because escaping quadruples these names.
            names = [b"slow/%d-%d-" % (i, k) + b"\x01" * 200 for k in range(16)]
            equal(client.command("acquire", names, f2=1, f7=b"\x01" * 100, f9=2, f13=600000)["code"], "ok", "acquire")
    wait_for("the subscriber to read all events", SECONDS, lambda: e.bytes_read() - before >= 80 * 16 * 300)
    e.until("event=gap bytes=")
    cycle(c, "behind")
    e.until("released path=behind")
    wait_for("a warning about the gap", SECONDS, lambda: "missing" in e.told())
    equal(e.end(), 130, "after a gap")


def leader_change_loses_no_event(t, c):
    """Each grant is reported exactly once across leader changes."""
    e = Events(t, "--cluster", c.addresses())
    dead = c.wait_leader()
    cycle(c, "before")
    dead.kill()
    c.wait_leader()
    for i in range(5):
        cycle(c, f"then{i}")
    e.until("released path=then4")
    granted = [line.split("path=")[1].split()[0] for line in e.lines if "event=granted" in line]
    equal(granted, ["before", *(f"then{i}" for i in range(5))], "grants over a change of leader")
    # The event history survives a restart of all nodes.
    for node in c.nodes.values():
        node.kill()
    for node in c.nodes.values():
        node.start()
    c.wait_leader()
    cycle(c, "again")
    e.until("released path=again")
    equal(e.end(), 130, "after all were down")
    check("event=missed" not in "".join(e.lines), f"nothing was missed: {e.lines}")


def replaced_cluster_is_reported(t, c):
    """A new cluster with a shorter log replaces the old one at the same addresses."""
    e = Events(t, "--cluster", c.addresses())
    for i in range(20):
        cycle(c, f"old{i}")
    e.until("released path=old19")
    for node in c.nodes.values():
        node.kill()
        shutil.rmtree(node.data)
    for node in c.nodes.values():
        node.start()
    c.wait_leader()
    e.until("event=missed")
    cycle(c, "new")
    e.until("released path=new")
    equal(e.end(), 130, "after another cluster")


def compacted_events_are_reported_as_a_gap(c):
    """A node that starts from a snapshot cannot supply earlier events."""
    e = Events(c.test, "--cluster", c.addresses(), "--tls", c.tls("client/test"))
    cycle(c, "before")
    with LeaderClient(c) as client:
        client.admin(COMPACT)
    wait_for("the snapshot", SECONDS, lambda: c.nodes[NODE].wait_ready()["snapshot_index"])
    c.nodes[NODE].kill()
    c.nodes[NODE].start()
    e.until("event=missed")
    wait_for("a message that suggests holdfast ls", SECONDS, lambda: "holdfast ls" in e.told())
    cycle(c, "again")
    e.until("released path=again")
    equal(e.end(), 130, "after a gap in the log")


def events_require_permission(t):
    """Certificates, the policy and a mount's permissions restrict access to events."""
    policy = t.directory + "/policy.json"
    roles = {"web": [{"verbs": ["read"], "paths": ["/web"]}], "none": [{"verbs": ["acquire"], "paths": ["/x"]}],
             "all": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]}
    with open(policy, "w", encoding="utf-8") as f:
        json.dump({"version": 1, "roles": {name: {"allow": allow} for name, allow in roles.items()}, "bindings": [
            {"certificate": "client/web", "roles": ["web"]}, {"certificate": "client/none", "roles": ["none"]},
            {"certificate": "client/test", "roles": ["all"]}, {"certificate": "mount/*", "roles": ["all"]}]}, f)
    c = t.cluster(0, tls=True, options=("--policy", policy))
    c.add_node(NODE)
    c.start()
    web = Events(t, "--cluster", c.addresses(), "--tls", c.tls("client/web"))
    denied = subprocess.run([t.program("holdfast"), "events", "--cluster", c.addresses(), "--tls",
                             c.tls("client/none")], capture_output=True, text=True, timeout=SECONDS, check=False)
    equal((denied.returncode, denied.stdout), (77, ""), f"a client without read permission: {denied.stderr}")
    m = c.mount("a", options="allow_other,ttl=10m,timeout=60s")
    shutil.copy(t.program("holdfast"), t.directory)
    above = t.directory
    while above != "/":  # Let other users traverse the path.
        os.chmod(above, os.stat(above).st_mode | 0o011)
        above = os.path.dirname(above)
    nobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    user = Events(t, "--mount", m.dir, user=nobody)
    cycle(c, "secret")
    cycle(c, "web/page")
    for e in (web, user):
        e.until("released path=web/page")
        e.end()
    check(not any("secret" in line for line in web.lines), f"what a policy hides: {web.lines}")
    check(any("secret" in line for line in user.lines), f"what the mount's file tells: {user.lines}")
    # A user who cannot open that file cannot find the mount's socket either.
    os.chmod(m.dir, 0o700)
    closed = subprocess.run([*nobody, t.directory + "/holdfast", "events", "--mount", m.dir, "--timeout", "2s"],
                            capture_output=True, text=True, timeout=SECONDS, check=False)
    equal((closed.returncode, closed.stdout), (69, ""), f"a closed mount: {closed.stderr}")
    m.unmount()
    compacted_events_are_reported_as_a_gap(c)


def main(t):
    t.need_root()
    t.need_fuse()
    c = t.cluster(3).start()
    output_matches_the_event_file(t, c, c.mount("a"))
    exits_when_the_pipe_closes(t, c)
    slow_reader_is_notified_of_a_gap(t, c)
    c.mounts["a"].unmount()
    leader_change_loses_no_event(t, c)
    replaced_cluster_is_reported(t, c)
    events_require_permission(t)


if __name__ == "__main__":
    run_case(main)

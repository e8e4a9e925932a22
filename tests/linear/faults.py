"""The faults that a run can do, and the schedule that chooses among them by its seed.

A fault begins, lasts for a while, and ends; `once` ones are over as soon as they were done.  Every
begin and end stands in the history.
"""
import contextlib
import json
import os
import random
import signal
import subprocess
import time

from cluster import check, is_mounted
from job_overlaps import LOCKS as JOB_LOCKS
from rig import MOUNTS

RATE_PPM = 3000  # Two clocks that differ by twice that stay within the allowance of a lease, ttl/128.
DAY_NS = 86400 * 10**9


class Fault:
    """begin() returns what it did to whom (for the history), or None: not now."""

    name = ""
    seconds = (0.3, 2.0)  # How long it lasts.

    def __init__(self, rig, rng):
        self.rig = rig
        self.rng = rng

    def begin(self):
        raise NotImplementedError

    def end(self):
        pass

    def lasts(self):
        """Has it yet to show?  Then its end waits, for LASTS_S at most."""
        return False

    def again(self):
        """Do once more what the end of another fault may have mended."""

    # ---- whom ----

    def leader(self):
        return self.rig.c.leader()

    def node(self):
        """Any that runs, the leader as likely as all the others together."""
        alive = [n for n in self.rig.node_alive() if not n.process.stopped]
        if not alive:
            return None
        leader = self.leader() if self.rng.random() < 0.5 else None
        return leader or self.rng.choice(alive)

    def follower(self):
        """Any that runs and does not lead; None without a leader."""
        leader = self.leader()
        others = [n for n in self.rig.node_alive() if not n.process.stopped and n is not leader]
        return self.rng.choice(others) if leader and others else None

    def node_hosts(self):
        return [n.place for n in self.rig.c.nodes.values()]

    def client_hosts(self):
        return [h for name, h in self.rig.host.items() if not name.startswith("node")]


class KillNode(Fault):
    name = "kill-node"

    def begin(self):
        self.victim = self.node()
        if self.victim is None:
            return None
        self.victim.kill()
        return str(self.victim.id)

    def end(self):
        self.rig.revive(self.victim)


class KillAll(Fault):
    name = "kill-all"

    def begin(self):
        self.victims = self.rig.node_alive()
        for n in self.victims:
            n.process.expected = True
            n.process.signal(signal.SIGKILL)
        for n in self.victims:
            n.kill()
        return "every node"

    def end(self):
        for n in self.victims:
            self.rig.revive(n)


class StopNode(Fault):
    name = "stop-node"
    seconds = (0.2, 6.0)

    def begin(self):
        self.victim = self.node()
        if self.victim is None:
            return None
        self.victim.process.stop()
        return str(self.victim.id)

    def end(self):
        self.victim.process.cont()


class KillMount(Fault):
    name = "kill-mount"

    def begin(self):
        up = [m for m in MOUNTS if self.rig.mount_state[m] == "up"]
        if len(up) < 2:
            return None
        self.victim = self.rig.c.mounts[self.rng.choice(up)]
        self.rig.kill_mount(self.victim)
        return self.victim.name

    def end(self):
        self.rig.spawn_mount(self.victim)


class KillDaemon(Fault):
    """A mount's daemon dies, and another one goes on: nobody may notice more than a pause.  Often the next one dies as
    well, while it begins."""

    name = "kill-daemon"
    seconds = None

    def begin(self):
        up = [m for m in MOUNTS if self.rig.mount_state[m] == "up"]
        if not up:
            return None
        victim = self.rig.c.mounts[self.rng.choice(up)]
        n = 0
        for _ in range(self.rng.choice((1, 1, 2, 3))):
            n += victim.kill_daemon()
            time.sleep(self.rng.uniform(0, 0.05))
        return f"{victim.name} {n} times" if n else None


class StopDaemon(Fault):
    """Only a mount's daemon is stopped.  It continues, or its supervisor replaces it first."""

    name = "stop-daemon"
    seconds = (0.2, 5.0)

    def begin(self):
        # Stopping each successor before it has renewed anything would amount to stop-mount.
        recently = time.monotonic() - self.rig.options.session_ttl / 1000
        up = [m for m in MOUNTS if self.rig.mount_state[m] == "up" and
              self.rig.daemon_stopped_at.get(m, 0) < recently]
        if not up:
            return None
        victim = self.rig.c.mounts[self.rng.choice(up)]
        pid = victim.daemon()
        if pid is None:
            return None
        try:
            self.pidfd = os.pidfd_open(pid)
        except ProcessLookupError:
            return None
        self.send(signal.SIGSTOP)
        self.rig.daemon_stopped_at[victim.name] = time.monotonic()
        return victim.name

    def send(self, number):
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(self.pidfd, number)

    def end(self):
        self.send(signal.SIGCONT)
        os.close(self.pidfd)


class StopMount(Fault):
    """Often for longer than its leases and its session last."""

    name = "stop-mount"

    def begin(self):
        up = [m for m in MOUNTS if self.rig.mount_state[m] == "up" and
              not self.rig.c.mounts[m].process.stopped]
        if not up:
            return None
        self.process = self.rig.c.mounts[self.rng.choice(up)].process
        ttl_s = self.rig.ttl_ms / 1000
        self.seconds = self.rng.choice(((0.2, 1.0), (ttl_s * 0.9, ttl_s * 1.3)))
        self.process.stop()
        return self.process.name

    def end(self):
        self.process.cont()


class KillGateway(Fault):
    name = "kill-gateway"
    among = "gateways"

    def begin(self):
        gateways = getattr(self.rig, self.among)
        if not gateways:
            return None
        self.victim = self.rng.choice(gateways)
        if not self.victim.process.alive():
            return None
        self.victim.process.kill()
        return self.victim.name

    def end(self):
        if not self.victim.process.alive():
            self.victim.start()


class KillLoginGateway(KillGateway):
    name = "kill-login-gateway"
    among = "login_gateways"


class StopGateway(Fault):
    name = "stop-gateway"
    seconds = (0.2, 5.0)

    def begin(self):
        self.process = self.rng.choice(self.rig.gateways + self.rig.login_gateways).process
        if not self.process.alive() or self.process.stopped:
            return None
        self.process.stop()
        return self.process.name

    def end(self):
        self.process.cont()


class KillClient(Fault):
    name = "kill-client"
    seconds = None

    def begin(self):
        alive = self.rig.clients_alive()
        chosen = self.rng.sample(alive, min(len(alive), self.rng.randrange(1, 4)))
        for w in chosen:
            self.rig.kill_worker(w)
        return " ".join(f"p{w[0].pid}" for w in chosen) or None


class StopClient(Fault):
    """A client that stands still past the end of what it holds."""

    name = "stop-client"
    seconds = (0.5, 6.0)

    def begin(self):
        alive = [w[0] for w in self.rig.clients_alive() if not w[0].stopped]
        self.chosen = self.rng.sample(alive, min(len(alive), self.rng.randrange(1, 4)))
        for p in self.chosen:
            p.stop()
        return " ".join(f"p{p.pid}" for p in self.chosen) or None

    def end(self):
        for p in self.chosen:
            p.cont()


class Cut(Fault):
    """Paths that drop every packet."""

    seconds = (0.5, 6.0)
    what = {"drop": 1}

    def paths(self):
        raise NotImplementedError

    def begin(self):
        found = self.paths()
        if not found:
            return None
        text, self.cut = found
        self.again()
        return text

    def again(self):
        for a, b in self.cut:
            self.rig.network.link(a, b, **self.what)

    def end(self):
        for a, b in self.cut:
            self.rig.network.link(a, b)

    @staticmethod
    def both(a, b):
        return [(a, b), (b, a)]


class CutNode(Cut):
    """A node from all others: its clients remain, or do not."""

    name = "cut-node"

    def paths(self):
        node = self.node()
        if node is None:
            return None
        others = [h for h in self.node_hosts() if h is not node.place]
        text = f"node {node.id} from the other nodes"
        if self.rng.random() < 0.5:
            others += self.client_hosts()
            text += " and its clients"
        return text, [p for h in others for p in self.both(node.place, h)]


class CutOneWay(Cut):
    """What a node says is not heard, or it hears nothing."""

    name = "cut-oneway"

    def paths(self):
        node = self.node()
        if node is None:
            return None
        others = [h for h in self.node_hosts() if h is not node.place]
        if self.rng.random() < 0.5:
            return f"from node {node.id} to the others", [(node.place, h) for h in others]
        return f"to node {node.id} from the others", [(h, node.place) for h in others]


class CutBridge(Cut):
    """Two parts of the nodes that share one: nobody is alone, not everybody sees everybody."""

    name = "cut-bridge"

    def paths(self):
        hosts = self.node_hosts()
        if len(hosts) < 3:
            return None
        self.rng.shuffle(hosts)
        half = (len(hosts) - 1) // 2
        left, right = hosts[1:1 + half], hosts[1 + half:]
        return (f"{'+'.join(h.name for h in left)} from {'+'.join(h.name for h in right)}",
                [p for a in left for b in right for p in self.both(a, b)])


class CutHalves(Cut):
    """A majority from a minority, clients with either."""

    name = "cut-halves"

    def paths(self):
        hosts = self.node_hosts() + self.client_hosts()
        left = [h for h in hosts if self.rng.random() < 0.5]
        right = [h for h in hosts if h not in left]
        return (f"{'+'.join(h.name for h in left)} from the rest",
                [p for a in left for b in right for p in self.both(a, b)])


class CutClient(Cut):
    """A mount's or the gateways' host from all nodes or one, both ways or one."""

    name = "cut-client"

    def paths(self):
        host = self.rng.choice(self.client_hosts())
        nodes = self.node_hosts()
        text = f"{host.name} from the nodes"
        if self.rng.random() < 0.4:
            leader = self.leader()
            nodes = [leader.place if leader else self.rng.choice(nodes)]
            text = f"{host.name} from {nodes[0].name}"
        pairs = [p for n in nodes for p in self.both(host, n)]
        way = self.rng.randrange(3)
        if way == 2:
            return text, pairs
        return text + (", only there" if way == 0 else ", only back"), pairs[way::2]


class CutRoute(Cut):
    """One client host, or all, from the leader only, so that the other nodes must forward."""

    name = "cut-route"

    def paths(self):
        leader = self.leader()
        if leader is None:
            return None
        hosts = self.rng.choice((self.client_hosts(), [self.rng.choice(self.client_hosts())]))
        return (f"{'+'.join(h.name for h in hosts)} from node {leader.id}",
                [p for h in hosts for p in self.both(h, leader.place)])


class BadLink(Cut):
    """Packets that come late, twice, in another order, or not at all."""

    name = "bad-network"
    seconds = (1.0, 6.0)

    def begin(self):
        kind = self.rng.choice(("slow", "lossy", "mixed"))
        what = {}
        if kind in ("slow", "mixed"):
            what = {"delay_us": self.rng.choice((500, 3000, 20000)),
                    "jitter_us": self.rng.choice((200, 5000, 30000))}
        if kind in ("lossy", "mixed"):
            what.update(loss=self.rng.choice((5000, 30000, 100000)),
                        double=self.rng.choice((0, 20000)), reorder=self.rng.choice((0, 20000)))
        hosts = self.node_hosts() + self.client_hosts()
        host = self.rng.choice(hosts + [None])
        self.cut = [(host, None), (None, host)] if host else [(None, None)]
        self.what = what
        self.again()
        return (host.name if host else "everywhere") + " " + \
            " ".join(f"{k}={v}" for k, v in what.items() if v)


class Split(Fault):
    """Small packets: every message is split, wherever it may be."""

    name = "split"
    seconds = (1.0, 5.0)

    def begin(self):
        self.hosts = [h for h in self.rig.host.values() if self.rng.random() < 0.5]
        self.size = self.rng.choice((90, 128, 256))
        self.again()
        return f"{self.size} bytes: " + "+".join(h.name for h in self.hosts)

    def again(self):
        for h in self.hosts:
            self.rig.network.mtu(h, self.size)

    def end(self):
        for h in self.hosts:
            self.rig.network.mtu(h, 1500)


class WallClock(Fault):
    name = "wall-clock"
    seconds = (0.5, 5.0)

    def begin(self):
        name = self.rng.choice(sorted(self.rig.clocks))
        self.clock = self.rig.clocks[name]
        by = self.rng.choice((-DAY_NS, -3600 * 10**9, -5 * 10**9, 5 * 10**9, 3600 * 10**9,
                              400 * DAY_NS))
        self.clock.set(by, self.clock.rate_ppm)
        return f"{name} {by / 1e9:+g} s"

    def end(self):
        if self.rng.random() < 0.5:
            self.clock.set(0, self.clock.rate_ppm)


class ClockRate(Fault):
    """Steady clocks that run too fast or too slow, within the allowance of a lease."""

    name = "clock-rate"
    seconds = (2.0, 15.0)

    def begin(self):
        self.chosen = [c for _, c in sorted(self.rig.clocks.items()) if self.rng.random() < 0.5]
        for c in self.chosen:
            c.set(c.wall_ns, self.rng.choice((-RATE_PPM, RATE_PPM)))
        return " ".join(f"{os.path.basename(c.path)[6:]}{c.rate_ppm:+d}" for c in self.chosen) or None

    def end(self):
        for c in self.chosen:
            c.set(c.wall_ns, 0)


class SlowDisk(Fault):
    """Syncs take longer, on one node or on all."""

    name = "slow-disk"
    seconds = (2.0, 8.0)

    def begin(self):
        nodes = self.rig.node_alive() if self.rng.random() < 0.3 else list(filter(None, [self.node()]))
        delay_ms = self.rng.choice((50, 300, 600))
        self.files = [n.trigger + ".slow" for n in nodes]
        for path in self.files:
            with open(path, "wb") as f:
                f.truncate(delay_ms)
        return " ".join(f"node{n.id}+{delay_ms}ms" for n in nodes) or None

    def end(self):
        for path in self.files:
            with contextlib.suppress(FileNotFoundError):  # An overlapping fault has removed it.
                os.unlink(path)


class DiskError(Fault):
    """A write or a sync fails: the node stops by itself.  It comes back on a good disk, or another
    node takes its place."""

    name = "disk-error"
    seconds = (1.0, 3.0)

    def begin(self):
        if len(self.rig.node_alive()) < len(self.rig.c.nodes) or \
                any(n.failing for n in self.rig.c.nodes.values()):
            return None  # One at a time, so that a replacement finds a majority.
        self.victim = self.choose()
        if self.victim is None:
            return None
        self.victim.process.expected = self.victim.failing = True
        self.fail()
        return f"node {self.victim.id}"

    def choose(self):
        return self.node()

    def fail(self):
        with open(self.victim.trigger, "w"):
            pass

    def mend(self):
        os.unlink(self.victim.trigger)

    def lasts(self):
        return self.victim.alive()

    def end(self):
        node = self.victim
        if node.alive():  # It wrote nothing in time: so it is ended as by a power cut.
            node.kill()
        check(node.process.popen.returncode in (1, 4, -9),  # 1: just as it was starting.
              f"node {node.id} with a failing disk ended with {node.process.popen.returncode}: "
              f"{node.process.last_text()[-600:]}")
        self.mend()
        node.failing = False
        if self.rng.random() < 0.5 and "member" in self.rig.options.faults and \
                self.rig.can_spare(node):
            # An operator would wait for a network, and for nodes that answer.
            self.rig.network.link(None, None)
            for n in self.rig.c.nodes.values():
                n.process.cont()
            self.rig.replace(node)
        else:
            self.rig.start_node(node)


class DiskFull(DiskError):
    """Not a byte more fits, on the one node that has a small disk."""

    name = "disk-full"

    def choose(self):
        found = [n for n in self.rig.node_alive() if n.disk and not n.process.stopped]
        return found[0] if found else None

    def fail(self):
        with open(os.path.join(self.victim.disk, "filler"), "ab", buffering=0) as f:
            for size in (1 << 20, 1 << 12):
                try:
                    while True:
                        f.write(b"x" * size)
                except OSError:
                    pass

    def mend(self):
        os.unlink(os.path.join(self.victim.disk, "filler"))


class Command(Fault):
    """What an operator does.  Without a leader, or a majority, it fails: then it did not happen."""

    seconds = None

    def command(self, *words):
        return self.leader() is not None and \
            self.rig.c.cli(*words, "--timeout", "3s", timeout=20, ok=False).returncode == 0


class Transfer(Command):
    name = "transfer"

    def begin(self):
        to = self.follower()
        if to is None or not self.command("leader", "transfer", to.id):
            return None
        return f"to node {to.id}"


class Member(Command):
    """A follower loses its vote, and gets it back."""

    name = "member"
    seconds = (1.0, 4.0)

    def begin(self):
        self.victim = self.follower()
        if self.victim is None:
            return None
        if self.command("member", "demote", self.victim.id):
            return f"demote {self.victim.id}"
        self.rig.demoted.add(self.victim.id)  # Perhaps it was only not told.
        return None

    def end(self):
        self.rig.demoted.add(self.victim.id)
        self.rig.promote()


class Hup(Fault):
    name = "hup"
    seconds = None

    def begin(self):
        # One that is just starting has no handler yet, and would be killed.
        for p in [n.process for n in self.rig.c.nodes.values()] + \
                 [g.process for g in self.rig.gateways + self.rig.login_gateways]:
            if time.monotonic() - p.began > 2:
                p.signal(signal.SIGHUP)
        return "nodes and gateways"


class Snapshot(Command):
    name = "snapshot"

    def begin(self):
        path = os.path.join(self.rig.t.directory, "saved.db")
        return "saved" if self.command("snapshot", "save", path) else None


class BreakJob(Fault):
    """An operator ends the hold of each running job."""

    name = "break"
    seconds = None
    words = ("break",)

    def begin(self):
        if not self.rig.job_hosts or self.leader() is None:
            return None
        for lock in JOB_LOCKS.values():
            self.rig.job_hosts.in_background(self.end_holds, lock)  # The other faults need not wait for the commands.
        return "every job"

    def cli(self, *words):
        return self.rig.c.cli(*words, "--timeout", "3s", timeout=60, ok=False)

    def end_holds(self, lock):
        shown = self.cli("show", lock, "--json")
        for hold in json.loads(shown.stdout).get("holds", []) if shown.returncode == 0 else []:
            result = "done" if self.end_hold(lock, hold["token"]) else "refused"
            self.rig.events.fault("once", f"{self.name}-{result}", lock)

    def end_hold(self, lock, token):
        return self.cli(*self.words, lock, "--token", token).returncode == 0


class BreakJobNow(BreakJob):
    """This break does not wait for the job to stop, so the check for overlaps must fail."""

    name = "break-now"
    words = ("break", "--now")


class ReleaseJob(BreakJob):
    """Root tries to release the lock of each running job by its token, with the CLI or through another mount."""

    name = "release"
    words = ("release",)

    def end_hold(self, lock, token):
        mount = self.rig.c.mounts[MOUNTS[-1]]
        if self.rng.random() < 0.5 or self.rig.mount_state[mount.name] != "up" or mount.process.stopped:
            return super().end_hold(lock, token)
        # conv=nocreat keeps a lock that has just been released from becoming a file.
        argv = ["timeout", "5", "dd", "conv=nocreat,notrunc", "status=none", f"of={mount.path(lock)}"]
        return subprocess.run(argv, input=f"release {token}\n", text=True, capture_output=True).returncode == 0


class Umount(Fault):
    """A mount with jobs is unmounted, lazily if it is busy.  JobHosts.tend() starts it again when it has exited."""

    name = "umount"
    seconds = None

    def begin(self):
        mounts = [m for m in self.rig.job_hosts.mounts if is_mounted(m.dir)] if self.rig.job_hosts else []
        if not mounts:
            return None
        mount = self.rng.choice(mounts)
        for options in [], ["--lazy"]:
            if subprocess.run(["umount", *options, mount.dir], capture_output=True, timeout=60).returncode == 0:
                return " ".join([mount.name, *options])
        return None


KINDS = {c.name: c for c in (
    KillNode, KillAll, StopNode, KillMount, KillDaemon, StopDaemon, StopMount, KillGateway, StopGateway,
    KillClient, StopClient, CutNode, CutOneWay, CutBridge, CutHalves, CutClient, BadLink, Split, WallClock,
    ClockRate, SlowDisk, DiskError, DiskFull, Transfer, Member, Hup, Snapshot, CutRoute, KillLoginGateway,
    BreakJob, BreakJobNow, ReleaseJob, Umount)}
OF_JOBS = ("break", "break-now", "release", "umount")
UNSAFE = ("break-now",)  # These run only on request.
WEIGHTS = {"kill-node": 4, "stop-node": 2, "cut-node": 3, "kill-all": 1, "disk-full": 1,
           "disk-error": 1, "stop-daemon": 2}


LASTS_S = 5  # Without a leader nobody writes, and so nobody sees that a disk fails.
# Two of these at a time would leave no majority for most of the run.
AMONG_NODES = (CutNode, CutOneWay, CutBridge, CutHalves)


class Schedule:
    """Chooses faults by the seed, up to `most` at a time."""

    def __init__(self, rig, names, seed, say, most=2, pause=(0.2, 2.0)):
        self.rig = rig
        self.rng = random.Random(seed)
        self.names = names
        self.say = say
        self.most = most
        self.pause = pause
        self.active = []  # (until, fault, text)
        self.next = time.monotonic() + 1.0
        # The first time each kind once, so that a short run has them all; later by their weights.
        self.bag = self.rng.sample(names, len(names))
        self.promote_at = 0

    def tick(self):
        now = time.monotonic()
        for entry in list(self.active):
            if entry[0] + (LASTS_S if entry[1].lasts() else 0) <= now:
                self.finish(entry)
        if self.rig.demoted and now >= self.promote_at:
            self.promote_at = now + 2
            self.rig.promote("1s")  # The other faults wait for it.
        if now >= self.next and len(self.active) < self.most:
            self.next = now + self.rng.uniform(*self.pause)
            self.choose()

    def choose(self):
        """Begin the next kind in the bag that is possible now.  The others stay there, and are tried
        first the next time: every kind comes before one comes again."""
        for name in dict.fromkeys(self.bag):
            if self.start(KINDS[name](self.rig, self.rng)):
                self.bag.remove(name)
                break
        else:  # What is left has to wait, for the end of another fault mostly: not so the rest.
            if len(self.bag) < len(self.names):
                more = [n for n in self.names for _ in range(WEIGHTS.get(n, 1))]
                self.bag += self.rng.sample(more, len(more))

    def start(self, fault):
        """Return: whether it was possible."""
        if isinstance(fault, AMONG_NODES) and any(isinstance(f, AMONG_NODES) for _, f, _ in self.active):
            return False
        text = fault.begin()
        if text is None:
            return False
        if fault.seconds is None:
            self.rig.events.fault("once", fault.name, text)
            self.say(f"{fault.name} {text}")
            return True
        seconds = self.rng.uniform(*fault.seconds)
        self.rig.events.fault("begin", fault.name, text)
        self.say(f"{fault.name} {text} for {seconds:.1f} s")
        self.active.append((time.monotonic() + seconds, fault, text))
        self.overlay()
        return True

    def finish(self, entry):
        self.active.remove(entry)
        entry[1].end()
        self.overlay()
        self.rig.events.fault("end", entry[1].name, entry[2])
        self.say(f"end of {entry[1].name} {entry[2]}")

    def overlay(self):
        """Where faults of the network overlap, the last to begin or end has changed the paths of the
        others.  Cuts come last: a path that is slow for one of them and cut for another is cut."""
        for _, fault, _ in sorted(self.active, key=lambda entry: not isinstance(entry[1], BadLink)):
            fault.again()

    def end(self):
        for entry in list(self.active):
            self.finish(entry)

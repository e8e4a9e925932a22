"""The cluster under test: nodes, mounts and gateways on hosts of their own, and the clients that use
them, kept running whatever is done to them."""
import os
import random
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time

import cluster as lib
import logins
from cluster import Failed, Process, check, wait_for
from gateway import Gateway
from history import Writer
from job_hosts import JobHosts
from jobs import public_copy
from network import Network

STYLES = ("oexcl", "flock", "fcntl", "mkdir", "link", "rename", "file", "inode", "wait")
N_LOCKS = {"oexcl": 6, "flock": 4, "fcntl": 3, "mkdir": 3, "link": 3, "rename": 2, "http": 4,
           "native": 3, "keeper": 4, "file": 3, "inode": 1, "run": 3}
MOUNTS = ("a", "b", "c")
SIGNALING_MOUNT, SIGNALING_OPTIONS = "c", "lost=TERM,grace=1s,"
WAIT_WORKER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "wait_worker.py")
FIRST_UID = 30000
FIRST_RUN_UID = 29000
CLIENT_PORT, RAFT_PORT = 7100, 7000
DISK_MIB = 96


def lock_name(style, i):
    return f"{style}{i}/key" + (".lock" if style == "mkdir" else "")


def isolate():
    """Restart the script under tests/isolate, so that the signals of its mounts can reach no other process."""
    if "HOLDFAST_TEST_HIDDEN" not in os.environ:
        program = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "isolate")
        os.execv(program, [program, "--disk", sys.executable, *sys.orig_argv[1:]])


class Clock:
    """The clock of one program, that clockio.so makes wrong."""

    def __init__(self, test, name):
        self.path = os.path.join(test.directory, f"clock-{name}")
        self.set(0, 0)
        self.env = {"LD_PRELOAD": test.program("clockio.so"), "CLOCKIO_FILE": self.path}

    def set(self, wall_ns, rate_ppm):
        with open(self.path, "r+b" if os.path.exists(self.path) else "wb") as f:
            f.write(struct.pack("<qq", wall_ns, rate_ppm))
        self.wall_ns, self.rate_ppm = wall_ns, rate_ppm


def join_env(*parts):
    """Environments together; LD_PRELOADs one behind the other."""
    out = {}
    for part in parts:
        for name, value in part.items():
            out[name] = f"{out[name]}:{value}" if name == "LD_PRELOAD" and name in out else value
    if "LD_PRELOAD" in out:
        out["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
    return out


class Rig:
    def __init__(self, test, options, signaling_mount=None):
        self.signaling_mount = signaling_mount
        self.t = test
        self.options = options
        self.rng = random.Random(options.seed)
        self.ttl_ms = options.ttl
        names = [f"node{i + 1}" for i in range(options.nodes)] + \
                [f"mount-{m}" for m in MOUNTS] + ["web", "native"]
        self.network = Network(test, names, options.seed)
        self.host = self.network.hosts
        self.n_histories = 0
        self.open_history()
        tls = self.uses_tls = getattr(options, "tls", False)
        self.c = test.cluster(0, tls=tls, options=[
            *([] if tls else ["--insecure"]), "--snapshot-log-entries",
            str(options.snapshot_entries), *getattr(options, "node_options", [])])
        self.clocks = {}
        self.uid = FIRST_UID
        self.workers = []   # [Process, mount name, style]
        self.helpers = []   # HTTP and native clients.
        self.job_hosts = None
        self.gateways = []
        self.login_gateways = []  # These accept only the cluster's users.
        self.mount_state = {}
        self.restarts = 0
        self.daemon_stopped_at = {}  # By mount name.
        self.demoted = set()  # Nodes that shall get their vote back.
        self.quiet = False  # The faults are over: nothing may end by itself any more.

    # ---- begin ----

    def open_history(self):
        """A new directory for what the clients write from now on."""
        self.n_histories += 1
        self.directory = os.path.join(self.t.directory, f"history{self.n_histories}")
        os.mkdir(self.directory)
        path = self.directory  # Workers run as users that have nothing else here.
        while path.startswith(tempfile.gettempdir() + "/"):
            os.chmod(path, os.stat(path).st_mode | 0o111)
            path = os.path.dirname(path)
        self.events = Writer(os.path.join(self.directory, "events.hist"), time.monotonic_ns)
        for m in MOUNTS if self.t.protects else ():
            self.events.has_grace("mnt-" + m)

    def start(self):
        """Nodes, mounts, gateways and clients."""
        self.start_daemons()
        self.start_clients()

    def start_daemons(self):
        o = self.options
        for i in range(o.nodes):
            self.make_node(i + 1, self.host[f"node{i + 1}"])
        for node in self.c.nodes.values():
            self.start_node(node)
        self.c.wait_leader(30)
        for m in MOUNTS:
            self.clocks["mount-" + m] = Clock(self.t, "mount-" + m)
            tls = self.c.tls(f"mount/host-{m}")
            self.c.mounts[m] = lib.Mount(
                self.c, m, list(self.c.nodes.values()),
                f"ttl={self.ttl_ms}ms,timeout=3s,session_ttl={o.session_ttl}ms," +
                (SIGNALING_OPTIONS if m == self.signaling_mount else "") +
                (f"tls={tls}" if tls else f"host=host-{m}"),
                self.host["mount-" + m], join_env(self.clocks["mount-" + m].env))
            self.mount_state[m] = "up"
        self.make_directories()
        nodes = self.c.addresses()
        for i in (1, 2):
            self.clocks[f"gateway{i}"] = Clock(self.t, f"gateway{i}")
            tls = self.c.tls(f"gateway/g{i}")
            g = Gateway(self.c, str(i), ("--no-auth", "--timeout", "3s",
                                         *(("--tls", tls) if tls else ())), nodes,
                        join_env(self.clocks[f"gateway{i}"].env), place=self.host["web"], port=8080 + i)
            self.gateways.append(g)
            if tls and getattr(o, "users", False):
                self.login_gateways.append(Gateway(self.c, f"-login{i}", ("--timeout", "3s", "--tls", tls), nodes,
                                                   place=self.host["web"], port=8090 + i))
        for g in self.gateways + self.login_gateways:
            g.wait_ready(30)

    def start_clients(self):
        self.start_helpers(self.c.addresses())
        self.start_run_users(getattr(self.options, "run_users", 0))
        if getattr(self.options, "jobs", False):
            self.job_hosts = JobHosts(self, MOUNTS[:2], self.directory)
        if self.login_gateways and self.options.users:
            self.start_user_client()
        for i in range(self.options.workers):
            self.start_worker(MOUNTS[i % len(MOUNTS)], STYLES[(i // len(MOUNTS)) % len(STYLES)])
        for i in range(getattr(self.options, "wait_workers", 0)):
            self.start_worker(MOUNTS[i % len(MOUNTS)], "wait-release")

    def make_node(self, number, place):
        node = lib.Node(self.c, number, place.address, RAFT_PORT, CLIENT_PORT, place)
        # The last host has a small disk of its own, which can be filled.
        node.disk = None
        node.failing = False  # Its disk: it can't run until that is mended.
        if place is self.host[f"node{self.options.nodes}"]:
            node.disk = os.path.join(self.t.directory, "disk")
            node.data = os.path.join(node.disk, f"data{number}")
            if not os.path.exists(node.disk):
                os.mkdir(node.disk)
                subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m,mode=700", "tmpfs",
                                node.disk], check=True, timeout=20)
        self.c.nodes[number] = node
        self.clocks[f"node{number}"] = Clock(self.t, f"node{number}")
        return node

    def start_node(self, node):
        trigger = os.path.join(self.t.directory, f"fail-{node.id}")
        if os.path.exists(trigger):
            os.unlink(trigger)
        node.trigger = trigger
        failing = {"LD_PRELOAD": self.t.program("failio.so"), "FAILIO_DIR": node.data,
                   "FAILIO_CALL": self.rng.choice(("write", "sync")), "FAILIO_AFTER": "0",
                   "FAILIO_FILE": trigger, "FAILIO_SLOW": trigger + ".slow"}
        node.start(join_env(self.clocks[f"node{node.id}"].env, failing))

    def revive(self, node):
        """Start a node that was killed, unless another fault has to end first, or it was replaced."""
        if node.id in self.c.nodes and not node.alive() and not node.failing:
            self.start_node(node)

    def make_directories(self):
        mount = self.c.mounts["a"]
        for style, n in N_LOCKS.items():
            for i in range(n):
                path = mount.path(f"{style}{i}")
                os.makedirs(path, exist_ok=True)
                os.chmod(path, 0o777)

    def start_worker(self, mount, style):
        n_locks = N_LOCKS["flock" if style.startswith("wait") else style]
        program = WAIT_WORKER if style == "wait-release" else self.t.program("linear_worker")
        self.uid += 1
        p = Process(self.t, f"worker{self.uid}", [
            program, self.c.mounts[mount].dir, style, str(n_locks),
            str(self.ttl_ms), str(self.options.seed * 100000 + self.uid), str(self.uid),
            os.path.join(self.directory, f"worker{self.uid}.hist"),
            f"{getattr(self.options, 'rate', 0):g}"])
        self.workers.append([p, mount, style])

    def start_helpers(self, nodes):
        here = os.path.dirname(os.path.abspath(__file__))
        web = [lock_name(s, i) for s in ("http", "oexcl", "flock") for i in range(N_LOCKS[s])]
        own = [lock_name(s, i) for s in ("native", "http", "oexcl") for i in range(N_LOCKS[s])]
        rate = getattr(self.options, "fixed_rate", None)
        pause = ["--pause", str(1 / rate)] if rate else []
        self.helpers.append(Process(self.t, "http-clients", [
            os.path.join(here, "http_client.py"), "--gateways",
            ",".join(f"127.0.0.1:{g.port}" for g in self.gateways), "--name", "h", "--clients",
            str(self.options.http), "--locks", ",".join(web), "--ttl", str(self.ttl_ms), "--seed",
            str(self.options.seed), "--log", os.path.join(self.directory, "http.hist"), *pause,
            *(["--results"] if getattr(self.options, "http_results", False) else [])],
            place=self.host["web"]))
        tls = self.c.tls("client/native")
        self.helpers.append(Process(self.t, "native-clients", [
            os.path.join(here, "native_client.py"), *(["--tls", tls] if tls else []), "--nodes", nodes, "--name", "n", "--clients",
            str(self.options.native), "--locks", ",".join(own), "--ttl", str(self.ttl_ms), "--seed",
            str(self.options.seed), "--log", os.path.join(self.directory, "native.hist"), *pause],
            place=self.host["native"]))

    def start_user_client(self):
        self.helpers.append(Process(self.t, "user-client", [
            os.path.join(os.path.dirname(os.path.abspath(__file__)), "user_client.py"),
            "--program", self.t.program("holdfast"), "--nodes", self.c.addresses(), "--tls", self.c.tls("node/1"),
            "--gateways", ",".join(f"127.0.0.1:{g.port}" for g in self.login_gateways),
            "--seed", str(self.options.seed), "--log", os.path.join(self.directory, logins.FILE_NAME)],
            place=self.host["web"]))

    def start_run_users(self, n):
        """Start n users of `holdfast run` on the host of each mount, and n that use the gateways."""
        if n == 0:
            return
        program = public_copy(self.t, self.t.program("holdfast"), "holdfast")
        locks = ",".join(lock_name("run", i) for i in range(N_LOCKS["run"]))
        routes = {m: ("mount-" + m, "--mount", self.c.mounts[m].dir) for m in MOUNTS}
        routes["w"] = ("web", "--gateways", ",".join(str(g.port) for g in self.gateways))
        for i, (name, (host, *route)) in enumerate(routes.items()):
            self.helpers.append(Process(self.t, f"run-users-{name}", [
                os.path.join(os.path.dirname(os.path.abspath(__file__)), "run_client.py"), "--program", program,
                *route, "--name", f"r{name}", "--users", str(n),
                "--first-uid", str(FIRST_RUN_UID + i * n), "--locks", locks, "--ttl", str(self.options.session_ttl),
                "--seed", str(self.options.seed), "--log", os.path.join(self.directory, f"run-{name}.hist")],
                place=self.host[host]))

    # ---- keeping it running ----

    def tend(self):
        """Start again what has ended by what was done to it."""
        for entry in list(self.workers):
            p, mount, style = entry
            if p.alive():
                continue
            code = p.popen.returncode
            check(code in (0, 3, -9) or not self.quiet and code < 0,
                  f"{p.name} ended with {code}: {p.text()[-500:]}")
            p.expected = True
            if self.mount_state[mount] == "up":
                self.workers.remove(entry)
                self.start_worker(mount, style)
        for name in MOUNTS:
            if self.mount_state[name] == "coming":
                self.mount_coming(self.c.mounts[name])
        if self.job_hosts:
            self.job_hosts.tend()

    def mount_coming(self, mount):
        if not mount.process.alive():
            # Without a majority it gives up in time, and says so.
            check(mount.process.popen.returncode in (1, 32),
                  f"mount {mount.name} ended with {mount.process.popen.returncode}: "
                  f"{mount.process.last_text()[-500:]}")
            mount.process.expected = True
            self.spawn_mount(mount)
        elif lib.is_mounted(mount.dir):
            self.mount_state[mount.name] = "up"

    def spawn_mount(self, mount):
        for _ in range(3):
            if lib.is_mounted(mount.dir):
                lib.unmount(mount.dir, lazily=True)
        mount.spawn()
        self.mount_state[mount.name] = "coming"

    def kill_mount(self, mount):
        self.mount_state[mount.name] = "down"
        mount.kill()

    def kill_worker(self, entry):
        """As kill -9 does: of its last operation nobody knows.  tend() sees that it has ended: it can't
        while its request lies with a mount that is stopped, and only our caller lets that go on."""
        p = entry[0]
        self.events.ended(f"p{p.pid}")
        p.expected = True
        p.signal(signal.SIGCONT)
        p.signal(signal.SIGKILL)

    def clients_alive(self):
        """The processes on mounts that nobody has killed yet."""
        return [w for w in self.workers if w[0].alive() and not w[0].expected]

    def node_alive(self):
        return [n for n in self.c.nodes.values() if n.alive()]

    def replace(self, node):
        """As an operator does with a node whose disk is lost: a new one, with an id that was never
        used, takes its place (docs/operations/cluster.md#replace-a-node)."""
        self.c.nodes.pop(node.id)
        shutil.rmtree(node.data, ignore_errors=True)
        number = max([*self.c.nodes, node.id, self.options.nodes + self.restarts]) + 1
        self.restarts += 1
        new = self.make_node(number, node.place)
        new.joining = True
        self.start_node(new)
        new.joining = False

        def replaced():
            done = self.c.cli("member", "replace", node.id, new.member, "--timeout", "20s",
                              timeout=80, ok=False)
            said.append(done.stderr.strip())
            members = self.members()
            return done.returncode == 0 or number in members and node.id not in members
        said = []
        try:
            wait_for(f"node {number} to take the place of node {node.id}", 90, replaced, 0.5)
        except Failed as e:
            raise Failed(f"{e}: {said[0]}; {said[-1]}; members: {self.members()}") from None

    def promote(self, timeout="3s"):
        """Give those their vote back that lost it, where that is possible now."""
        for number in sorted(self.demoted):
            if number not in self.c.nodes or self.c.leader() and self.c.cli(
                    "member", "promote", number, "--timeout", timeout, timeout=20,
                    ok=False).returncode == 0:
                self.demoted.discard(number)

    def can_spare(self, node):
        """Would the others be a majority without it?"""
        roles = self.members()
        voters = [n for n, role in roles.items() if role == "voter"]
        alive = [n.id for n in self.node_alive() if n is not node]
        return len(set(voters) & set(alive)) > len(voters) // 2 and len(voters) == len(self.c.nodes)

    def members(self):
        try:
            with self.c.wait_leader(3).connect() as w:
                return w.members()
        except (OSError, lib.wire.Failure, Failed):
            return {}

    # ---- the end ----

    def correct_clocks(self):
        for clock in self.clocks.values():
            if self.uses_tls and abs(clock.wall_ns) > 3600 * 10**9:  # No certificate is valid at that time.
                clock.set(0, clock.rate_ppm)

    def settle(self):
        """Everything runs again: what can make progress does."""
        self.network.link(None, None)
        for host in self.host.values():
            self.network.mtu(host, 1500)
        self.correct_clocks()
        for p in self.t.processes:
            p.cont()
        for node in self.c.nodes.values():
            if not node.alive():
                check(node.process.expected, f"node {node.id} ended by itself: "
                                             f"{node.process.last_text()[-800:]}")
                self.start_node(node)
        self.c.wait_leader(40)
        wait_for("every node to have its vote", 60, lambda: (self.promote(), not self.demoted)[1], 0.5)
        for m in MOUNTS:
            if self.mount_state[m] == "down":
                self.spawn_mount(self.c.mounts[m])
        end = time.monotonic() + 40
        while any(s != "up" for s in self.mount_state.values()):
            self.tend()
            if time.monotonic() > end:
                raise Failed(f"mounts do not come back: {self.mount_state}")
            time.sleep(0.1)
        for g in self.gateways + self.login_gateways:
            if not g.process.alive():
                g.start()
            g.wait_ready(30)
        wait_for("the clients that were killed to end", 40,
                 lambda: not any(p.expected and p.alive() for p, _, _ in self.workers))
        self.tend()

    def has_lost_a_lock(self, p):
        """Return whether a mount has logged a loss of this process, which it may then kill."""
        log = "\n".join(mount.process.text() for mount in self.c.mounts.values())
        return any(' lost" ' in line and line.endswith(f" pid={p.pid}") for line in log.splitlines())

    def stop_clients(self):
        if self.job_hosts and getattr(self.options, "jobs", False):  # The soak test keeps its own between parts.
            self.job_hosts.stop()
            self.job_hosts = None
        for p, _, _ in self.workers:
            p.signal(15)
        for p in self.helpers:
            p.signal(15)
        for p in [w[0] for w in self.workers] + self.helpers:
            code = p.wait(40)
            # A worker that has just been restarted may not handle SIGTERM yet.
            check(code in (0, 3, -signal.SIGTERM) or code == -9 and self.has_lost_a_lock(p),
                  f"{p.name} ended with {code}: {p.text()[-500:]}")
        self.workers, self.helpers = [], []

    def kill_clients(self):
        """So that nothing is written any more; what was under way is indeterminate."""
        all_of_them = [w[0] for w in self.workers] + self.helpers + (self.job_hosts.clients if self.job_hosts else [])
        for p in all_of_them:  # At once: one that waits for another's request can't be killed.
            p.expected = True
            p.signal(signal.SIGCONT)
            p.signal(signal.SIGKILL)
        for p in self.t.processes:  # Nor one whose mount is stopped.
            p.cont()
        end = time.monotonic() + 20
        while any(p.alive() for p in all_of_them) and time.monotonic() < end:
            time.sleep(0.05)

    def acquire_all(self):
        """At the end every lock can be had, within the longest lease: nothing was left behind."""
        longest = max(self.ttl_ms, self.options.session_ttl) / 1000
        name = "final"
        g = self.gateways[0]
        for style, n in N_LOCKS.items():
            if style in ("keeper", "file", "inode"):
                continue
            for i in range(n):
                lock = lock_name(style, i)
                m = self.events.invoke(name, "acquire", lock, by="http", ttl_ms=60000, wait=1)
                a = g.acquire(lock, name, ttl=60, wait=int(longest * 2) + 20, timeout=90)
                if a.status != 200:
                    self.events.answer(name, m, "unknown")
                    raise Failed(f"{lock} can't be had at the end: {a}; it is held by "
                                 f"{g.get('/locks/' + lock)}")
                self.events.answer(name, m, "ok", token=a.json["token"])
                m = self.events.invoke(name, "release", lock, by="http", token=a.json["token"])
                check(g.release(lock, name, token=a.json["token"]).status == 200, "release at the end")
                self.events.answer(name, m, "ok")

    # ---- long leases: nothing acknowledged is lost ----

    def keep(self):
        self.kept = {}
        for i in range(N_LOCKS["keeper"]):
            lock = lock_name("keeper", i)
            m = self.events.invoke("keeper", "acquire", lock, by="http", ttl_ms=86400000)
            a = self.gateways[i % 2].acquire(lock, "keeper", ttl=86400, note=f"note {i}")
            check(a.status == 200, f"keeper: {a}")
            self.events.answer("keeper", m, "ok", token=a.json["token"])
            self.kept[lock] = (a.json["token"], f"note {i}")

    def verify_kept(self):
        """By every mount and gateway."""
        for lock, (token, note) in self.kept.items():
            seen = [self.c.mounts[m].read(lock) for m in MOUNTS]
            for fields in seen:
                check(fields is not None and int(fields["token"]) == token,
                      f"{lock}: a lease of a day with token {token} is now {fields}")
                check(fields.get("note") == note, f"{lock}: note {fields.get('note')!r}, not {note!r}")
            for g in self.gateways:
                a = g.get("/locks/" + lock)
                check(a.status == 200 and a.json["version"] == token, f"{lock}: {a}, not {token}")

#!/usr/bin/python3
"""While a firewall closes the leader's ports, other nodes forward its clients, which keep their own rights."""
# seconds: 55
import contextlib
import errno
import fcntl
import json
import os
import shutil
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import check, equal, expect_errno, run_case, wait_for
from gateway import PATIENT, Events, Gateway
from leader import STABLE_LEADER

USER = 60001
OPTIONS = "ttl=10m,timeout=60s,session_ttl=10m"
POLICY = {"version": 1,
          "roles": {"user": {"allow": [{"verbs": ["read", "acquire"], "paths": ["/"]}],
                             "deny": [{"verbs": ["acquire"], "paths": ["/denied"]}]},
                    "admin": {"allow": [{"verbs": ["read", "acquire", "break", "admin"], "paths": ["/"]}]}},
          "bindings": [{"certificate": "client/*", "roles": ["admin"]}, {"certificate": "node/*", "roles": ["admin"]},
                       {"certificate": "mount/*", "roles": ["user"]}, {"certificate": "gateway/*", "roles": ["user"]}]}


@contextlib.contextmanager
def firewall(name, rules):
    """Filter the packets in the test's network namespace."""
    table = f"table inet {name}"
    subprocess.run(["nft", f"add {table} {{ chain out {{ type filter hook output priority 0; {rules} }}; }}"],
                   check=True)
    try:
        yield
    finally:
        subprocess.run(["nft", f"delete {table}"], check=True)


def closed(node, action="drop"):
    """Close a node's client port, except for USER."""
    return firewall(f"port{node.client_port}", f"meta skuid {USER} accept; tcp dport {node.client_port} {action};")


def no_new_connections(node, action):
    """Close both ports of a node, but keep the established connections."""
    ports = f"{node.raft_port}, {node.client_port}"
    return firewall(f"no_new_{action.split()[0]}",
                    f"tcp dport {{ {ports} }} tcp flags & (syn | ack) == syn {action};")


def read(path):
    with open(path, encoding="utf-8") as f:
        return f.read()


def status(mount):
    return dict(line.split("=", 1) for line in read(mount.path(".holdfast/status")).splitlines())


def wait_for_path(mount, leader, is_forwarded):
    sample = f'holdfast_client_forwarded{{node="{leader.client_address}"}} {int(is_forwarded)}'
    began = time.monotonic()
    wait_for(sample, 60, lambda: sample in read(mount.path(".holdfast/metrics")))
    print(f"{sample} after {time.monotonic() - began:.2f} s")


def as_user(c, *arguments):
    return subprocess.run([os.path.join(c.test.directory, "holdfast"), "--timeout", "60s", *arguments],
                          user=USER, group=USER, capture_output=True, text=True, check=False)


def locks_and_queue_positions_survive(c, a, b):
    leader, order = c.wait_leader(), os.path.join(c.test.directory, "order")
    fd = os.open(a.path("job"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    waiters = []
    for command in (["flock", b.path("job")], [c.test.program("holdfast"), "run", "--ttl", "10m", a.path("job"), "--"],
                    ["flock", a.path("job")]):
        waiters.append(subprocess.Popen([*command, "sh", "-c", f"echo {len(waiters)} >>{order}"]))
        wait_for("the waiter", 60, lambda: c.cli_json("show", "job")["n_waiters"] == len(waiters))
    session = status(a)["session"]
    with closed(leader):
        wait_for_path(a, leader, True)
        via = wait_for("the status", 60, lambda: (s := status(a)).get("forwarded_to") == leader.client_address and s)
        with closed(next(node for node in c.nodes.values() if node.client_address == via["address"])):
            a.acquire("through-the-last-node")
            os.fsync(fd)
            os.close(fd)
            equal([waiter.wait(120) for waiter in waiters], [0, 0, 0], "the waiters")
    equal(read(order).split(), ["0", "1", "2"], "the order of the grants")
    wait_for_path(a, leader, False)
    equal(status(a)["session"], session, "the session")


def lock_and_waiter_survive_node_changes(c, a, b, leader):
    fd = os.open(a.path("kept"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    waiter = subprocess.Popen(["flock", b.path("kept"), "true"])
    wait_for("the waiter", 60, lambda: c.cli_json("show", "kept")["n_waiters"] == 1)
    address = wait_for("the status", 60, lambda: "forwarded_to" in (s := status(a)) and s["address"])
    via = next(node for node in c.nodes.values() if node.client_address == address)
    via.kill()
    a.acquire("after-the-kill")
    via.start()
    via.wait_ready()
    for node in via, leader:
        wait_for("the transfer", 60, lambda: c.cli("leader", "transfer", str(node.id), ok=False).returncode == 0)
        a.acquire(f"under-leader-{node.id}")
        wait_for_path(a, leader, node is leader)
    os.fsync(fd)
    equal(waiter.poll(), None, "the waiter's exit status while the lock is held")
    os.close(fd)
    equal(waiter.wait(120), 0, "the waiter's exit status")


def gateway_is_ready_and_delivers_events(c, a, leader):
    g = Gateway(c, options=("--tls", c.tls("gateway/web"), *PATIENT)).wait_ready()
    events = Events(g, "/events")
    events.until("state")
    a.acquire(f"watched-{a.name}")
    equal(events.until("granted")["lock_id"], f"watched-{a.name}", "the granted lock")
    events.close()
    events = Events(g, "/events")  # Its cluster event may precede its state.
    wait_for("the leader in a cluster event", 60, lambda: events.until("cluster")["leader"] == leader.id)
    events.close()
    equal(g.process.end(), 0, "the gateway's exit status")


def leader_authorizes_the_client(c, a, leader):
    expect_errno(errno.EACCES, lambda: a.acquire("denied"), "a path that only the forwarding node may lock")
    wait_for("the denial in the log", 60, lambda: f"certificate=mount/host-{a.name}" in leader.process.text())
    done = as_user(c, "run", "--ttl", "10m", a.path("new"), "--", "true")
    equal(done.returncode, 0, f"a command that starts while the port is closed: {done.stderr}")


def reports_name_the_port(c, a, leader):
    def names_port(done):
        return any("forwarded" in line and leader.client_address in line for line in done.stdout.splitlines())

    for command in "status", "doctor":
        wait_for(f"{command} to name the port", 60, lambda: names_port(c.cli(command, ok=False)))
    done = wait_for("status to name the port through the mount", 60,
                    lambda: names_port(d := as_user(c, "--mount", a.path(""), "status")) and d)
    check("by unix:" not in done.stdout, f"status names the mount's socket as the forwarding node: {done.stdout}")
    tls = shutil.copytree(c.tls("client/test"), os.path.join(c.test.directory, "user-tls"))
    subprocess.run(["chown", "-R", str(USER), tls], check=True)
    wait_for("status to name a port that is open for the caller", 60,
             lambda: names_port(as_user(c, "--cluster", c.addresses(), "--tls", tls, "status", "--check")))


def large_response_arrives_whole(c, a):
    for i in range(200):
        with open(a.path(f"file-{a.name}{i}"), "wb") as f:
            f.write(os.urandom(16000))
    backup = os.path.join(c.test.directory, f"backup-{a.name}.db")
    c.cli("snapshot", "save", backup)
    check(os.path.getsize(backup) > 200 * 16000, "the backup lacks the files")


def one_way_stall_is_forwarded_despite_probes(a, b, leader):
    fds = [os.open(mount.path("probed"), os.O_CREAT | os.O_RDWR) for mount in (a, b)]
    fcntl.flock(fds[0], fcntl.LOCK_EX)

    def probe():
        expect_errno(errno.EAGAIN, lambda: fcntl.flock(fds[1], fcntl.LOCK_EX | fcntl.LOCK_NB), "the held lock")
        return write.done()

    with ThreadPoolExecutor() as pool, firewall("mtu", f"tcp dport {leader.client_port} meta length > 1400 drop;"):
        write = pool.submit(os.write, fds[0], b"x" * 2000)
        wait_for("the write", 60, probe)
    equal(write.result(), 2000, "the bytes written")
    os.fsync(fds[0])
    for fd in fds:
        os.close(fd)


def new_clients_need_no_new_connection_to_the_leader(c, a, leader):
    def n_sockets():
        return sum(os.path.realpath(entry.path).count("socket:")
                   for entry in os.scandir(f"/proc/{leader.process.pid}/fd"))

    before = n_sockets()
    rejecting = contextlib.ExitStack()
    with no_new_connections(leader, "drop"):
        subprocess.run([c.test.program("holdfast"), "--cluster", c.addresses(), "--tls", c.tls("client/test"),
                        "--timeout", "60s", "run", "--ttl", "10m", "without-a-mount", "--", "true"], check=True)
        late = c.mount("late", options=OPTIONS)
        leader_authorizes_the_client(c, late, leader)
        done = as_user(c, "run", "--ttl", "10m", a.path("old-mount"), "--", "true")
        equal(done.returncode, 0, f"a command on a mount that is still connected: {done.stderr}")
        # The two rules overlap, because `late` would use any gap between them to connect directly.
        rejecting.enter_context(no_new_connections(leader, "reject with tcp reset"))
    with rejecting:
        gateway_is_ready_and_delivers_events(c, late, leader)
        large_response_arrives_whole(c, late)
        address = wait_for("the status", 60, lambda: "forwarded_to" in (s := status(late)) and s["address"])
        via = next(node for node in c.nodes.values() if node.client_address == address)
        via.kill()
        late.acquire("through-another-link")
        equal(status(late)["leader"], str(leader.id), "the leader")
        late.kill()
    via.start()
    via.wait_ready()
    wait_for("the leader to close its channels", 60, lambda: n_sockets() <= before)


def command_avoids_a_leader_that_accepts_but_stays_silent(c, leader):
    mount = c.mount("one-address", nodes=[leader.id], options=OPTIONS)
    tls_handshake = "@ih,0,24 { 0x160301, 0x160303 }"
    with firewall("silent", f"tcp dport {{ {leader.raft_port}, {leader.client_port} }} {tls_handshake} drop;"):
        done = as_user(c, "run", "--ttl", "10m", mount.path("silent"), "--", "true")
    equal(done.returncode, 0, f"a command on a mount that was given only the leader's address: {done.stderr}")
    wait_for("the warning", 60, lambda: any("over the Raft link" in node.process.text() for node in c.nodes.values()))
    mount.kill()


def leader_applies_its_own_crl(c, b, leader):
    wait_for_path(b, leader, True)
    subprocess.run("""printf '[crl]\\ndatabase = revoked\\n' >crl.cnf; touch revoked
                      ca() { openssl ca -config crl.cnf -name crl -cert ca.crt -keyfile ca.key -md sha256 "$@"; }
                      ca -revoke mount-host-b/tls.crt && ca -gencrl -crldays 30 -out """ + f"node-{leader.id}/ca.crl",
                   shell=True, cwd=c.certificates, capture_output=True, check=True)
    leader.process.signal(signal.SIGHUP)
    wait_for_path(b, leader, False)
    wait_for("a new tunnel to be refused", 60, lambda: any("TLS connection failed" in line and "revoked" in line
                                                           for line in leader.process.text().splitlines()))


def main(t):
    t.need_root()
    t.need_fuse()
    check("HOLDFAST_TEST_OUTER_NET" in os.environ, "this test changes the firewall: run it with tests/isolate")
    os.chmod(t.directory, 0o755)
    shutil.copy(t.program("holdfast"), t.directory)
    policy = os.path.join(t.directory, "policy.json")
    with open(policy, "w", encoding="utf-8") as f:
        json.dump(POLICY, f)
    c = t.cluster(3, tls=True, options=[*STABLE_LEADER, "--policy", policy]).start()
    a, b = c.mount("a", options=OPTIONS), c.mount("b", options=OPTIONS)
    locks_and_queue_positions_survive(c, a, b)
    leader = c.wait_leader()
    command_avoids_a_leader_that_accepts_but_stays_silent(c, leader)
    one_way_stall_is_forwarded_despite_probes(a, b, leader)
    wait_for_path(a, leader, False)
    new_clients_need_no_new_connection_to_the_leader(c, a, leader)
    with closed(leader, "reject with tcp reset"):
        leader_authorizes_the_client(c, a, leader)
        lock_and_waiter_survive_node_changes(c, a, b, leader)
        gateway_is_ready_and_delivers_events(c, a, leader)
        reports_name_the_port(c, a, leader)
        large_response_arrives_whole(c, a)
        leader_applies_its_own_crl(c, b, leader)
    b.kill()


run_case(main)

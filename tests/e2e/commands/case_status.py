#!/usr/bin/python3
"""`status`, `member list`, /readyz and the gateway's "cluster" event report stalled nodes, certificates, local mounts
and the right to break locks correctly."""
# seconds: 40
# sanitized: no
import contextlib
import datetime
import json
import os
import pty
import shutil
import subprocess
import termios

from case_tls_refused import Authority, read, serialization, write, x509
from cluster import Missing, Mount, check, equal, run_case, wait_for
from cluster_health import DAY_S, mount_status, readyz, wait_cluster
from gateway import PATIENT, Events, Gateway, problem
from skewed_clock import set_clock, wrong_clock


def reachable(event):
    return [n["node_id"] for n in event["nodes"] if n["reachable"]]


def member_list_comes_from_the_leader(c):
    """The list has the leader's knowledge, whichever node the command contacts first."""
    c.wait_digests_equal()
    for node in c.followers() * 15:
        members = c.cli_json("member", "list", cluster=node.client_address)["members"]
        check(all(m["match_index"] > 0 for m in members), f"members according to node {node.id}: {members}")
    c.cli("member", "add", f"9=127.0.0.1:{c.test.free_port('127.0.0.1')},127.0.0.1:{c.test.free_port('127.0.0.1')}")
    row = c.cli("member", "list").stdout.splitlines()[-1].split()
    check(row[0] == "9" and "unknown" in row, f"a member that never responded: {row}")
    c.cli("member", "remove", 9)


def status_fits_the_terminal(c):
    argv = [c.test.program("holdfast"), "status", "--timeout", "60s", "--cluster", c.addresses()]
    for width in (60, 80):
        lines = on_terminal(argv, width)
        check(max(map(len, lines)) <= width and "STATE" in lines[0], f"at {width} columns: {lines}")
    check("(SNAPSHOT)" in c.cli("status").stdout, "output to a pipe has all columns")


def on_terminal(argv, width):
    primary, secondary = pty.openpty()
    termios.tcsetwinsize(secondary, (24, width))
    subprocess.run(argv, stdout=secondary, check=True, timeout=90)
    os.close(secondary)
    output = b""
    with contextlib.suppress(OSError):  # EIO marks the end of the output.
        while chunk := os.read(primary, 65536):
            output += chunk
    os.close(primary)
    return output.decode().splitlines()


def stalled_nodes_are_reported(c):
    g = Gateway(c).wait_ready()
    events = Events(g, "/events")
    wait_cluster(events, "three reachable nodes", lambda e: reachable(e) == [1, 2, 3])
    survivor = c.followers()[0]
    stalled = [n for n in c.nodes.values() if n is not survivor]
    for node in stalled:
        node.process.stop()
    wait_cluster(events, "one reachable node", lambda e: not e["majority"] and reachable(e) == [survivor.id])
    for node in stalled:
        node.process.cont()
    events.close()  # The stream has ended if the outage was long.
    events = Events(g.wait_ready(), "/events")
    wait_cluster(events, "recovery", lambda e: e["majority"] and reachable(e) == [1, 2, 3])
    equal(g.process.end(), 0, "the gateway's exit status with an open stream")
    events.close()


def local_mount_is_reported(t, c):
    local = Mount(c, "private", "local", f"data={t.directory}/private")
    shared = c.mount("shared")
    check("local mount" in mount_status(t, local), "a local mount is not reported")
    check("local mount" not in mount_status(t, shared), "a cluster's mount is reported as local")
    for mount in (local, shared):
        equal(mount.unmount(), 0, "unmount")


def break_permission_follows_the_certificate(c):
    """Without a node policy, the kind of the gateway's certificate decides."""
    for identity, allowed in (("gateway/web", False), ("client/web", True)):
        g = Gateway(c, identity.replace("/", "-"), options=(*PATIENT, "--tls", c.tls(identity))).wait_ready()
        equal(g.acquire("job", "me").status, 200, "acquire")
        equal(g.get("/locks/job?details=true").json["may_break"], allowed, f"may_break with {identity}")
        equal(g.post("break", {"lock_id": "job"}).status, 200 if allowed else 403, f"break with {identity}")
        equal(g.process.end(), 0, "the gateway's exit status")


def reissue(c, identity, age_s, left_s):
    directory, now = c.tls(identity), datetime.datetime.now(datetime.timezone.utc)
    cert = Authority(c.certificates).again(x509.load_pem_x509_certificate(read(directory, "tls.crt")),
                                           now - datetime.timedelta(seconds=age_s),
                                           now + datetime.timedelta(seconds=left_s))
    write(cert.public_bytes(serialization.Encoding.PEM), directory, "tls.crt")
    return directory


def expiring_certificates_are_reported(t):
    """Node 1 has a short-lived but fresh certificate.  Those of node 2, the mount and the gateway are expiring."""
    c = t.cluster(3, tls=True)
    clock, env = wrong_clock(c, 0)
    node_port, mount_port = t.free_port("127.0.0.1"), t.free_port("127.0.0.1")
    reissue(c, "node/1", DAY_S, 5 * DAY_S)
    for identity in ("node/2", "mount/host-a", "gateway/old"):
        reissue(c, identity, 9 * DAY_S, DAY_S)
    c.nodes[1].start()
    c.nodes[3].start()
    c.nodes[2].start(env=env, options=("--http", f"127.0.0.1:{node_port}"))
    c.wait_leader()
    break_permission_follows_the_certificate(c)
    if c.wait_leader().id == 2:  # The leader's status does not include a follower's certificate.
        c.cli("leader", "transfer", 1)
    mount = c.mount("a", options=f"ttl=10m,timeout=60s,http=127.0.0.1:{mount_port}", env=env)
    g = Gateway(c, "old", options=(*PATIENT, "--tls", c.tls("gateway/old")), env=env).wait_ready()

    problems = json.loads(c.cli("status", "--json").stdout)["problems"]
    equal([p["node"] for p in problems if p["problem"] == "certificate"], [2], "nodes with a certificate problem")
    check("node 2: its certificate expires" in c.cli("status").stdout, "status does not warn")
    check("expires" in g.get("/readyz").json["warning"], "the gateway's /readyz does not warn")
    for port in (node_port, mount_port):
        wait_for("readiness", 60, lambda port=port: readyz(port)[0] == 200)
        check("certificate expires" in readyz(port)[1], f"/readyz does not warn: {readyz(port)}")
    check("mount's certificate expires" in mount_status(t, mount), "status does not report the mount's certificate")
    events = Events(g, "/events")
    event = wait_cluster(events, "node 2's certificate", lambda e: "certificate" in e["nodes"][1])
    equal([n.get("certificate", {}).get("expired") for n in event["nodes"]], [None, False, None], "the nodes")
    equal(event["gateway_certificate"]["expired"], False, "the gateway's certificate has expired")

    set_clock(clock, 2 * DAY_S)
    problem(g.get("/readyz"), 503, "certificate-expired", "the gateway's /readyz")
    for port in (node_port, mount_port):
        status, text = readyz(port)
        check(status == 503 and "certificate expired" in text, f"/readyz: {status} {text}")
    wait_cluster(events, "the expiry",
                 lambda e: e["gateway_certificate"]["expired"] and e["nodes"][1]["certificate"]["expired"])
    events.close()

    # The command has a clock of its own, at which the handshake with node 2 fails.
    done = subprocess.run([t.program("holdfast"), "status", "--timeout", "60s", "--cluster", c.addresses(1, 3), "--tls",
                           c.tls("client/test")], env={**os.environ, **env}, capture_output=True, text=True, timeout=90,
                          check=False)
    check("node 2: its certificate has expired" in done.stdout, f"status: {done.stdout}{done.stderr}")
    fresh = c.mount("b", nodes=[1, 3], env=env)
    text = mount_status(t, fresh)
    check("node 2: its certificate has expired" in text, f"status through a mount: {text}")
    equal(fresh.unmount(), 0, "unmount")
    set_clock(clock, 0)
    equal(mount.unmount(), 0, "unmount")


def main(t):
    if x509 is None:
        raise Missing("python3-cryptography", "e2e")
    t.need_fuse()
    c = t.cluster(3).start()
    member_list_comes_from_the_leader(c)
    status_fits_the_terminal(c)
    local_mount_is_reported(t, c)
    stalled_nodes_are_reported(c)
    for node in c.nodes.values():
        node.kill()
        shutil.rmtree(node.data)  # The next cluster uses the same directories.
    expiring_certificates_are_reported(t)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""Nodes, mounts, gateways and the CLI report an expiring CA, intermediate CA or CRL, and a CRL that drops entries."""
# seconds: 50
# sanitized: no
import json
import os
import re
import subprocess
import urllib.request

from case_tls_refused import Authority, hashes, read, write, x509
from cluster import check, equal, run_case, wait_for
from cluster_health import DAY_S, mount_status, readyz, wait_cluster
from gateway import PATIENT, Events, Gateway
from node_trust import day, pem
from skewed_clock import set_clock, wrong_clock


def make_ca(ca, subject, issuer, days):
    """Return a CA certificate for the key of the cluster's CA."""
    builder = x509.CertificateBuilder(issuer, subject, ca.key.public_key(), x509.random_serial_number(), day(-100),
                                      day(days))
    return pem(builder.add_extension(x509.BasicConstraints(True, None), True).sign(ca.key, hashes.SHA256()))


def make_crl(ca, days, *serials):
    entries = [x509.RevokedCertificateBuilder(serial, day(-30)).build() for serial in serials]
    builder = x509.CertificateRevocationListBuilder(ca.cert.subject, day(-30), day(days), [], entries)
    return pem(builder.sign(ca.key, hashes.SHA256()))


def expiry_metric(port, part):
    with urllib.request.urlopen(f"http://127.0.0.1:{port}/metrics", timeout=60) as response:
        found = re.search(rf'expiry_timestamp_seconds{{certificate="{part}"}} (\d+)', response.read().decode())
    return found and int(found[1])


class Daemons:
    """A node, a mount and a gateway that share an adjustable clock."""

    def __init__(self, t):
        self.t = t
        self.cluster = c = t.cluster(1, tls=True)
        self.clock, self.env = wrong_clock(c, 0)
        self.directories = [c.tls(name) for name in ("node/1", "mount/host-a", "gateway/g")]
        self.ports = [t.free_port("127.0.0.1"), t.free_port("127.0.0.1")]
        c.nodes[1].start(env=self.env, options=("--http", f"127.0.0.1:{self.ports[0]}"))
        c.wait_leader()
        self.mount = c.mount("a", options=f"ttl=10m,timeout=60s,http=127.0.0.1:{self.ports[1]}", env=self.env)
        self.gateway = Gateway(c, "g", options=(*PATIENT, "--tls", self.directories[2]), env=self.env).wait_ready()
        self.ports.append(self.gateway.port)
        self.processes = [daemon.process for daemon in (c.nodes[1], self.mount, self.gateway)]

    def install(self, part, days, content):
        """Replace ca.crt or ca.crl, and wait until the metrics show the expected expiry."""
        for directory in self.directories:
            write(content, directory, "ca.crt" if part == "ca" else "ca.crl")
        wait_for(f"a {part} metric of {days} days", 60,
                 lambda: all(expiry_metric(port, part) == day(days).timestamp() for port in self.ports))

    def wait_log(self, text):
        wait_for(f"{text!r} in all logs", 60, lambda: all(text in process.text() for process in self.processes))

    def run_with_node_options(self, program, *arguments):
        argv = [self.t.program(program), *arguments, "--id", "1", "--data", self.cluster.nodes[1].data, "--tls",
                self.directories[0], "--member", f"1=127.0.0.1:{self.cluster.nodes[1].raft_port},"
                + self.cluster.addresses()]
        return subprocess.run(argv, env={**os.environ, **self.env}, capture_output=True, text=True, timeout=90,
                              check=False)

    def remedies(self):
        done = self.run_with_node_options("holdfast", "doctor", "--json", "--")
        return {finding["finding"]: finding["remedy"] for finding in json.loads(done.stdout)["findings"]}

    def expect_ready(self, status, text):
        wait_for(f"/readyz to return {status}", 60, lambda: all(readyz(port)[0] == status for port in self.ports))
        for port in self.ports:
            body = readyz(port)[1]
            check(text in body if text else "warning" not in body, f"/readyz: {body}")


def expiry_is_announced(d, part):
    noun = part.upper()
    d.expect_ready(200, f"{noun} expires")
    d.wait_log(f"{noun} expires")
    problems = json.loads(d.cluster.cli("status", "--json").stdout)["problems"]
    equal([p["problem"] for p in problems if p["problem"] != "disk"], [part], "problems in the status")
    check(f"mount's {noun}" in mount_status(d.t, d.mount), "status omits the mount")
    done = d.run_with_node_options("holdfastd", "--check")
    check(f"the {noun} in" in done.stdout + done.stderr, f"--check does not warn: {done}")
    check(noun in d.remedies()[f"{part}-expiry"], "doctor has the wrong remedy")
    events = Events(d.gateway, "/events")
    wait_cluster(events, f"the {noun} in an event", lambda e: e["nodes"] and part
                 == e["nodes"][0].get("certificate", {}).get("part") == e["gateway_certificate"]["part"])
    events.close()

    set_clock(d.clock, 3 * DAY_S)
    d.expect_ready(503, f"{noun} expired")
    d.wait_log(f"{noun} has expired")
    check(noun in d.remedies()["ca-expiry" if part == "ca" else "certificate"], "doctor has the wrong remedy")
    set_clock(d.clock, 0)


def main(t):
    t.need_fuse()
    os.environ["PATH"] = os.path.dirname(t.program("holdfastd")) + ":" + os.environ["PATH"]  # Doctor runs holdfastd.
    d = Daemons(t)
    ca = Authority(d.cluster.certificates)
    own, root = ca.cert.subject, x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "root")])
    d.install("ca", 2, make_ca(ca, own, own, 2))
    expiry_is_announced(d, "ca")

    # The cluster's CA becomes an intermediate CA that expires before its root.
    for directory in d.directories:
        write(read(directory, "tls.crt") + make_ca(ca, own, root, 20), directory, "tls.crt")
    d.install("ca", 20, make_ca(ca, root, root, 100))

    # Neither a superseded certificate of the CA nor an expired CA outside the chain counts.
    d.install("ca", 200, make_ca(ca, own, own, 200) + make_ca(ca, own, own, 5) + make_ca(ca, root, root, -1))
    d.expect_ready(200, None)

    d.install("crl", 2, make_crl(ca, 2, 7))
    expiry_is_announced(d, "crl")
    d.install("crl", 30, make_crl(ca, 30, 8, 7))
    d.expect_ready(200, None)
    check(not any("dropped=" in process.text() for process in d.processes), "a warning about an added CRL entry")
    d.install("crl", 31, make_crl(ca, 31, 8, 9))
    d.wait_log("dropped=1")
    for directory in d.directories:
        os.unlink(os.path.join(directory, "ca.crl"))
    d.wait_log("dropped=2")
    equal(d.mount.unmount(), 0, "unmount")


if __name__ == "__main__":
    run_case(main)

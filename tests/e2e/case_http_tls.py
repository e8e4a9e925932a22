#!/usr/bin/python3
"""The gateway's TLS and options: no version before TLS 1.2, a certificate that changes without a dropped connection,
hang-ups that are seen through it; and what it refuses to start with."""
# seconds: 22
import http.client
import os
import re
import signal
import socket
import ssl
import subprocess
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
from case_member_addresses import set_clock, wrong_clock  # noqa: E402
from cluster import Process, check, equal, run_case, wait_for  # noqa: E402
from fields import logged  # noqa: E402
from gateway import PATIENT, Gateway, read_answer, request  # noqa: E402


def make_certificate(directory, name, days=2, names="DNS:localhost,IP:127.0.0.1"):
    """Self-signed; (certificate, key)."""
    cert, key = (os.path.join(directory, f"{name}.{what}") for what in ("crt", "key"))
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                    "-nodes", "-days", str(days), "-subj", f"/CN={name}", "-addext",
                    "subjectAltName=" + names, "-keyout", key, "-out", cert],
                   check=True, capture_output=True, timeout=60, stdin=subprocess.DEVNULL)
    return cert, key


class TlsGateway(Gateway):
    ca = None

    def context(self):
        c = ssl.create_default_context(cafile=self.ca)
        return c

    def connection(self, timeout=90):
        return http.client.HTTPSConnection("localhost", self.port, timeout=timeout,
                                           context=self.context())

    def socket(self, timeout=90):
        return self.context().wrap_socket(super().socket(timeout), server_hostname="localhost")


def name_of(s):
    return dict(x[0] for x in s.getpeercert()["subject"])["commonName"]


def install(source, target):
    os.replace(source[0], target[0])
    os.replace(source[1], target[1])


def stat_of(g):
    """Return the gateway's scheduler state and its CPU time in seconds."""
    with open(f"/proc/{g.process.pid}/stat") as f:
        stat = f.read().rsplit(")", 1)[1].split()
    return stat[0], (int(stat[11]) + int(stat[12])) / os.sysconf("SC_CLK_TCK")


# An alert of 1.2's records: fatal, protocol_version.
OLD_VERSION = re.compile(rb"\x15\x03[\x00-\x03]\x00\x02\x02\x46")


def versions(g):
    """TLS 1.2 for proxies, with the suites that have forward secrecy and AEAD only; who is older hears why not."""
    old = ssl.create_default_context(cafile=TlsGateway.ca)
    old.maximum_version = ssl.TLSVersion.TLSv1_2
    with old.wrap_socket(Gateway.socket(g), server_hostname="localhost") as s:
        s.sendall(request("GET", "/healthz"))
        equal((s.version(), read_answer(s).status), ("TLSv1.2", 200), "a client of TLS 1.2")
    suites = [x["name"] for x in old.get_ciphers() if x["protocol"] != "TLSv1.3"]
    check(len(suites) > 10, f"too few suites to try: {suites}")
    accepted = []
    for suite in suites:
        old.set_ciphers(suite)
        try:
            with old.wrap_socket(Gateway.socket(g), server_hostname="localhost"):
                accepted.append(suite)
        except (ssl.SSLError, ConnectionError):
            pass
    check(accepted and all(x.startswith("ECDHE-") and ("-GCM-" in x or "CHACHA20" in x) for x in accepted),
          f"suites of TLS 1.2: {accepted}")
    with Gateway.socket(g) as s:
        hello = b"\x03\x02" + bytes(32) + b"\x00\x00\x04\xc0\x13\x00\x2f\x01\x00"
        s.sendall(b"\x16\x03\x01" + (len(hello) + 4).to_bytes(2, "big") + b"\x01"
                  + len(hello).to_bytes(3, "big") + hello)
        got = b""
        while part := s.recv(100):
            got += part
        check(OLD_VERSION.fullmatch(got), f"a client of TLS 1.1 reads {got!r}")


def tls(t, c):
    pair = make_certificate(t.directory, "first")
    TlsGateway.ca = os.path.join(t.directory, "ca.pem")
    with open(pair[0]) as f, open(TlsGateway.ca, "w") as ca:
        ca.write(f.read())
    g = TlsGateway(c, "tls", options=(*PATIENT, "--tls-cert", pair[0], "--tls-key", pair[1]))
    g.wait_ready()
    equal(g.acquire("tls/x", "me").status, 200, "acquire")
    s = g.socket()
    equal((s.version(), name_of(s)), ("TLSv1.3", "first"), "the session")

    versions(g)
    plain = Gateway.socket(g)
    plain.sendall(request("GET", "/healthz"))
    plain.settimeout(60)
    try:
        got = plain.recv(1000)
    except ConnectionError:
        got = b""
    check(b"HTTP/1" not in got, f"plain HTTP was answered: {got!r}")
    half = [Gateway.socket(g) for _ in range(20)]  # Handshakes that never go on.
    for h in half:
        h.sendall(b"\x16\x03\x01\x02\x00\x01")
    equal(g.get("/locks/tls/x").status, 200, "others work")
    wait_for("the gateway to sleep during stalled handshakes", 60, lambda: stat_of(g)[0] == "S")
    before = stat_of(g)[1]
    time.sleep(1)
    used = stat_of(g)[1] - before
    check(used < 0.2, f"stalled handshakes used {used:.2f} s of CPU time")

    waiter = g.send_acquire("tls/x", "you", wait=600)
    wait_for("the waiter", 60, lambda: g.get("/locks/tls/x").json["waiters"] == 1)
    waiter.close()
    wait_for("the hang-up to be seen", 60, lambda: g.get("/locks/tls/x").json["waiters"] == 0)
    waiter = g.send_acquire("tls/x", "you", wait=600)
    wait_for("the waiter", 60, lambda: g.get("/locks/tls/x").json["waiters"] == 1)

    second = make_certificate(t.directory, "second")
    with open(second[0]) as f, open(TlsGateway.ca, "a") as ca:
        ca.write(f.read())
    install(second, pair)
    g.process.signal(signal.SIGHUP)

    def presented():
        with g.socket() as fresh:
            return name_of(fresh)

    wait_for("the new certificate", 60, lambda: presented() == "second")
    s.sendall(request("GET", "/locks/tls/x"))
    equal(read_answer(s).status, 200, "a connection from before")
    equal(g.release("tls/x", "me").status, 200, "release")
    equal(read_answer(waiter).status, 200, "a waiter from before")
    with open(pair[0], "w") as f:
        f.write("nonsense")
    g.process.signal(signal.SIGHUP)
    told = wait_for("it to be refused", 60, lambda: logged(g.process.text(), "why", level="error"))[0]["why"]
    check(pair[0] in told, f"the line doesn't say what is wrong with which file: {told}")
    equal(presented(), "second", "the certificate behind a bad one")
    big = g.get("/locks/tls/x", headers={"Authorization": "Bearer " + "x" * 16000})
    equal(big.status, 200, "a head of 16 kB")
    for h in (*half, plain, s, waiter):
        h.close()
    equal(g.process.end(), 0, "a clean end")


def expiry(t, c):
    """The end of its certificate is told: before, and when it has come."""
    pair = make_certificate(t.directory, "brief", days=2)
    clock, env = wrong_clock(c, 0)
    g = TlsGateway(c, "brief", options=("--no-auth", "--tls-cert", pair[0], "--tls-key", pair[1]), env=env)

    def reports():
        return [x["level"] for x in logged(g.process.text(), certificate="https")]

    wait_for("the warning", 60, reports)
    set_clock(clock, 3 * 86400)
    wait_for("the end", 60, lambda: "error" in reports())
    install(make_certificate(t.directory, "third", days=400), pair)  # It looks itself.
    wait_for("the new one", 60, lambda: logged(g.process.text(), level="info", file=pair[0]))
    time.sleep(1.2)
    equal(reports(), ["warn", "error"], "what was told")
    equal(g.process.end(), 0, "a clean end")


def refused(t, options, code, word):
    p = Process(t, "gateway-refused", [t.program("holdfast-gateway"), *options])
    equal(p.wait(60), code, f"{options}: {p.last_text()}")
    output = p.last_text().partition("\n")[2]  # The first line is the command, which contains most of the words.
    check(word in output, f"{options}: '{word}' is not in: {output}")


def bad_options(t, c):
    base = ["--cluster", c.addresses()]
    here = [*base, "--listen", "127.0.0.1:0"]
    first, second = make_certificate(t.directory, "a"), make_certificate(t.directory, "b")
    missing = os.path.join(t.directory, "missing")
    auth = ["--jwks", missing, "--issuer", "i", "--audience", "a", "--policy", missing]
    for options, code, word in (
            ([], 2, "--listen"), (["--listen", "127.0.0.1:0"], 2, "--cluster"), (here, 2, "--jwks"),
            ([*base, "--listen", "0.0.0.0:0", "--no-auth"], 2, "loopback"),
            ([*base, "--listen", "[::]:0", "--no-auth", "--insecure"], 2, "loopback"),
            ([*base, "--listen", "0.0.0.0:0", *auth], 2, "--tls-cert"),
            ([*here, "--no-auth", *auth], 2, "--no-auth"), ([*here, *auth[:-2]], 2, "--policy"),
            ([*here, *auth], 1, missing),
            ([*here, "--no-auth", "--tls-cert", first[0]], 2, "--tls-key"),
            ([*here, "--no-auth", "--tls-cert", first[0], "--tls-key", second[1]], 1, second[1]),
            ([*here, "--no-auth", "--tls-cert", missing, "--tls-key", first[1]], 1, missing),
            ([*base, "--listen", "nonsense", "--no-auth"], 2, "HOST:PORT"),
            ([*base, "--listen", "127.0.0.1:99999", "--no-auth"], 2, "HOST:PORT"),
            (["--cluster", "nonsense", "--listen", "127.0.0.1:0", "--no-auth"], 1, "nonsense"),
            ([*here, "--no-auth", "--timeout", "0"], 2, "--timeout"),
            ([*here, "--no-auth", "--connections-max", "3"], 2, "--connections-max"),
            ([*here, "--no-auth", "--rate-owner", "many"], 2, "--rate-owner"),
            ([*here, "--no-auth", "--unknown"], 2, "--unknown"),
            ([*here, "--no-auth", "stray"], 2, "stray")):
        refused(t, options, code, word)
    with socket.create_server(("127.0.0.1", 0)) as taken:
        refused(t, [*base, "--no-auth", "--listen", f"127.0.0.1:{taken.getsockname()[1]}"], 1,
                "in use")
    for option, word in (("--help", "--listen"), ("--version", "holdfast-gateway")):
        done = subprocess.run([t.program("holdfast-gateway"), option], capture_output=True, text=True,
                              timeout=60, check=True)
        check(word in done.stdout, option)


def without_cluster(t, c):
    """It starts before the cluster does, and waits for it."""
    for node in c.nodes.values():
        node.kill()
    g = Gateway(c, "early", options=("--no-auth", "--timeout", "1s"))
    patient = Gateway(c, "patient", options=("--no-auth", "--timeout", "10m"))
    wait_for("it to serve", 60, lambda: alive(g) and alive(patient))
    equal(g.get("/readyz").status, 503, "not ready")
    equal(g.acquire("early/x", "me").status, 503, "no cluster")
    for node in c.nodes.values():
        node.start()
    g.wait_ready()
    equal(patient.wait_ready().acquire("early/x", "me").status, 200, "the cluster is there")
    for node in c.nodes.values():
        node.kill()
    for gateway in (g, patient):
        equal(gateway.process.end(), 0, "a clean end without the cluster")


def alive(g):
    try:
        return g.get("/healthz").status == 200
    except OSError:
        return False


def main(t):
    c = t.cluster(1).start()
    tls(t, c)
    expiry(t, c)
    bad_options(t, c)
    without_cluster(t, c)


if __name__ == "__main__":
    run_case(main)

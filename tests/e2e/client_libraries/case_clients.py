#!/usr/bin/python3
"""Conformance suite for the Python, Node.js, Go and Java clients, installed from a checkout.

A driver (tests/e2e/clients) takes a JSON job as its argument and the gateways from HOLDFAST_URL.  It prints
"held TOKEN OWNER", and "lost" if the client reports a loss.  At the end of its input it releases the lock and prints
"released".  Any failure is "error KIND MESSAGE".  SIGINT cancels an acquisition.
The files case_client_*.py describe the other jobs.

The scenarios mostly wait for renewals, so they all run concurrently."""
# seconds: 40
# sanitized: no
# quiet: yes
import json
import resource
import signal
import sys
import threading
import time
from pathlib import Path

from case_http_tls import TlsGateway, make_certificate
from client_drivers import LANGUAGES, LIMIT_S, install_drivers, run
from client_scenarios import (SHORT_WAIT_S, START, run_concurrently, run_scenario, start_gateway, url_of,
                              wait_renewal, wait_waiters)
from cluster import check, equal, run_case, wait_for
from faulty_proxy import FaultyProxy
from gateway import LONG_TIMEOUT, PATIENT
from signer import Signer

PASSWORD = "correct:horse-battery"


class Service:
    """The daemons that the scenarios share."""

    def __init__(self, t):
        self.cluster = t.cluster(1)
        self.cluster.start()
        self.gateway = start_gateway(self.cluster, "plain")
        self.signer = Signer(t)
        self.secured = start_gateway(self.cluster, "oauth", (*self.signer.options, "--leeway", "0s", *LONG_TIMEOUT))
        self.ca, key = make_certificate(t.directory, "gateway")
        passwords = Path(t.directory, "passwords")
        passwords.touch(0o600)
        passwords.write_text(f"ci:{PASSWORD}\n")
        self.https = TlsGateway(self.cluster, "tls", (*self.signer.options, "--passwords", str(passwords), "--tls-cert",
                                                      self.ca, "--tls-key", key, *LONG_TIMEOUT))
        self.https.ca = self.ca
        self.https.wait_ready()
        self.replicated = t.cluster(0)
        for number in (11, 12, 13):  # Node numbers name the data directories, so they must differ between clusters.
            self.replicated.add_node(number)
        self.replicated.start()
        self.replicated_gateway = start_gateway(self.replicated, "replicated")
        self.leader_death = threading.Barrier(len(LANGUAGES), lambda: self.replicated.wait_leader().kill(), LIMIT_S)


def contention(t):
    gateway = t.own_gateway()
    first = t.start(note='a "note" é').held()
    check('a \\"note\\" é' in json.dumps(t.show().json, ensure_ascii=False), f"the note is missing: {t.show()}")
    check(first.owner in t.start().expect("error busy"), "the error does not name the holder")
    t.expire_wait(wait=SHORT_WAIT_S)
    cancelled = t.start(url_of(gateway), wait=600)
    wait_waiters(gateway, t.name, 1)
    second = t.start(url_of(gateway), wait=600)
    wait_waiters(gateway, t.name, 2)
    cancelled.process.send_signal(signal.SIGINT)
    cancelled.expect("error aborted")
    wait_waiters(gateway, t.name, 1)
    check(second.lines.empty(), "two clients hold the lock")
    first.release()
    check(second.held().token > first.token and second.owner != first.owner, "the token or the owner was reused")
    equal(t.show().json["version"], second.token, "the token")
    second.release()
    t.check_free()


def shared_and_limit(t):
    for options, refused in (({"shared": True}, {}), ({"limit": 2}, {"limit": 2})):
        holders = [t.start(**options).held() for _ in range(2)]
        t.start(**refused).expect("error busy")
        for holder in holders:
            holder.release()


def broken_lock(t):
    holder = t.start().held()
    t.break_lock(free="now")
    # A delayed acquire gives the same owner a new hold, which must not pass for the broken one.
    equal(t.gateway.acquire(t.name, holder.owner).status, 200, "status of the delayed acquire")
    holder.expect("lost")
    holder.release("error lost")
    equal(t.show().status, 200, "status of the later hold")


def broken_before_release(t):
    holder = t.start().held()
    t.break_lock()
    holder.release("error lost")


def frozen_gateway_while_holding(t):
    frozen, spare = t.own_gateway(), FaultyProxy(t.gateway)
    holder = t.start(f"{url_of(frozen)}, {spare.url}/", ttl=30).held()
    frozen.process.stop()
    wait_renewal(spare)
    holder.release()
    t.check_free()


def frozen_gateway_while_waiting(t):
    frozen, spare = t.own_gateway(), FaultyProxy(t.gateway)
    t.gateway.acquire(t.name, "rival")
    waiter = t.start(f"{url_of(frozen)},{spare.url}", wait=600)
    wait_waiters(frozen, t.name, 1)
    frozen.process.stop()
    wait_for("the waiter to fail over", LIMIT_S, lambda: spare.requests)
    t.gateway.release(t.name, "rival")
    waiter.held()
    frozen.process.cont()
    wait_for("the first request to finish", LIMIT_S, lambda: frozen.metric("holdfast_gateway_waiting") == 0)
    equal(t.show().json["version"], waiter.token, "the token after the gateway abandoned the first request")
    waiter.release()


def loss_precedes_next_grant(t):
    """The client's margin is a tenth of the TTL, which leaves the driver two seconds to print a line."""
    frozen = t.own_gateway()
    holder = t.start(url_of(frozen), ttl=20).held()
    frozen.process.stop()
    equal(t.gateway.acquire(t.name, "rival", wait=60).status, 200, "status of the next acquire")
    check(not holder.lines.empty(), "another client got the lock before the holder reported the loss")
    holder.expect("lost")
    holder.release("error lost")


def killed_leader(t):
    t.gateway = t.service.replicated_gateway
    proxy = FaultyProxy(t.gateway)
    holder = t.start(proxy.url).held()
    waiter = t.start(wait=600)
    wait_waiters(t.gateway, t.name, 1)
    t.service.leader_death.wait()
    wait_renewal(proxy)
    check(waiter.lines.empty(), "the waiter returned while the lock was held")
    holder.release()
    check(waiter.held().token > holder.token, "the token did not increase")
    waiter.release()


def lost_responses(t):
    def drop_first(operation, n, forward):
        response = forward()
        return response if n > 1 else None

    proxy = FaultyProxy(t.gateway, drop_first)
    holder = t.start(proxy.url).held()
    wait_for("a second renewal", LIMIT_S, lambda: len(proxy.bodies("renew")) >= 2)
    holder.release()
    t.check_free()
    equal({body["owner_id"] for _, body in proxy.requests}, {holder.owner}, "the owners of all requests")
    equal({body.get("token") for name, body in proxy.requests if name != "acquire"}, {holder.token}, "the tokens")


def aborted_acquire_releases_its_grant(t):
    """A client that gives up after lost responses releases what it may have been granted."""
    proxy = FaultyProxy(t.gateway, lambda operation, n, forward: forward() and None)
    driver = t.start(proxy.url)
    wait_for("a grant", LIMIT_S, lambda: ("acquire", 200) in proxy.statuses)
    driver.process.send_signal(signal.SIGINT)
    driver.expect("error aborted")
    wait_for("a release", LIMIT_S, lambda: proxy.bodies("release"))
    equal(proxy.bodies("release")[0]["owner_id"], proxy.bodies("acquire")[0]["owner_id"], "the released owner")


def used_up_lease(t):
    """After a long wait, the allowance for clock drift can exceed the lease."""
    def fault(operation, n, forward):
        status, document = forward()
        return status, {**document, "expires_from_request_ms": 1} if (operation, n) == ("acquire", 1) else document

    t.start(FaultyProxy(t.gateway, fault).url).held().release()


def long_lease(t):
    """The allowance for clock drift grows with the TTL, and must not make renewals more frequent."""
    proxy, began = FaultyProxy(t.gateway), time.monotonic()
    holder = t.start(proxy.url, ttl=86400).held()
    wait_for("a renewal", LIMIT_S, lambda: proxy.bodies("renew"))
    check(time.monotonic() - began > 9, "the client renewed too early")
    holder.release()


def renewals_resume_after_a_lack_of_descriptors(t):
    """The proxy closes each connection, so the renewal that is due after 10 seconds needs a new descriptor."""
    proxy = FaultyProxy(t.gateway)
    holder = t.start(proxy.url).held()
    limits = resource.prlimit(holder.process.pid, resource.RLIMIT_NOFILE)
    resource.prlimit(holder.process.pid, resource.RLIMIT_NOFILE, (0, limits[1]))
    time.sleep(12)
    resource.prlimit(holder.process.pid, resource.RLIMIT_NOFILE, limits)
    wait_renewal(proxy)
    holder.release()


def expiring_token(t):
    signer, proxy = t.service.signer, FaultyProxy(t.service.secured)
    file = Path(t.service.cluster.test.directory, t.name + ".token")
    file.write_text(signer.token("ci", life_s=-60))
    t.start(proxy.url, tokenFile=str(file)).expect("error 401")

    def replace_token(operation, n, forward):
        if (operation, n) == ("acquire", 1):  # The client has already read the short-lived token.
            file.write_text(signer.token("ci") + "\n")
        return forward()

    proxy = FaultyProxy(t.service.secured, replace_token)
    file.write_text(signer.token("ci", life_s=6))
    holder = t.start(proxy.url, tokenFile=str(file)).held()
    wait_renewal(proxy)
    check(any(status == 401 for _, status in proxy.statuses), "the token did not expire")
    holder.release()
    t.check_free()


def tls_and_credentials(t):
    url, ca = f"https://localhost:{t.service.https.port}", t.service.ca
    t.start(url, caFile=ca, username="ci", password=PASSWORD).held().release()
    t.start(url, caFile=ca, token=t.service.signer.token("ci")).held().release()
    t.start(url, caFile=ca, username="ci", password="wrong").expect("error 401")
    check("certificate" in t.start(url, wait=600).expect("error 0"), "the error does not mention the certificate")


def settings_come_from_the_environment(t):
    def start(job=None, **variables):
        env = {f"HOLDFAST_{name}": value for name, value in {"CA_FILE": t.service.ca, **variables}.items()}
        return t.start(f"https://localhost:{t.service.https.port}", op="get", env=env, **job or {})

    token, file = t.service.signer.token("ci"), Path(t.service.cluster.test.directory, t.name + ".token")
    file.write_text(token + "\n")
    start(BASIC_AUTH=f"ci:{PASSWORD}", ACCESS_TOKEN="").expect("info")
    start(ACCESS_TOKEN=token).expect("info")
    start(ACCESS_TOKEN_FILE=str(file), TOKEN="17").expect("info")  # `holdfast run` sets the fencing token.
    start({"token": token, "caFile": t.service.ca}, BASIC_AUTH="ci:wrong", CA_FILE=f"{file}.missing").expect("info")
    for driver in start(BASIC_AUTH="secret"), start(BASIC_AUTH="ci:secret", ACCESS_TOKEN="secret"):
        line = driver.expect("error 0")
        check("HOLDFAST_BASIC_AUTH" in line and "secret" not in line, f"expected the name but no value in {line!r}")


def final_line_break_in_credentials_is_ignored(t):
    token, file = t.service.signer.token("ci"), Path(t.service.cluster.test.directory, t.name + ".token")
    url = f"https://localhost:{t.service.https.port}"
    for end in "\n", "\r\n":
        file.write_bytes((token + end).encode())
        for job in ({"env": {"HOLDFAST_BASIC_AUTH": f"ci:{PASSWORD}{end}"}},
                    {"env": {"HOLDFAST_ACCESS_TOKEN": token + end}}, {"env": {"HOLDFAST_ACCESS_TOKEN_FILE": str(file)}},
                    {"username": "ci" + end, "password": PASSWORD + end}, {"token": token + end},
                    {"tokenFile": str(file)}):
            t.start(url, op="get", caFile=t.service.ca, **job).expect("info")
    t.start(url, op="get", caFile=t.service.ca, username="ci", password=PASSWORD + "\nx").expect("error 401")


def rotated_ca_is_reloaded(t):
    directory = t.service.cluster.test.directory
    cert, key = make_certificate(directory, t.name)
    with START:
        gateway = TlsGateway(t.service.cluster, t.name, (*PATIENT, "--tls-cert", cert, "--tls-key", key))
    gateway.ca = cert
    gateway.wait_ready()
    holder = t.start(f"https://localhost:{gateway.port}", caFile=cert).held()
    make_certificate(directory, t.name)
    wait_for("the gateway's reload", LIMIT_S, lambda: "was reloaded" in gateway.process.text())
    holder.release()
    t.check_free()
    t.start(f"https://localhost:{gateway.port}", caFile=t.service.ca).expect("error 0")


def errors(t):
    check("HOLDFAST_URL" in t.start("").expect("error 0"), "the error does not name the variable")
    t.start(f"127.0.0.1:{t.gateway.port}").expect("error 0")
    check("secret" not in t.start(token="secret\nX: y").expect("error 0"), "the error shows the token")
    t.start(ttl=-1).expect("error 0")
    t.start(shared=True, limit=2).expect("error 400")
    t.start(FaultyProxy(t.gateway, lambda *_: (503, {})).url, timeout=0.5).expect("error unavailable")
    for status in (200, 307):
        t.start(FaultyProxy(t.gateway, lambda *_, status=status: (status, {})).url).expect(f"error {status}")
    t.check_free()
    proxy = FaultyProxy(t.gateway)
    t.start(env={"http_proxy": proxy.url, "HTTP_PROXY": proxy.url, "no_proxy": "", "NO_PROXY": ""}).held().release()
    equal(proxy.requests, [], "requests through the environment's proxy")


SCENARIOS = (contention, shared_and_limit, broken_lock, broken_before_release,
             frozen_gateway_while_holding, frozen_gateway_while_waiting, loss_precedes_next_grant, killed_leader,
             lost_responses, used_up_lease, long_lease, expiring_token, tls_and_credentials, rotated_ca_is_reloaded,
             settings_come_from_the_environment, final_line_break_in_credentials_is_ignored,
             renewals_resume_after_a_lack_of_descriptors, errors)


def check_python_fork(t, service):
    """A forked child that leaves the block must not release the lock; the parent would then raise LockLost."""
    program = """if True:
        import holdfast, os, sys
        with holdfast.Client(sys.argv[1]).lock("jobs/nightly", wait=60) as lock:
            if os.fork() == 0:
                sys.exit()
            os.wait()
    """
    run([sys.executable, "-c", program, url_of(service.gateway)], Path(t.directory, "python"))


def main(t):
    commands = install_drivers(t)
    service = Service(t)
    failures = run_concurrently(service, commands, SCENARIOS)
    if "python" in commands:
        check_python_fork(t, service)
    # A client spends only a second on this release, so the scenario does not compete with the others for the CPU.
    failures += [run_scenario(service, argv, language, aborted_acquire_releases_its_grant)
                 for language, argv in commands.items()]
    check(not any(failures), "\n".join(filter(None, failures)))


if __name__ == "__main__":
    run_case(main)

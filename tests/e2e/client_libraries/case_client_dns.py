#!/usr/bin/python3
"""All clients keep their locks during a DNS outage, follow a name that moves, and bound their lookups.

case_clients.py describes the drivers.  A new note is a renewal on demand."""
# seconds: 25
# sanitized: no
# quiet: yes
import ssl
from pathlib import Path

from case_http_tls import make_certificate
from client_dns_server import HANG, NXDOMAIN, SERVFAIL, DnsServer, check_python_fork_in_outage
from client_drivers import LIMIT_S, install_drivers
from client_scenarios import SHORT_WAIT_S, run_concurrently, start_gateway, wait_renewal
from cluster import check, run_case, wait_for
from gateway import LONG_TIMEOUT
from keep_alive_proxy import KeepAliveProxy
from signer import Signer

LOOKUPS_MAX = 2  # The most lookups of one name in flight.
NO_JVM_CACHE = ["-Dsun.net.inetaddr.ttl=0", "-Dsun.net.inetaddr.negative.ttl=0"]  # The cache would hide each change.


class Service:
    """The daemons that the scenarios share."""

    def __init__(self, t):
        self.dns = DnsServer(t)
        self.cluster = t.cluster(1).start()
        self.gateway = start_gateway(self.cluster, "plain")
        self.signer = Signer(t)
        self.token = self.signer.token("ci")
        self.named = start_gateway(self.cluster, "named", (*self.signer.options, *LONG_TIMEOUT))
        self.for_names = make_certificate(t.directory, "names", names="DNS:*.locks.test")
        self.for_address = make_certificate(t.directory, "address", names="IP:127.0.0.1")
        self.ca = Path(t.directory, "both.crt")
        self.ca.write_text(Path(self.for_names[0]).read_text() + Path(self.for_address[0]).read_text())


def new_name(t, result="127.0.0.1", prefix="a"):
    name = f"{prefix}-{t.name.replace('_', '-')[:50].strip('-')}.locks.test"
    t.service.dns.set(name, result)
    return name


def named_gateway(t):
    """Without authentication, a gateway accepts only loopback names."""
    return start_gateway(t.service.cluster, t.name, (*t.service.signer.options, *LONG_TIMEOUT))


def failing_lookups_stop_no_renewal(t):
    """The outage begins before the first renewal, which needs a new connection."""
    name, proxy = new_name(t), KeepAliveProxy(t.gateway)
    holder = t.start(f"http://{name}:{proxy.server_port}", ttl=30).held()
    t.service.dns.set(name, SERVFAIL)
    proxy.close_connections()
    wait_renewal(proxy)
    holder.release()
    t.check_free()


def hanging_lookups_stop_no_renewal(t):
    name, proxy = new_name(t), KeepAliveProxy(t.gateway)
    holder = t.start(f"http://{name}:{proxy.server_port}", ttl=30).held()
    t.service.dns.set(name, HANG)
    for _ in range(2 * LOOKUPS_MAX):
        proxy.close_connections()
        holder.set_note("on a new connection")
    proxy.close_connections()
    wait_renewal(proxy)
    check(0 < len(t.service.dns.hanging[name]) <= LOOKUPS_MAX, f"lookups in flight: {t.service.dns.hanging[name]}")
    t.service.dns.set(name, SERVFAIL)  # Node.js cannot exit during a lookup.
    holder.release()
    t.check_free()


def restarted_gateway_is_reached(t):
    name, gateway = new_name(t), named_gateway(t)
    holder = t.start(f"http://{name}:{gateway.port}", token=t.service.token).held()
    t.service.dns.set(name, NXDOMAIN)
    gateway.process.kill()
    gateway.start().wait_ready()
    holder.release()
    t.check_free()


def second_gateway_is_reached(t):
    """The client has never connected to the second gateway."""
    dns, first, second, gateway = t.service.dns, new_name(t), new_name(t, prefix="b"), named_gateway(t)
    urls = f"http://{first}:{gateway.port},http://{second}:{t.service.named.port}"
    holder = t.start(urls, token=t.service.token).held()
    wait_for("a lookup of the second name", LIMIT_S, lambda: second in dns.resolved)
    for name in first, second:
        dns.set(name, HANG)
    gateway.process.kill()
    holder.set_note("at the second gateway")


def tls_still_verifies_the_name(t):
    name, proxy = new_name(t), KeepAliveProxy(t.gateway, certificate=t.service.for_names)
    holder = t.start(f"https://{name}:{proxy.server_port}", caFile=str(t.service.ca)).held()
    t.service.dns.set(name, SERVFAIL)
    proxy.close_connections()
    holder.set_note("with a certificate for the name")
    proxy.tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    proxy.tls.load_cert_chain(*t.service.for_address)
    proxy.close_connections()
    holder.set_note("with a certificate for the address", "error 0")


def moved_name_is_followed(t):
    """The old address still works, so only a lookup can lead to the new one, which the next outage then uses."""
    name, old = new_name(t, "127.0.0.2"), KeepAliveProxy(t.gateway, address=("127.0.0.2", 0))
    new = KeepAliveProxy(t.gateway, address=("127.0.0.3", old.server_port))
    holder = t.start(f"http://{name}:{old.server_port}").held()
    t.service.dns.set(name, HANG)
    old.close_connections()
    holder.set_note("during the first outage")
    t.service.dns.set(name, "127.0.0.3")

    def has_moved():
        old.close_connections()
        holder.set_note("after the move")
        return new.requests

    wait_for("a request at the new address", LIMIT_S, has_moved)
    t.service.dns.set(name, SERVFAIL)
    new.close_connections()
    holder.release()
    check(new.bodies("release"), "the client returned to the old address")


def error_names_dns(t):
    """The lookups hang for longer than the test waits, so the calls must end at their own limit."""
    names = [new_name(t, NXDOMAIN), new_name(t, HANG, "b")]
    drivers = [t.start(f"http://{name}:{t.gateway.port}", op="contend", waits=[0] * 10, timeout=SHORT_WAIT_S)
               for name in names]
    for name, driver, cause in zip(names, drivers, ("failed", "timed out")):
        lines = [driver.expect("error unavailable") for _ in range(10)]
        check(all(f"DNS lookup of {name}" in line for line in lines), f"an error does not name DNS: {lines}")
        check(any(f"{name} {cause}" in line for line in lines), f"no error has the cause '{cause}': {lines}")
    check(len(t.service.dns.hanging[names[1]]) <= LOOKUPS_MAX, "too many lookups are in flight")


SCENARIOS = (failing_lookups_stop_no_renewal, hanging_lookups_stop_no_renewal, error_names_dns,
             restarted_gateway_is_reached, second_gateway_is_reached, tls_still_verifies_the_name,
             moved_name_is_followed)


def main(t):
    service, commands = Service(t), install_drivers(t)
    if java := commands.get("java"):
        position = java.index("java") + 1
        java[position:position] = NO_JVM_CACHE
    failures = run_concurrently(service, commands, SCENARIOS)
    check(not failures, "\n".join(failures))
    if "python" in commands:
        check_python_fork_in_outage(service.dns, service.gateway, "fork.locks.test")


if __name__ == "__main__":
    run_case(main)

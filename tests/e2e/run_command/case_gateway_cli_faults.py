#!/usr/bin/python3
"""holdfast run through a gateway, with lost and repeated messages, no event stream, a DNS outage and a new token."""
# seconds: 30
import collections
import re
from pathlib import Path

from client_dns_server import HANG, SERVFAIL, DnsServer
from cluster import check, equal, run_case, wait_for
from gateway import LONG_TIMEOUT, Gateway
from lossy_proxy import LOSE_REQUEST, LOSE_RESPONSE, PASS, REPEAT, REPEAT_LATE, LossyProxy
from remote_runner import SECONDS, Site
from signer import Signer

NEVER = ("--ttl", "1h", "--grace", "1h")  # Within the test, such a lease does not expire.


def on_alternate_requests(fault):
    counts = collections.Counter()

    def choose(path):
        counts[path] += 1
        return fault if counts[path] % 2 == 1 else PASS
    return choose


def faults_change_no_result(site):
    for choose in on_alternate_requests(LOSE_RESPONSE), on_alternate_requests(LOSE_REQUEST), lambda path: REPEAT:
        url = LossyProxy(site.gateway.port, choose).url
        first = site.job("pay/lossy", "--wait", "0", *NEVER, url=url)
        second = site.start("run", "pay/lossy", *NEVER, "--quiet", "--", "sh", "-c", "exit 3", url=url)
        site.wait_waiters("pay/lossy", 1)
        equal(first.end(0), "", "the messages of the first run")
        equal((second.communicate(timeout=SECONDS)[1], second.returncode), ("", 3), "the result of the second run")
        equal(site.show("pay/lossy"), {"holds": [], "n_waiters": 0}, "the lock after both runs")
    url = lossy_url(site, LOSE_RESPONSE)
    token = site.ok("acquire", "pay/lossy", "--ttl", "1h", url=url).strip()
    site.ok("renew", "pay/lossy", "--token", token, url=url)
    site.ok("release", "pay/lossy", "--token", token, url=url)
    equal(site.holds("pay/lossy"), [], "the holds after the release")


def lossy_url(site, fault):
    return LossyProxy(site.gateway.port, on_alternate_requests(fault)).url


def retried_release_reports_a_loss(site):
    def lease():
        return site.ok("acquire", "pay/lost", "--ttl", "1h").strip()

    for fault in LOSE_REQUEST, LOSE_RESPONSE, REPEAT:
        token = lease()
        site.ok("release", "pay/lost", "--token", token, url=lossy_url(site, fault))
        site.refused(1, "not held", "release", "pay/lost", "--token", token, url=lossy_url(site, fault))
        for options in (), ("--now",):
            token = lease()
            site.cluster.cli("break", "pay/lost", "--token", token, *options)
            site.refused(1, "not held", "release", "pay/lost", "--token", token, url=lossy_url(site, fault))
            equal(site.holds("pay/lost"), [], "the holds after the release of a broken lease")

    token = site.cluster.cli("acquire", "pay/lost", "--ttl", "1h").stdout.strip()
    site.refused(77, "another login", "release", "pay/lost", "--token", token, url=lossy_url(site, LOSE_RESPONSE))
    site.cluster.cli("release", "pay/lost", "--token", token)

    token = site.ok("acquire", "pay/lost", "--ttl", "1s", "--wait", "60s").strip()
    wait_for("the expiry", SECONDS, lambda: not site.holds("pay/lost"))
    successor = lease()
    site.refused(1, "pay/lost", "release", "pay/lost", "--token", token, url=lossy_url(site, LOSE_REQUEST))
    equal([h["token"] for h in site.holds("pay/lost")], [int(successor)], "the holds after a late release")
    site.ok("release", "pay/lost", "--token", successor)


def retry_without_a_receipt_reports_an_unknown_outcome(site):
    """The cluster remembers neither a break nor a release by owner."""
    pool = "--any", "--owner", "me", "pay/slot1", "pay/slot2"
    site.refused(75, "earlier attempt", "release", "pay/slot1", "--owner", "me", url=lossy_url(site, LOSE_REQUEST))
    for fault, status in (LOSE_REQUEST, 0), (LOSE_RESPONSE, 75):
        site.ok("acquire", "pay/slot2", "--owner", "me", "--ttl", "1h")
        site.refused(status, "", "release", *pool, url=lossy_url(site, fault))
        equal(site.holds("pay/slot2"), [], "the holds after the release of a pool")

    token = int(site.ok("acquire", "pay/slot1", "--ttl", "1h"))
    login = site.cluster.cli("user", "add", "team", "--path", "pay").stdout.strip()
    team = {"login": None, "variables": {"HOLDFAST_BASIC_AUTH": login}}
    wait_for("the new login", SECONDS, lambda: site.start("show", "pay/slot1", **team).wait() == 0)
    for name, wrong in ("pay/slot1", token + 1), ("pay/slot2", token):
        site.refused(75, "earlier attempt", "break", name, "--token", wrong, url=lossy_url(site, LOSE_REQUEST), **team)
    site.refused(0, "will be free", "break", "pay/slot1", "--token", token, url=lossy_url(site, LOSE_RESPONSE), **team)


def late_copies_change_nothing(site):
    proxy = LossyProxy(site.gateway.port, lambda path: REPEAT_LATE)
    for is_held in True, False:
        site.ok("run", "pay/late", *NEVER, "--", "true", url=proxy.url)
        job = site.job("pay/late") if is_held else None
        proxy.send_late_copies()
        shown = site.show("pay/late")
        equal(([h["token"] for h in shown["holds"]], shown["n_waiters"]), ([job.token] if job else [], 0), "the lock")
        if job:
            job.end(0)


def break_needs_no_renewal(site):
    """Each case blocks the other ways in which the run could learn of the break."""
    blocked = set()
    proxy = LossyProxy(site.gateway.port, lambda path: LOSE_REQUEST if path.rsplit("/", 1)[1] in blocked else PASS)
    job = site.job("pay/events", *NEVER, url=proxy.url)
    wait_for("the event stream", SECONDS, lambda: proxy.streams)
    blocked.add("renew")
    site.cluster.cli("break", "pay/events", "--token", job.token, "--reason", "stuck")
    equal(job.stdout.readline(), "TERM\n", "the signal after the event")
    check(site.holds("pay/events"), "the lock has moved while the job runs")
    check(re.search('broken by .*root.*"stuck"', error := job.end(79)), f"the message after a break: {error}")
    equal(site.holds("pay/events"), [], "the holds after the job has stopped")

    blocked = {"events"}
    job = site.job("pay/events", *NEVER, url=proxy.url)
    site.cluster.cli("break", "pay/events", "--token", job.token, "--reason", "stuck")
    equal(job.stdout.readline(), "TERM\n", "the signal without an event stream")
    check(re.search('broken by .*root.*"stuck"', error := job.end(79)), f"the message after a break: {error}")


def trace_headers_are_sent(site):
    proxy, trace = LossyProxy(site.gateway.port), "4bf92f3577b34da6a3ce929d0e0e4736"
    variables = {"TRACEPARENT": f"00-{trace}-00f067aa0ba902b7-01", "TRACESTATE": "ci=7"}
    for words in ("run", "pay/traced", "--", "true"), ("acquire", "pay/traced"):
        site.ok(*words, url=proxy.url, variables=variables)
        check(trace in proxy.last_headers["traceparent"], f"{words}: {proxy.last_headers['traceparent']}")
        equal(proxy.last_headers["tracestate"], "ci=7", f"the tracestate of {words}")


def job_survives_a_dns_outage(site, dns):
    """The proxy closes each connection, and libcurl caches an address for a minute.  The guard of a killed run has no
    such cache."""
    url = LossyProxy(site.gateway.port).url.replace("127.0.0.1", "locks.test")
    for outage in SERVFAIL, HANG:
        dns.set("locks.test", "127.0.0.1")
        job = site.job("pay/dns", *NEVER, url=url)
        dns.set("locks.test", outage)
        site.refused(69, "locks.test", "run", "--timeout", "500ms", "pay/other", "--", "true", url=url)
        job.kill()
        wait_for(f"the guard's release during {outage}", SECONDS, lambda: not site.holds("pay/dns"))


def rotated_token_is_read_again(t, site):
    signer, file = Signer(t), Path(t.directory, "token")
    gateway = Gateway(site.cluster, "-tokens", (*signer.options, *LONG_TIMEOUT)).wait_ready()
    variables = {"HOLDFAST_ACCESS_TOKEN_FILE": str(file)}
    file.write_text("expired\n")

    def rotate(path):
        file.write_text(signer.token("ci") + "\n")
        return PASS

    url = LossyProxy(gateway.port, rotate).url
    site.ok("run", "pay/token", "--", "true", url=url, login=None, variables=variables)
    file.write_text("secret-but-invalid\n")
    p = site.start("run", "pay/token", "--", "true", url=f"http://127.0.0.1:{gateway.port}", login=None,
                   variables=variables)
    error = p.communicate(timeout=SECONDS)[1]
    check(p.returncode == 77 and "secret-but-invalid" not in error, f"an invalid token: {p.returncode}, {error}")


def main(t):
    dns = DnsServer(t)
    site = Site(t)
    for part in (faults_change_no_result, retried_release_reports_a_loss,
                 retry_without_a_receipt_reports_an_unknown_outcome, late_copies_change_nothing, break_needs_no_renewal,
                 trace_headers_are_sent):
        part(site)
    job_survives_a_dns_outage(site, dns)
    rotated_token_is_read_again(t, site)


if __name__ == "__main__":
    run_case(main)

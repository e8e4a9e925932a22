#!/usr/bin/python3
"""Each client, installed from its package, runs its example programs unchanged through nginx and HAProxy.

The proxies have the configurations of packaging/proxy, with HTTPS on both sides and two gateways behind them.  The
examples get the URL, the CA and the password from the environment.  Java has no example programs, so it runs
only the tests that use the driver."""
# seconds: 40
# sanitized: no
# newest: haproxy nginx
import base64
import os
from pathlib import Path
from urllib.parse import quote

import balancers
from case_http_tls import TlsGateway, make_certificate
from client_drivers import LANGUAGES, LIMIT_S, Driver, Program, build_packages, install, run
from client_examples import EXAMPLES, Candidate, build_examples
from cluster import check, equal, run_case, wait_for
from gateway import LONG_TIMEOUT
from released import wait_newest_level
from signer import Signer

LOGIN = "ci:correct:horse-battery"


class Backend(TlsGateway):
    """A gateway that the test calls directly, as the same user as the examples."""

    def call(self, method, path, body=None, headers=None, **options):
        headers = {"Authorization": "Basic " + base64.b64encode(LOGIN.encode()).decode(), **(headers or {})}
        return super().call(method, path, body, headers, **options)

    def lock(self, name):
        """Return the state of a lock, or None if it is free."""
        response = self.get("/locks/" + quote(name, safe=""))
        check(response.status in (200, 404), f"reading {name}: {response}")
        return response.json if response.status == 200 else None


class Scenario:
    """One language's programs and one proxy."""

    def __init__(self, programs, url, gateway):
        self.programs, self.url, self.gateway = programs, url, gateway

    def run(self, example, *arguments):
        return run([*self.programs[example], *arguments], "/", HOLDFAST_URL=self.url).split()

    def start(self, example, *arguments):
        return Program([*self.programs[example], *arguments], self.url, example)


def job_runs_once_per_period(s):
    output, lock = s.run("once"), s.gateway.lock("jobs/report")
    check(lock, "the lock was released when the job exited")
    equal(output, ["ran", str(lock["version"])], "the first run")
    equal(s.run("once"), ["skipped"], "the second run")
    # The example also claims its period, which would make it skip the job behind the next proxy.
    for held in s.gateway.get("/locks?prefix=jobs/").json["locks"]:
        equal(s.gateway.release(held["lock_id"], held["owner_id"]).status, 200, f"the release of {held['lock_id']}")


def lock_is_handed_over(s):
    owner, token = s.run("handover")
    with s.start("handover", owner, str(int(token) + 1)) as stale:
        check(stale.process.wait(LIMIT_S) != 0, "the lock was adopted with a wrong token")
    equal(s.gateway.acquire("deploy/staging", "rival").status, 409, "an acquire between the stages")
    equal(s.run("handover", owner, token), ["adopted", token], "the second stage")
    equal(s.gateway.lock("deploy/staging"), None, "the lock after the second stage")


def pool_grants_one_and_waits_for_two(s):
    tokens = [s.gateway.acquire(name, "rival").json["token"] for name in ("gpu/0", "gpu/1")]
    with s.start("pool") as job:
        tokens.append(int(job.expect("single gpu/2").split()[2]))
        wait_for("the request for two GPUs", LIMIT_S, lambda: s.gateway.lock("gpu/0")["waiters"] == 1)
        equal(s.gateway.lock("gpu/2"), None, "the free GPU during the wait")
        s.gateway.release("gpu/0", "rival")
        pair = dict(job.expect("pair").split()[1:] for _ in range(2))
        equal(sorted(pair), ["gpu/0", "gpu/2"], "the pair")
        check(min(map(int, pair.values())) > max(tokens), f"the tokens of {pair} are not above {tokens}")
        equal(job.process.wait(LIMIT_S), 0, "the exit status")
    equal([s.gateway.lock(name) for name in pair], [None, None], "the pair after the job")
    s.gateway.release("gpu/1", "rival")


def semaphore_shows_its_limit(s):
    equal(s.gateway.acquire("api/calls", "rival", limit=5).status, 200, "the rival's acquire")
    equal(s.run("semaphore")[:3], ["2", "of", "5"], "the slots in use")
    s.gateway.release("api/calls", "rival")


def next_candidate_becomes_leader(s):
    with Candidate(s.programs["leader"], s.url, "a:80") as first:
        first.wait_leader("a:80")
        with Candidate(s.programs["leader"], s.url, "b:80") as second:
            second.wait_leader("a:80")
            first.step_down()
            second.wait_leader("b:80")
            second.step_down()


def names_reach_the_gateway_unchanged(s):
    for name in ("names/events", "names/a b/ü?#%2F+"):
        token = s.gateway.acquire(name, "rival").json["token"]
        with Driver(s.programs["driver"], s.url, name, op="get") as reader:
            check(str(token) in reader.expect("info"), f"reading {name} did not return its token")
        s.gateway.release(name, "rival")


def watch_follows_a_lock(s):
    with Driver(s.programs["driver"], s.url, "watched", op="watch") as watcher:
        watcher.expect("state")
        s.gateway.acquire("watched", "rival")
        # On a busy host, the watch can report an outage first.
        wait_for("the watch to report the holder", LIMIT_S, lambda: "rival" in watcher.expect("state"))
        s.gateway.release("watched", "rival")


def connections_opened():
    """Return the number of TCP connections that have been opened in the test's network namespace."""
    names, values = (line.split() for line in Path("/proc/net/snmp").read_text().splitlines() if line[:4] == "Tcp:")
    return int(values[names.index("ActiveOpens")])


def connections_are_reused_on_both_sides(s):
    with Driver(s.programs["driver"], s.url, "reused") as holder:
        holder.held()
        requests, before = 100, connections_opened()
        for i in range(requests):
            holder.set_note(str(i))
        opened = connections_opened() - before
        check(opened < requests, f"{requests} requests opened {opened} connections")
        holder.release()


def start_gateways(t):
    cluster = t.cluster(1).start()
    wait_newest_level(cluster)
    certificate, key = make_certificate(t.directory, "gateway", names="DNS:locks.example,DNS:localhost")
    passwords = Path(t.directory, "passwords")
    passwords.touch(0o600)
    passwords.write_text(LOGIN + "\n")
    options = (*Signer(t).options, "--passwords", str(passwords), "--tls-cert", certificate, "--tls-key", key,
               "--rate-failed", "off", *LONG_TIMEOUT)
    Backend.ca = certificate
    return [Backend(cluster, name, options).wait_ready() for name in "ab"]


def main(t):
    gateways = start_gateways(t)
    ca_file, urls = balancers.start_with_tls(t, Backend.ca, gateways)
    os.environ.update(HOLDFAST_CA_FILE=ca_file, HOLDFAST_BASIC_AUTH=LOGIN)
    packages = build_packages(t)
    for language in LANGUAGES:
        if language not in EXAMPLES and language != "java":
            continue
        driver = install(t, language, packages, "package")
        programs = {"driver": driver}
        tests = [connections_are_reused_on_both_sides, names_reach_the_gateway_unchanged]
        if language in EXAMPLES:
            programs.update(build_examples(language, driver))
            tests += [next_candidate_becomes_leader, job_runs_once_per_period, lock_is_handed_over,
                      semaphore_shows_its_limit, pool_grants_one_and_waits_for_two]
        else:
            tests.append(watch_follows_a_lock)
        for proxy, url in urls.items():
            for test in tests:
                print(f"{language}, {proxy}: {test.__name__}", flush=True)
                test(Scenario(programs, url, gateways[0]))


if __name__ == "__main__":
    run_case(main)

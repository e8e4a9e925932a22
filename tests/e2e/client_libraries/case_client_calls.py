#!/usr/bin/python3
"""All clients read locks, watch them, acquire several at once and change notes in the same way.

case_clients.py describes the drivers.  The field `op` of a job selects the call:

lock      The input line "note TEXT" sets the note.  The driver prints "noted" or an error, and continues.
lock_all  Acquires `names`, prints "held TOKEN,TOKEN,... OWNER", and continues like "lock".
get       Prints "info JSON".
watch     Prints "state JSON" for each state, and "closed" at the end of its input."""
# seconds: 60
# sanitized: no
# quiet: yes
import fcntl
import itertools
import os
import signal
import time
from pathlib import Path

from client_drivers import LIMIT_S, install_drivers
from client_scenarios import (START, run_concurrently, run_scenario, start_gateway, url_of,
                              wait_renewal, wait_waiters)
from cluster import Failed, check, equal, run_case, wait_for
from faulty_proxy import FaultyProxy
from gateway import LONG_TIMEOUT
from gateway_faults import GapHandler, GapProxy, Partitions
from signer import Signer

UNKNOWN = {"current": False, "locks": {}}
PAGE_MAX = 1000  # The most locks in one response of GET /locks.


class Service:
    """The daemons that the scenarios share."""

    def __init__(self, t):
        self.cluster = t.cluster(1)
        self.network = Partitions(self.cluster)
        self.gateway = start_gateway(self.cluster, "plain")
        self.mount = self.cluster.mount("files", options="files,ttl=10m,timeout=60s")
        self.signer = Signer(t)
        self.secured = start_gateway(self.cluster, "oauth", (*self.signer.options, *LONG_TIMEOUT))
        self.node_numbers = itertools.count(2)
        self.endpoint_named = hold(self, "acquire")
        self.many = {f"many/{i} &+": [hold(self, f"many/{i} &+")] for i in range(PAGE_MAX + 1)}


def hold(t, name, owner="rival", shared=False, note=""):
    """Acquire a lock over HTTP.  Return the holder as the drivers print it."""
    response = t.gateway.acquire(name, owner, mode="shared" if shared else "exclusive", note=note)
    equal(response.status, 200, f"status of acquiring {name}: {response}")
    return {"owner": owner, "token": response.json["token"], "shared": shared, "note": note}


def get(t, name):
    return t.start(op="get", name=name).value("info")


def notes(t, names):
    return [holder["note"] for name in names for holder in t.gateway.get(f"/locks/{name}").json["holds"]]


def check_free(t, names):
    for name in names:
        equal(t.gateway.get(f"/locks/{name}").status, 404, f"status of {name}")


class Watch:
    """A driver that watches.  On a busy host, a watch can time out and recover at any time."""

    def __init__(self, t, locks, url=None, **job):
        self.driver = t.start(url, op="watch", **job)
        self.state = self.locks = None
        self.expect(locks)

    def next(self):
        previous, self.state = self.state, self.driver.value("state")
        check(self.state != previous, f"the watch repeated the state {previous}")
        return self.state

    def expect(self, locks):
        """Check that the next change results in `locks`."""
        deadline = time.monotonic() + LIMIT_S
        while self.next() != {"current": True, "locks": locks}:
            if self.state not in (UNKNOWN, {"current": True, "locks": self.locks}) or time.monotonic() > deadline:
                raise Failed(f"the watch reported {self.state!s:.500}, expected {locks!s:.500}")
        self.locks = locks

    def expect_unknown(self):
        equal(self.next(), UNKNOWN, "the state without contact to the cluster")

    def close(self):
        self.driver.process.stdin.close()
        while (line := self.driver.expect("")).startswith("state "):
            pass
        equal(line, "closed\n", "the output after closing the watch")
        self.driver.expect("exit")


def both_watches(t, locks, url=None):
    return [Watch(t, locks, url), Watch(t, locks, url, prefix=True)]


def get_reports_holders(t):
    name = f"{t.name}/lock"
    equal(get(t, name), None, "a free lock")
    holders = [hold(t, name, "a", shared=True, note='a "note" é'), hold(t, name, "b", shared=True)]
    equal(get(t, name), {"name": name, "holders": holders}, "a shared lock")
    equal(get(t, t.name), None, "a directory")


def names_are_encoded(t):
    equal(get(t, "acquire"), {"name": "acquire", "holders": [t.service.endpoint_named]}, "the lock named acquire")
    for name in (f"{t.name}/events", f"{t.name}/a b+c%2F?d=e&f#é"):
        watches = [Watch(t, {}, name=name, prefix=prefix) for prefix in (False, True)]
        holders = [hold(t, name)]
        equal(get(t, name), {"name": name, "holders": holders}, "the lock")
        for watch in watches:
            watch.expect({name: holders})
            watch.close()


class WebServerHandler(GapHandler):
    """Rejects an encoded slash, as Apache httpd does, and serves another application below /other."""

    def do_GET(self):
        if self.path.startswith("/other/"):
            self.respond(200, {})
        elif "%2F" in self.path.partition("?")[0].upper():
            self.respond(404, {})
        else:
            super().do_GET()


def start_web_server(t):
    proxy = GapProxy(t.gateway)
    proxy.RequestHandlerClass = WebServerHandler
    return proxy.url


def slashes_are_not_encoded(t):
    url, name = start_web_server(t), f"{t.name}/events/a b"
    holders = [hold(t, name)]
    equal(t.start(url, name, op="get").value("info"), {"name": name, "holders": holders}, "the lock")
    Watch(t, {name: holders}, url, name=name).close()


def watch_reports_a_wrong_url(t):
    for url, prefix in ((f"{url_of(t.gateway)}/wrong", False), (f"{start_web_server(t)}/other", True)):
        line = t.start(url, op="watch", prefix=prefix).expect("")
        check(line.startswith("error") and "error unavailable" not in line, f"a watch at {url} printed {line!r}")


def watch_notices_a_note_from_a_mount(t):
    def expect_note(watch, note):
        while {name: holders[0]["note"] for name, holders in watch.next()["locks"].items()} != {t.name: note}:
            pass

    watches, path = both_watches(t, {}), Path(t.service.mount.dir, t.name)
    Path(f"{path}-unlocked").write_text("not a lock")
    path.write_text("one")
    with open(path, "r+b", buffering=0) as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        for watch in watches:
            expect_note(watch, "one")
        file.write(b"two")
        os.fsync(file)
        for watch in watches:
            expect_note(watch, "two")
            watch.close()


def invalid_names_are_rejected(t):
    """A URL library that resolves dot segments would read another lock or endpoint."""
    for op, name in itertools.product(("get", "watch"), ("..", "x/../acquire")):
        line = t.start(op=op, name=name).expect("")
        if op == "watch" and line.startswith("state") and "true" not in line:
            line = t.drivers[-1].expect("")
        check(line.startswith(("error 400", "error 0")), f"{op} of {name} printed {line!r}")


def reads_send_credentials(t):
    url, token = url_of(t.service.secured), t.service.signer.token("ci")
    t.start(url, op="get").expect("error 401")
    equal(t.start(url, op="get", token=token).value("info"), None, "a free lock")
    Watch(t, {}, url, token=token).close()
    refused = t.start(url, op="watch")
    while (line := refused.expect("")).startswith("state") and "true" not in line:
        pass
    check(line.startswith("error 401"), f"a watch without credentials printed {line!r}")


def watch_follows_one_name(t):
    watch = Watch(t, {})
    hold(t, f"{t.name}-sibling")
    holder = hold(t, t.name, note="first")
    watch.expect({t.name: [holder]})
    t.gateway.renew(t.name, "rival")
    equal(t.gateway.renew(t.name, "rival", note="second").status, 200, "status of the renewal with a note")
    watch.expect({t.name: [{**holder, "note": "second"}]})
    t.break_lock()
    watch.expect({})
    watch.close()


def watch_follows_a_prefix(t):
    first, second = f"{t.name}/job/a/b", f"{t.name}/jobs"
    locks = {first: [hold(t, first, shared=True)]}
    watch = Watch(t, locks, name=f"{t.name}/job", prefix=True)
    Watch(t, {}, name=f"{t.name}/job").close()
    hold(t, f"{t.name}/other")
    locks = {first: [*locks[first], hold(t, first, "second", shared=True)]}
    watch.expect(locks)
    watch.expect({**locks, second: [hold(t, second, note="x")]})
    t.gateway.release(second, "rival")
    watch.expect(locks)
    watch.close()


def watch_reads_all_pages(t):
    Watch(t, t.service.many, name="many/", prefix=True).close()


def watch_rereads_after_a_gap(t):
    proxy = GapProxy(t.gateway)
    # The first lock does not change, so a read of one lock cannot reveal the change.
    locks = {name: [hold(t, name)] for name in (f"{t.name}/a", f"{t.name}/b")}
    watch = Watch(t, locks, proxy.url, prefix=True)
    proxy.begin_gap()
    t.gateway.release(f"{t.name}/b", "rival")
    proxy.report_gap()
    watch.expect({f"{t.name}/a": locks[f"{t.name}/a"]})
    watch.close()


def check_failover(t, fail):
    gateway = t.service.network.start_gateway(t.name)
    watches = both_watches(t, {}, url_of(gateway, t.gateway))
    fail(gateway)
    locks = {t.name: [hold(t, t.name)]}
    for watch in watches:
        watch.expect(locks)
    t.gateway.release(t.name, "rival")
    for watch in watches:
        watch.expect({})
        watch.close()
    gateway.process.kill()


def watch_leaves_killed_gateway(t):
    check_failover(t, lambda gateway: gateway.process.kill())


def watch_leaves_frozen_gateway(t):
    check_failover(t, lambda gateway: gateway.process.stop())


def watch_leaves_partitioned_gateway(t):
    check_failover(t, t.service.network.partition)


def check_outage(t, gateway, begin, end):
    """Watches report an outage, can be closed during it, and resume after it.  get fails instead of returning null."""
    locks = {t.name: [hold(t, t.name)]}
    closed, *watches = Watch(t, locks, url_of(gateway)), *both_watches(t, locks, url_of(gateway))
    begin()
    t.start(url_of(gateway), op="get", timeout=1).expect("error unavailable")
    for watch in (closed, *watches):
        watch.expect_unknown()
    closed.close()
    end()
    t.gateway.wait_ready().release(t.name, "rival")
    for watch in watches:
        watch.expect({})
        watch.close()


def watch_reports_frozen_gateway(t):
    gateway = t.own_gateway()
    check_outage(t, gateway, gateway.process.stop, gateway.process.cont)


def watch_reports_partition(t):
    network = t.service.network
    gateway = network.start_gateway(t.name)
    check_outage(t, gateway, lambda: network.partition(gateway), lambda: network.reconnect(gateway))


def watch_reports_lost_quorum(t):
    cluster = t.service.cluster.test.cluster(0)
    with START:
        for number in itertools.islice(t.service.node_numbers, 3):
            cluster.add_node(number)
    t.gateway = start_gateway(cluster.start(), t.name)
    leader = cluster.wait_leader()
    killed, follower = (node for node in cluster.nodes.values() if node is not leader)
    killed.kill()
    check_outage(t, t.gateway, follower.process.stop, follower.process.cont)


def members(t):
    """The names are not sorted, so that a client cannot match tokens to names by chance."""
    return [f"{t.name}/{member}" for member in "cab"]


def lock_all_takes_all_or_none(t):
    names, gateway = members(t), t.own_gateway()
    hold(t, names[2])
    t.start(op="lock_all", names=names).expect("error busy")
    check_free(t, names[:2])
    cancelled = t.start(url_of(gateway), op="lock_all", names=names, wait=600)
    wait_waiters(gateway, names[2], 1)
    cancelled.process.send_signal(signal.SIGINT)
    cancelled.expect("error aborted")
    wait_waiters(gateway, names[2], 0)
    waiter = t.start(url_of(gateway), op="lock_all", names=names, wait=600, note="first")
    wait_waiters(gateway, names[2], 1)
    t.gateway.release(names[2], "rival")
    equal(waiter.held().tokens, [t.gateway.get(f"/locks/{name}").json["version"] for name in names], "the tokens")
    equal(notes(t, names), ["first"] * 3, "the initial notes")
    waiter.set_note("second")
    equal(notes(t, names), ["second"] * 3, "the changed notes")
    waiter.release()
    check_free(t, names)


def lock_all_retries_and_renews(t):
    def drop_first(operation, n, forward):
        response = forward()
        return response if n > 1 else None

    names, proxy = members(t), FaultyProxy(t.gateway, drop_first)
    holder = t.start(proxy.url, op="lock_all", names=names).held()
    wait_for("a renewal of each lock with its token", LIMIT_S, lambda: dict(zip(names, holder.tokens)) == {
        body["lock_id"]: body.get("token") for body in proxy.bodies("renew")})
    holder.release()
    check_free(t, names)


def broken_member_loses_the_set(t):
    names = members(t)
    holder = t.start(op="lock_all", names=names).held()
    t.gateway.post("break", {"lock_id": names[1]})
    holder.expect("lost")
    holder.release("error lost")
    check_free(t, names)


def cancelled_lock_all_releases_its_grant(t):
    proxy = FaultyProxy(t.gateway, lambda operation, n, forward: (
        forward() if operation == "release" else forward() and None if n == 1 else None))
    driver = t.start(proxy.url, op="lock_all", names=members(t))
    wait_for("a grant", LIMIT_S, lambda: ("acquire-all", 200) in proxy.statuses)
    driver.process.send_signal(signal.SIGINT)
    driver.expect("error aborted")
    wait_for("the releases", LIMIT_S, lambda: proxy.statuses.count(("release", 200)) >= 3)
    check_free(t, members(t))


def note_survives_renewals(t):
    proxy, text = FaultyProxy(t.gateway), 'a "note" é'
    holder = t.start(proxy.url, note="first").held()
    holder.set_note(text)
    equal(notes(t, [t.name]), [text], "the changed note")
    holder.set_note("x" * 5000, "error")
    t.gateway.renew(t.name, holder.owner, note="from a delayed request")
    wait_renewal(proxy)
    wait_for("a renewal to restore the note", LIMIT_S, lambda: notes(t, [t.name]) == [text])
    holder.set_note("")
    equal((notes(t, [t.name]), t.show().json["version"]), ([""], holder.token), "the cleared note and the token")
    holder.release()


def note_of_lost_lock_fails(t):
    holder = t.start().held()
    t.break_lock(free="now")
    hold(t, t.name, holder.owner, note="later hold")
    holder.set_note("stale", "error lost")
    equal(notes(t, [t.name]), ["later hold"], "the note")
    holder.release("error lost")


def unconfirmed_note_fails(t):
    def remove_echo(operation, n, forward):
        status, document = forward()
        return status, {key: value for key, value in document.items() if key != "note"}

    holder = t.start(FaultyProxy(t.gateway, remove_echo).url).held()
    check("gateway" in holder.set_note("text", "error"), "the error does not mention the gateway")
    holder.release()


SCENARIOS = (get_reports_holders, names_are_encoded, invalid_names_are_rejected, reads_send_credentials,
             slashes_are_not_encoded, watch_reports_a_wrong_url, watch_notices_a_note_from_a_mount,
             watch_follows_one_name, watch_follows_a_prefix, watch_reads_all_pages, watch_rereads_after_a_gap,
             watch_leaves_killed_gateway, watch_leaves_frozen_gateway, watch_leaves_partitioned_gateway,
             watch_reports_frozen_gateway, watch_reports_partition, watch_reports_lost_quorum,
             lock_all_takes_all_or_none, lock_all_retries_and_renews, broken_member_loses_the_set,
             note_survives_renewals, note_of_lost_lock_fails, unconfirmed_note_fails)


def main(t):
    t.need_root()
    commands = install_drivers(t)
    service = Service(t)
    failures = run_concurrently(service, commands, SCENARIOS)
    # A client spends only a second on these releases, so the scenario does not compete with the others for the CPU.
    failures += [run_scenario(service, argv, language, cancelled_lock_all_releases_its_grant)
                 for language, argv in commands.items()]
    check(not any(failures), "\n".join(filter(None, failures)))


if __name__ == "__main__":
    run_case(main)

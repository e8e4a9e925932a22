#!/usr/bin/python3
"""A gateway divides large bodies, large responses and events for many streams into several turns of its event loop."""
# seconds: 15
# sanitized: no
import contextlib
import json
import os
import resource

from cluster import check, equal, run_case, wait_for
from gateway import problem, read_answer
from stalls_bench.frame import SMALL, Site
from stalls_bench.gateway import encode, open_stream, read_until
from stalls_bench.wire import acquire, execute


@contextlib.contextmanager
def at_least_turns(site, n, what):
    before = site.probes["gateway"][0].n_turns()
    yield
    n_turns = site.probes["gateway"][0].n_turns() - before
    check(n_turns >= n, f"{what} took {n_turns} turns, fewer than {n}")


@contextlib.contextmanager
def arriving_together(g, requests):
    """Yield a connection for each request, all of which the gateway finds readable in one turn."""
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(g.socket()) for _ in requests]
        g.wait_input_read()
        g.process.stop()
        for connection, request in zip(connections, requests):
            connection.sendall(request)
        yield connections


def responses(g, connections):
    g.process.cont()
    return [read_answer(connection) for connection in connections]


def large_acquire(name):
    body = json.dumps({"lock_id": name, "owner_id": "o", "ttl": 600})
    return encode("POST /locks/acquire", body.encode().ljust(5000))


def large_bodies_are_parsed_in_separate_turns(site):
    with arriving_together(site.gateway, [encode("POST /locks/acquire", b"{}".ljust(5000))] * 120) as connections:
        with at_least_turns(site, 119, "120 large bodies"):
            equal({r.status for r in responses(site.gateway, connections)}, {400}, "the statuses")


def large_bodies_are_served_after_other_clients_have_left(site):
    with arriving_together(site.gateway, [large_acquire(f"large-{i}") for i in range(40)]) as connections:
        for connection in connections[::2]:
            connection.close()
        equal({r.status for r in responses(site.gateway, connections[1::2])}, {200}, "the statuses")


def tiny_chunks_are_parsed_one_buffer_in_a_turn(site):
    request = (b"POST /locks/acquire HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
               + b"1\r\n \r\n" * 65536 + b"0\r\n\r\n")
    with arriving_together(site.gateway, [request]) as connections:
        with at_least_turns(site, len(request) // 32768, "a body in chunks of one byte"):
            equal(responses(site.gateway, connections)[0].status, 400, "the status")


def body_with_too_many_values_is_rejected(site):
    detail = problem(site.gateway.post("acquire", {"lock_id": [0] * 1024}), 400, "bad-request", "1026 values")["detail"]
    check("1024" in detail, f"the error does not name the limit: {detail}")


def large_responses_share_no_query(site):
    with site.session() as c:
        execute(c, (acquire("crowd", owner=str(i), mode=1, note="n" * 256) for i in range(1000)))
    n_reads = site.leader.wait_ready()["reads"]
    with arriving_together(site.gateway, [encode("GET /locks/crowd")] * 8) as connections:
        equal([len(r.json["holds"]) for r in responses(site.gateway, connections)], [1000] * 8, "the listed holds")
    check(site.leader.wait_ready()["reads"] >= n_reads + 8, "large responses were built from one query")


def concurrent_breaks_list_each_hold_once(site):
    """Without `free`, a repeated break succeeds too, because it reports how long the lock still waits."""
    with site.session() as c:
        execute(c, (acquire("contested", owner=str(i), mode=1) for i in range(200)))
    tokens = [hold["version"] for hold in site.gateway.get("/locks/contested").json["holds"]]
    requests = [encode("POST /locks/break", {"lock_id": "contested", "free": "now", **more})
                for more in ({"token": tokens[0]}, {}, {"token": tokens[100]})]
    with arriving_together(site.gateway, requests) as connections:
        listed = [hold["version"] for r in responses(site.gateway, connections) for hold in r.json.get("holds", [])]
    equal(sorted(listed), sorted(tokens), "the holds that the responses list as broken")


def many_streams_are_served_and_closed_over_several_turns(site):
    with contextlib.ExitStack() as stack, site.session() as c:
        connections = []
        for _ in range(3000):
            connections.append(stack.enter_context(site.gateway.socket()))
            open_stream(connections[-1], "/locks/popular/events")
        with at_least_turns(site, 3000 // 128, "an event for 3000 streams"):
            execute(c, [acquire("popular/job")])
            for connection in connections:
                read_until(connection, b"popular/job")
        with at_least_turns(site, 3 * 32, "96 events for 3000 streams"):
            execute(c, (acquire(*[f"popular/{i}-{k}" for k in range(16)]) for i in range(6)))
            read_until(connections[0], b"popular/5-15")
        with arriving_together(site.gateway, [encode("GET /metrics")]) as scrapers:
            for connection in connections:
                connection.close()
            with at_least_turns(site, 3000 // 64, "closing 3000 streams"):
                metrics = responses(site.gateway, scrapers)[0].body
                check(int(metrics.split(b"\nholdfast_gateway_event_streams ")[1].split()[0]) > 0,
                      "a request waited until the gateway had detected all 3000 disconnects")
                wait_for("the streams to close", 60,
                         lambda: len(os.listdir(f"/proc/{site.gateway.process.pid}/fd")) < 100)


def main(t):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    site = Site(t, SMALL, 1)
    large_bodies_are_parsed_in_separate_turns(site)
    large_bodies_are_served_after_other_clients_have_left(site)
    tiny_chunks_are_parsed_one_buffer_in_a_turn(site)
    body_with_too_many_values_is_rejected(site)
    large_responses_share_no_query(site)
    concurrent_breaks_list_each_hold_once(site)
    many_streams_are_served_and_closed_over_several_turns(site)


if __name__ == "__main__":
    run_case(main)

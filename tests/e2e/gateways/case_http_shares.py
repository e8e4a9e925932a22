"""One user's event streams, connections, listings and history queries leave room for other users."""
# seconds: 10
import contextlib
import json
import select

from cluster import check, equal, run_case, wait_for
from gateway import LONG_TIMEOUT, Events, Gateway, read_answer
from gateway_logins import basic, let_in

SHOP, BILLING = basic("shop"), basic("billing")
CONNECTIONS_MAX = 64


def connect(g, stack):
    connection = stack.enter_context(contextlib.closing(g.connection()))
    connection.connect()
    return connection


def user_gets_a_quarter_of_the_streams(g):
    with contextlib.ExitStack() as stack:
        def watch(user):
            return stack.enter_context(contextlib.closing(Events(g, "/locks/watched/events", user)))

        streams = [watch(SHOP) for _ in range(CONNECTIONS_MAX // 2 // 4)]
        equal({s.response.status for s in streams}, {200}, "the streams within the share")
        equal(watch(SHOP).response.status, 429, "one more stream")
        equal(g.acquire("watched", "me", headers=SHOP).status, 200, "the same user's acquire")
        equal(watch(BILLING).response.status, 200, "another user's stream")
        streams[0].close()
        wait_for("the stream to close", 60, lambda: g.metric("holdfast_gateway_event_streams") == len(streams))
        equal(watch(SHOP).response.status, 200, "a stream in place of the closed one")


def leaked_connections_do_not_evict_a_new_client(g):
    with contextlib.ExitStack() as stack:
        def leak(n):
            for _ in range(n):
                g.get("/locks/a", headers=SHOP, connection=connect(g, stack))

        leak(CONNECTIONS_MAX)
        new = connect(g, stack)
        leak(2)
        equal(g.acquire("new", "me", headers=BILLING, connection=new).status, 200, "the new client's acquire")
        check(g.metric("holdfast_gateway_idle_connections_evicted_total") > 0, "no leaked connection was evicted")


def response_order(g, node, flood, requests):
    """Send `flood` 24 times as one user, and then `requests` as another.  Return how many of the 24 responses
    arrived before the other user's last one, and the body of the first."""
    with contextlib.ExitStack() as stack:
        own = [connect(g, stack) for _ in range(24)]
        others = [connect(g, stack) for _ in requests]
        g.wait_input_read()
        # epoll reports the sockets in the order in which their responses arrive.
        arrivals = stack.enter_context(select.epoll())
        for connection in own + others:
            arrivals.register(connection.sock, select.EPOLLIN | select.EPOLLONESHOT)
        node.freeze()
        for connection in own:
            connection.request("GET", flood, headers=SHOP)
        g.wait_input_read()
        for connection, (method, path, body) in zip(others, requests):
            connection.request(method, path, body and json.dumps(body), BILLING)
        g.wait_input_read()
        node.cont()
        order = []
        wait_for("the responses", 60,
                 lambda: order.extend(fd for fd, _ in arrivals.poll(1)) or len(order) == len(own + others))
        last = max(order.index(connection.sock.fileno()) for connection in others)
        responses = [read_answer(connection.sock) for connection in own + others]
        equal({r.status for r in responses}, {200}, "the statuses")
        return last + 1 - len(others), responses[0].json


def listings_delay_neither_locks_nor_other_users(g, node):
    names = [f"orders/{i:03}" for i in range(320)]
    for i in range(0, len(names), 16):
        equal(g.post("acquire-all", {"lock_ids": names[i:i + 16], "owner_id": "me", "ttl": 600}, headers=SHOP).status,
              200, "the locks to list")
    acquire = "POST", "/locks/acquire", {"lock_id": "invoice", "owner_id": "me", "ttl": 600}
    n_before, listing = response_order(g, node, "/locks?prefix=orders/&limit=1000",
                                       [acquire, ("GET", "/locks", None)])
    check(n_before < 12, f"another user waited for {n_before} listings")
    equal(([x["lock_id"] for x in listing["locks"]], listing["cursor"]), (names, None), "a listing of several pages")
    n_before, _ = response_order(g, node, "/history", [acquire, ("GET", "/history", None)])
    check(n_before < 12, f"another user waited for {n_before} queries of the history")


def abandoned_listings_leave_the_queue(g, node):
    node.freeze()
    with contextlib.ExitStack() as stack:
        for path in ["/locks", "/history"] * 4:
            connect(g, stack).request("GET", path, headers=SHOP)
        g.wait_input_read()
    wait_for("the connections to close", 60, lambda: g.metric("holdfast_gateway_connections") == 1)
    node.cont()
    equal([g.get(path, headers=SHOP).status for path in ("/locks", "/history")], [200, 200], "later requests")


def main(t):
    c = t.cluster(1).start()
    logins = let_in(t, {"shop": "/", "billing": "/"})
    g = Gateway(c, options=(*logins, *LONG_TIMEOUT, "--connections-max", str(CONNECTIONS_MAX))).wait_ready()
    node = c.nodes[1].process
    user_gets_a_quarter_of_the_streams(g)
    leaked_connections_do_not_evict_a_new_client(g)
    listings_delay_neither_locks_nor_other_users(g, node)
    abandoned_listings_leave_the_queue(g, node)
    equal(g.process.end(), 0, "the exit status")


if __name__ == "__main__":
    run_case(main)

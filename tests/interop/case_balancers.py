#!/usr/bin/python3
"""Gateways behind nginx and HAProxy with default settings, over plaintext and TLS.  Covers every route,
events, waits, shared connections, timeouts, and gateways that stop or are killed during requests."""
# seconds: 25
# sanitized: no
# newest: haproxy nginx
import concurrent.futures
import http.client
import json
import threading
from collections import Counter

import balancers
from case_http_tls import make_certificate
from cluster import check, equal, run_case, wait_for
from gateway import Events, Gateway, problem
from signer import Signer


class Client(Gateway):
    """A client that reaches the gateways through one port, with an access token."""

    def __init__(self, port, token):  # pylint: disable=super-init-not-called
        self.host = "127.0.0.1"
        self.port = port
        self.place = self.record = None
        self.headers = {"Authorization": "Bearer " + token}

    def call(self, method, path, body=None, headers=None, timeout=30, connection=None):
        return super().call(method, path, body, {**self.headers, **(headers or {})}, timeout, connection)

    def events(self, path):
        return Events(self, path, self.headers)


def routes(front, name):
    lock = f"{name}/a"
    token = front.acquire(lock, "me", ttl=600).json["token"]
    equal(front.renew(lock, "me", ttl=600, token=token).json["token"], token, "renew")
    equal(front.get(f"/locks/{name}%2Fa").json["version"], token, "an escaped slash")
    equal([x["lock_id"] for x in front.get(f"/locks?prefix={name}/").json["locks"]], [lock], "list")
    equal(front.acquire(lock, "you").status, 409, "held")
    equal(front.release(lock, "me").json, {"released": True}, "release")
    problem(front.get(f"/locks/{lock}"), 404, "free", "show")
    for path in ("/healthz", "/readyz", "/metrics", "/openapi.json"):
        equal(front.get(path).status, 200, path)


def events_are_not_buffered(front, name):
    """Each event arrives before the next operation, so the proxy does not buffer the stream."""
    stream = front.events(f"/locks/{name}/e/events")
    equal(stream.until("state")["held"], False, "the state")
    for _ in range(3):
        front.acquire(f"{name}/e", "me")
        stream.until("granted")
        front.release(f"{name}/e", "me")
        stream.until("ended")
    stream.close()


def waiter_is_granted_through_the_proxy(front, direct, name):
    lock = f"{name}/w"
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        direct.acquire(lock, "holder", ttl=600)
        waiter = pool.submit(front.acquire, lock, "waiter", ttl=600, wait=600)
        wait_for("the waiter", 60, lambda: direct.get("/locks/" + lock).json["waiters"] == 1)
        direct.release(lock, "holder")
        equal(waiter.result().status, 200, "granted behind a wait")
    equal(front.release(lock, "waiter").status, 200, "release")


def head_and_get_share_connections(front):
    """The proxy may send HEAD and GET requests of different clients over the same connections."""
    def ask(i):
        found = Counter()
        c = front.connection()
        for _ in range(20):
            method, path = ("HEAD", "/locks/none/events") if i % 3 == 0 else ("GET", "/healthz")
            found[method, front.call(method, path, connection=c).status] += 1
        c.close()
        return found

    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        found = sum(pool.map(ask, range(6)), Counter())
    equal(dict(found), {("HEAD", 200): 40, ("GET", 200): 80}, "responses on shared connections")


def proxy_timeout_leaks_no_lock(hasty, direct, name):
    """When the proxy times out a wait, the request leaves the queue and no orphaned lock remains."""
    lock = f"{name}/t"
    direct.acquire(lock, "holder", ttl=600)
    equal(hasty.acquire(lock, "waiter", wait=600).status, 504, "the proxy's status")
    wait_for("the place in the queue to be given up", 60, lambda: direct.get("/locks/" + lock).json["waiters"] == 0)
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        def again():
            while (a := hasty.acquire(lock, "waiter", ttl=600, wait=0.5)).status in (409, 504):
                pass
            return a
        repeating = pool.submit(again)
        direct.release(lock, "holder")
        token = repeating.result().json["token"]
    equal(direct.get("/locks/" + lock).json["version"], token, "the lock's token after the retry")
    equal(direct.release(lock, "waiter").status, 200, "release")


class Storm:
    """Acquires locks through both proxies, without retries, while one of two gateways stops repeatedly."""

    def __init__(self, what, fronts, direct):
        self.what = what
        self.direct = direct
        self.stop = threading.Event()
        self.answers = {}  # (status, token) by lock, or (None, None) without a response.
        self.grants = Counter()
        self.stream = direct.events(f"/locks/{what}/events")
        self.stream.until("state")
        self.pool = concurrent.futures.ThreadPoolExecutor(3 * len(fronts))
        self.clients = [self.pool.submit(self.run, name, front, i) for name, front in fronts for i in range(3)]

    def run(self, name, front, i):
        c = front.connection()
        while not self.stop.is_set():
            lock = f"{self.what}/{name}-{i}-{len(self.answers)}"
            try:
                a = front.acquire(lock, "me", ttl=3600, connection=c)
                self.answers[lock] = a.status, a.json["token"] if a.status == 200 else None
            except (OSError, http.client.HTTPException):
                self.answers[lock] = None, None
                c.close()
                c = front.connection()
        c.close()

    def end(self):
        """Check that no lock was granted twice and that acknowledged locks are held.  Return the number of failures."""
        self.stop.set()
        for client in self.clients:
            client.result()
        self.pool.shutdown()
        last = self.what + "/last"
        equal(self.direct.acquire(last, "me").status, 200, "the last one")
        while (lock := self.stream.until("granted")["lock_id"]) != last:
            self.grants[lock] += 1
        self.stream.close()
        equal([x for x in self.grants.items() if x[1] > 1], [], f"{self.what}: acquires that were done twice")
        for lock, (status, token) in self.answers.items():
            if status == 200:
                equal(self.direct.get("/locks/" + lock).json["version"], token, f"{self.what}: {lock}")
        check(len(self.answers) > 20, f"{self.what}: only {len(self.answers)} acquires")
        return {lock: status for lock, (status, _) in self.answers.items() if status != 200}


def disconnect_leaves_the_queue(front, direct, name):
    """A waiter that disconnects leaves the queue."""
    lock = f"{name}/h"
    direct.acquire(lock, "holder", ttl=600)
    with front.socket() as s:
        body = json.dumps({"lock_id": lock, "owner_id": "gone", "ttl": 600, "wait": 600}).encode()
        s.sendall(f"POST /locks/acquire HTTP/1.1\r\nHost: locks.example\r\nContent-Length: {len(body)}\r\n"
                  f"Authorization: {front.headers['Authorization']}\r\n\r\n".encode() + body)
        wait_for("the waiter", 60, lambda: direct.get("/locks/" + lock).json["waiters"] == 1)
    wait_for("the waiter to leave the queue", 60, lambda: direct.get("/locks/" + lock).json["waiters"] == 0)
    direct.release(lock, "holder")


def packaged_configurations_work(signer, fronts, tls, direct):
    """The configurations of packaging/proxy pass long tokens and client disconnects.  nginx also moves a waiter to the
    other gateway (HAProxy may choose the stopping gateway again until it runs out of retries)."""
    for name, front in fronts:
        long = Client(front.port, signer.token("somebody", 18000))
        check(len(long.headers["Authorization"]) > 16384, "a long token")
        routes(long, name)
        events_are_not_buffered(long, name)
        disconnect_leaves_the_queue(front, direct, name)
    locks = [f"{name}/moves-{i}" for name, _ in fronts[:1] for i in range(4)]
    with concurrent.futures.ThreadPoolExecutor(len(locks)) as pool:
        for lock in locks:
            direct.acquire(lock, "holder", ttl=600)
        waiters = [pool.submit(front.acquire, f"{name}/moves-{i}", "waiter", wait=600, timeout=300)
                   for name, front in fronts[:1] for i in range(4)]

        def all_wait():
            return all(direct.get("/locks/" + lock).json["waiters"] == 1 for lock in locks)
        wait_for("the waiters", 60, all_wait)
        equal(tls.process.end(), 0, "exit status")
        try:
            wait_for("the waiters at the other gateway", 60, all_wait)
        finally:
            ended = [(lock, w.result()) for lock, w in zip(locks, waiters) if w.done()]
            equal(ended, [], "waits that ended with their gateway")
        for lock in locks:
            direct.release(lock, "holder")
        equal([w.result().status for w in waiters], [200] * len(locks), "waits resumed at the other gateway")


def graceful_stop_fails_no_request(g, fronts, direct):
    """A graceful gateway stop is invisible to clients.  A killed gateway may fail requests."""
    ways = {"stopped": lambda: equal(g.process.end(), 0, "exit status"), "killed": lambda: g.process.kill()}
    for what, end in ways.items():
        storm = Storm(what, fronts, direct)
        try:
            for _ in range(2):
                n = len(storm.answers)
                wait_for("requests", 60, lambda n=n: len(storm.answers) > n + 10)
                end()
                n = len(storm.answers)
                wait_for("requests through the other gateway", 60, lambda n=n: len(storm.answers) > n + 10)
                g.start().wait_ready()
        finally:
            storm.stop.set()
        lost = storm.end()
        if what == "stopped":
            equal(lost, {}, "requests without a lock when a gateway stops")
        check(set(lost.values()) <= {None, 502, 503, 504}, f"{what}: {lost}")


def quota_of_one_user_does_not_affect_another(signer, ports):
    for port in ports:
        greedy, other = (Client(port, signer.token(name)) for name in ("greedy", "other"))
        equal(greedy.acquire("/".join("c" * 15), "me", ttl=600).status, 200, "an acquire that uses up the quota")
        for i in range(10):
            equal(greedy.acquire("/".join("d" * 15), "me").status, 503, "an acquire beyond the quota of directories")
            equal(other.acquire(f"quota-{port}-{i}", "me").status, 200, "another user's acquire")


def main(t):
    c = t.cluster(1, options=("--quota", "directories=13")).start()
    signer = Signer(t)
    cert, key = make_certificate(t.directory, "gateway", names="DNS:locks.example")
    plain = [Gateway(c, f"-plain{i}", options=signer.options) for i in range(2)]
    https = ("--tls-cert", cert, "--tls-key", key)
    tls = [Gateway(c, f"-tls{i}", options=(*signer.options, *https)) for i in range(2)]
    for g in plain:
        g.wait_ready()
    wait_for("the TLS gateways to be ready", 60, lambda: all(balancers.tls_ready(g, cert) for g in tls))
    names = ["nginx", "nginx-tls", "nginx-hasty", "haproxy", "haproxy-tls", "haproxy-hasty"]
    pages = [t.free_port("127.0.0.1") for _ in range(2)]
    texts = balancers.documented(cert, [g.port for g in tls], pages)
    ports = {name: t.free_port("127.0.0.1") for name in names}
    balancers.nginx(t, "".join(
        f"upstream {name} {{ " + "".join(f"server 127.0.0.1:{g.port}; " for g in gateways) + "}\n"
        f"server {{ listen 127.0.0.1:{ports[name]}; {more} location / {{ proxy_pass {scheme}://{name}; }} }}\n"
        for name, gateways, scheme, more in (
            ("nginx", plain, "http", ""), ("nginx-tls", tls, "https", ""),
            ("nginx-hasty", plain, "http", "proxy_read_timeout 1s;"))) + texts[0],
        [ports[n] for n in names[:3]] + pages[:1])
    balancers.haproxy(t, "".join(
        f"listen {name}\n    bind 127.0.0.1:{ports[name]}\n{more}" +
        "".join(f"    server {i} 127.0.0.1:{g.port}{server_options}\n" for i, g in enumerate(gateways))
        for name, gateways, server_options, more in (
            ("haproxy", plain, "", ""), ("haproxy-tls", tls, f" ssl ca-file {cert} sni str(locks.example)", ""),
            ("haproxy-hasty", plain, "", "    timeout server 1s\n"))) + texts[1],
        [ports[n] for n in names[3:]] + pages[1:])
    fronts = {name: Client(port, signer.token("somebody")) for name, port in ports.items()}
    direct = Client(plain[1].port, signer.token("somebody"))

    def one(name):
        front = fronts[name]
        if name.endswith("hasty"):
            proxy_timeout_leaks_no_lock(front, direct, name)
            return
        routes(front, name)
        events_are_not_buffered(front, name)
        waiter_is_granted_through_the_proxy(front, direct, name)
        head_and_get_share_connections(front)

    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        for name, done in [(name, pool.submit(one, name)) for name in names]:
            try:
                done.result()
            except Exception:
                print("behind", name)
                raise
    quota_of_one_user_does_not_affect_another(signer, pages)
    packaged_configurations_work(
        signer, [(f"page-{i}", Client(port, signer.token("somebody"))) for i, port in enumerate(pages)],
        tls[0], direct)
    graceful_stop_fails_no_request(plain[0], [(name, fronts[name]) for name in ("nginx", "haproxy")], direct)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""Key servers that are busy, empty, corrupt or slow, or that require credentials.  The gateway is ready only when it
can verify tokens, reports the reason otherwise, and limits its request rate."""
# seconds: 2
# sanitized: no
import gzip
import json
import os
import re
import signal
import socket
import threading

from cluster import check, equal, run_case, wait_for
from fields import logged
from gateway import LONG_TIMEOUT, Gateway, problem
from key_server import ISSUER, Key, KeyServer, key_set

POLICY = """{"version": 1, "roles": {"all": {"allow": [{"verbs": ["read"], "paths": ["/"]}]}},
             "bindings": [{"subject": "*", "roles": ["all"]}]}"""
SECRET = "s3cret"


def has_word(text, word):
    """Return whether the text contains the word, and not only as part of a longer name or number."""
    return re.search(rf"(?<![\w-]){re.escape(word)}(?!\.?\w)", text) is not None


class Keys:
    """A gateway and its key server."""

    def __init__(self, cluster, name, server, *options, user="", query="", jwks=True):
        self.server = server
        place = ["--jwks", f"http://{user}{server.address}/jwks{query}", "--issuer", ISSUER] if jwks else []
        self.g = Gateway(cluster, name, [*place, "--audience", "holdfast", "--policy",
                                         os.path.join(cluster.test.directory, "policy.json"), *LONG_TIMEOUT, *options])
        wait_for("the gateway to serve", 60, lambda: self.records("address", "version"))

    def log(self):
        """Return the log without its first line, in which the test records the command."""
        return self.g.process.text().partition("\n")[2]

    def records(self, *keys, **values):
        return logged(self.log(), *keys, **values)

    def failures(self):
        return self.records("from", "why", "next_try_s")

    def fetch(self):
        """Trigger a key reload as an operator would, and wait for the result."""
        n = len(self.server.requests)
        self.g.process.signal(signal.SIGHUP)
        wait_for("a request for the keys", 60, lambda: len(self.server.requests) > n)

    def unready(self, *words):
        """Wait until /readyz has a reason with these words."""
        def told():
            answer = self.g.get("/readyz")
            return answer.status == 503 and all(has_word(answer.json["detail"], w) for w in words) and answer
        answer = wait_for(f"unready: {words}", 60, told)
        problem(answer, 503, "no-keys", str(words))
        check(1 <= int(answer.headers["retry-after"]) <= 30, f"Retry-After: {answer.headers}")
        equal(self.g.metric("holdfast_gateway_ready"), 0, "the metric")

    def get(self, key):
        return self.g.get("/locks/a", headers=key.bearer())


def refused_without_keys(k, key, what):
    answer = k.get(key)
    problem(answer, 503, "no-keys", what)
    check(1 <= int(answer.headers["retry-after"]) <= 30, f"{what}: Retry-After: {answer.headers}")


def gateway_is_not_ready_without_keys(k, key):
    """Until it has usable keys, the gateway limits its requests and /readyz gives the reason."""
    k.unready("429")
    line, = k.failures()
    check(1200 <= int(line["next_try_s"]) <= 1260, line)
    for _ in range(5):
        refused_without_keys(k, key, "no keys yet")
    equal(len(k.server.requests), 1, "a server that wants to be left alone is")
    k.server.answer("<html>Sign in</html>")
    k.fetch()
    k.unready("JSON")
    # More than the log's eight buffers for quoted values.
    unusable = [{"kid": f"secret-{i}", "kty": "oct", "k": "AAAA"} for i in range(9)] + [{"kty": "later"}]
    k.server.answer(key_set(*unusable))
    k.fetch()
    k.unready("secret-0", "HMAC", "7")
    refused_without_keys(k, key, "none usable")
    k.fetch()
    k.fetch()
    for name in [f"secret-{i}" for i in range(9)] + ["10"]:  # The last key has no kid: its position names it.
        lines = [x for x in k.records("from", "key", "why") if has_word(x["key"], name)]
        equal([k.server.address in x["from"] for x in lines], [True], f"lines about {name}")


def failed_fetch_keeps_the_keys(k, key, other):
    k.server.answer(key_set(key, {**other.jwk(), "use": "enc"}))
    k.fetch()
    k.g.wait_ready()
    equal(len(k.records("why", level="info", key="b")), 1, "a key for encryption is nothing to warn of")
    problem(k.get(key), 404, "free", "a good token")
    equal(k.g.metric("holdfast_gateway_token_keys"), 1, "usable keys")
    # An invalid key set is ignored, and tokens with unknown keys do not raise the request rate.
    for status, body in ((500, "oops"), (200, "<html>We are back soon</html>"), (200, '{"keys": [{"kty'),
                         (302, key_set(other)), (503, "{}")):
        n = len(k.failures())
        k.server.answer(body, status, Location="/elsewhere")
        k.fetch()
        wait_for("the failure to be logged", 60, lambda: len(k.failures()) > n)
        n = len(k.server.requests)
        problem(k.get(key), 404, "free", f"the last keys, after {status}")
        refused_without_keys(k, other, f"an unknown key, after {status}")
        equal(len(k.server.requests), n, "requests for an unknown key")
        equal(k.g.get("/readyz").status, 200, "readyz")
    check(all(path.startswith("/jwks") for path, _ in k.server.requests), "a redirect was followed")
    n = len(k.records("from", level="info"))
    k.server.answer(gzip.compress(key_set(key).encode()), Content_Encoding="gzip")
    k.fetch()
    wait_for("the recovery to be logged", 60, lambda: len(k.records("from", level="info")) > n)
    # A set that was emptied may be a revocation.
    k.server.answer(key_set())
    k.fetch()
    k.unready("empty")
    refused_without_keys(k, key, "an emptied set")
    equal(k.g.metric("holdfast_gateway_token_keys"), 0, "usable keys")
    k.server.answer(key_set(key))
    k.fetch()
    k.g.wait_ready()


def slow_download_delays_only_new_keys(k, key, other):
    """During a slow key download, known tokens are accepted and a token with a new key waits."""
    rest = threading.Event()
    answers = []
    k.server.answer(key_set(key, other), hold=rest)
    waiter = threading.Thread(target=lambda: answers.append(k.get(other)))
    n = len(k.server.requests)
    waiter.start()
    wait_for("the new key to be looked for", 60, lambda: len(k.server.requests) > n)
    for _ in range(5):
        problem(k.get(key), 404, "free", "a known key meanwhile")
    equal(answers, [], "the new key")
    rest.set()
    waiter.join(60)
    problem(answers[0], 404, "free", "the new key")
    problem(k.get(Key("c")), 401, "unauthorized", "a key that the server does not have")


def key_server_token_is_sent_and_reloaded(t, c, key):
    """The key server requires a token, as Kubernetes does, and the token file is replaced."""
    token = os.path.join(t.directory, "key-server-token")
    server = KeyServer()
    server.answer(key_set(key))
    server.wanted = "Bearer second-t0ken"
    with open(token, "w") as f:
        f.write("first-t0ken\n")
    k = Keys(c, "token", server, "--jwks-token-file", token)
    k.unready("401", "credential")
    equal(server.requests[0][1]["Authorization"], "Bearer first-t0ken", "the token of the file")
    with open(token + ".new", "w") as f:
        f.write("second-t0ken\n")
    os.rename(token + ".new", token)
    k.fetch()
    k.g.wait_ready()
    problem(k.get(key), 404, "free", "a good token")
    check("t0ken" not in k.log(), "the log has the server's token")


def keys_are_discovered_from_the_issuer(t, c, key):
    """Without --jwks, the gateway discovers the key set's URL from the issuer."""
    token = os.path.join(t.directory, "issuer-token")
    with open(token, "w") as f:
        f.write("first")
    server = KeyServer()
    issuer = f"http://{server.address}/realms/a"
    configuration = "/realms/a/.well-known/openid-configuration"
    server.answer(key_set(key))
    server.places[configuration] = json.dumps({"issuer": issuer + "/", "jwks_uri": f"http://{server.address}/certs"})
    k = Keys(c, "discovery", server, "--issuer", issuer, "--jwks-token-file", token, jwks=False)
    k.unready(issuer + "/")
    file = os.path.join(t.directory, "keys.json")
    with open(file, "w") as f:
        f.write(key_set(key))
    for elsewhere in ("http://keys.example/certs", file):
        server.places[configuration] = json.dumps({"issuer": issuer, "jwks_uri": elsewhere})
        k.fetch()
        k.unready(elsewhere, "https")
    server.places[configuration] = json.dumps({"issuer": issuer, "jwks_uri": f"http://{server.address}/certs"})
    k.fetch()
    k.g.wait_ready()
    problem(k.g.get("/locks/a", headers=key.bearer(issuer=issuer)), 404, "free", "a good token")
    equal([(path, headers["Authorization"]) for path, headers in server.requests[-2:]],
          [(configuration, "Bearer first"), ("/certs", None)], "paths and credentials of the requests")


def only_remote_servers_use_the_proxy(c):
    """The environment's proxy is used for a remote key server, but not for a local one."""
    with socket.create_server(("127.0.0.1", 0)) as proxy, socket.create_server(("127.0.0.1", 0)) as near:
        address = f"127.0.0.1:{proxy.getsockname()[1]}"
        env = {**os.environ, "https_proxy": f"http://me:{SECRET}@{address}", "no_proxy": ""}
        seen = []

        def listen(s, name):
            with s.accept()[0] as client:
                seen.append((name, client.recv(4096)[:24]))
                if name == "proxy":
                    client.sendall(b"HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\n\r\n")
        for s, name, url in ((proxy, "proxy", "https://keys.example/jwks"),
                             (near, "near", f"https://localhost:{near.getsockname()[1]}/jwks")):
            thread = threading.Thread(target=listen, args=(s, name), daemon=True)
            thread.start()
            g = Gateway(c, "-" + name, ["--jwks", url, "--issuer", ISSUER, "--audience", "holdfast", "--policy",
                                        os.path.join(c.test.directory, "policy.json")], env=env)
            wait_for("the failure to be logged", 60, lambda: logged(g.process.text(), "next_try_s"))
            thread.join(60)
            check(SECRET not in g.process.text(), "the log has the proxy's password")
            equal(g.process.end(), 0, "exit status")
        equal(seen[0], ("proxy", b"CONNECT keys.example:443"), "what the proxy saw")
        equal((seen[1][0], seen[1][1][:1]), ("near", b"\x16"), "TLS with the near server")


def main(t):
    c = t.cluster(1).start()
    with open(os.path.join(t.directory, "policy.json"), "w") as f:
        f.write(POLICY)
    server, key, other = KeyServer(), Key("a"), Key("b")
    server.answer("slow down", 429, Retry_After=1200)
    k = Keys(c, "1", server, user=f"me:{SECRET}@", query=f"?key={SECRET}")
    gateway_is_not_ready_without_keys(k, key)
    failed_fetch_keeps_the_keys(k, key, other)
    slow_download_delays_only_new_keys(k, key, other)
    check(SECRET not in k.log() and SECRET not in str(k.g.get("/metrics").body), "the URL's secrets leaked")
    key_server_token_is_sent_and_reloaded(t, c, key)
    keys_are_discovered_from_the_issuer(t, c, key)
    only_remote_servers_use_the_proxy(c)


run_case(main)

#!/usr/bin/python3
"""The gateway with common HTTP clients: query encodings of curl, requests, URLSearchParams and Java, cursor round
trips, exact numbers in jq and JavaScript, and cross-origin requests."""
# seconds: 12
# sanitized: no
import json
import os
import re
import shutil
import subprocess
import urllib.parse

import requests

import other_debian
from case_audit import Issuer
from cluster import check, equal, run_case
from gateway import Gateway, problem

HERE = os.path.dirname(os.path.abspath(__file__))
JAVA = """import java.net.URI;
import java.net.URLEncoder;
import java.net.http.*;
import java.nio.charset.StandardCharsets;
class Ask {
    public static void main(String[] words) throws Exception {
        var query = "?prefix=" + URLEncoder.encode(words[1], StandardCharsets.UTF_8);
        var request = HttpRequest.newBuilder(URI.create(words[0] + query)).build();
        System.out.println(HttpClient.newHttpClient().send(request, HttpResponse.BodyHandlers.ofString()).body());
    }
}
"""
# A naive client that pages through one name at a time, and sends null as its first cursor.
PAGES = """const [url, prefix] = process.argv.slice(1), names = [];
let cursor = null;
do {
    const page = await (await fetch(`${url}?${new URLSearchParams({ prefix, cursor, limit: 1 })}`)).json();
    names.push(...page.locks.map((lock) => lock.lock_id));
    cursor = page.cursor;
} while (cursor !== null && names.length < 20);
console.log(JSON.stringify(names));
"""


def run(*words, text=None):
    done = subprocess.run(words, input=text, capture_output=True, text=True, timeout=60, check=False)
    equal(done.returncode, 0, f"{words[0]}: {done.stderr[-500:]}")
    return done.stdout


def all_query_encodings_match(t, g, url):
    """A prefix with all the reserved query characters finds the same locks in every client."""
    prefix = "my jobs/a+b&c=d%~*'()\u00e9#;"
    name = prefix + "/x"
    equal(g.acquire(name, "me", ttl=600).status, 200, "acquire")
    java = os.path.join(t.directory, "Ask.java")
    with open(java, "w", encoding="utf-8") as f:
        f.write(JAVA)
    ask = "fetch(`${process.argv[1]}?${new URLSearchParams({prefix: process.argv[2]})}`)" \
          ".then(r => r.text()).then(console.log)"
    for who, answer in {
            "curl": run("curl", "-sG", "--data-urlencode", "prefix=" + prefix, url),
            "requests": requests.get(url, params={"prefix": prefix, "files": True}, timeout=60).text,
            "URLSearchParams": run("node", "-e", ask, url, prefix),
            "URLEncoder": run("java", "-XX:TieredStopAtLevel=1", java, url, prefix)}.items():
        equal([x["lock_id"] for x in json.loads(answer)["locks"]], [name], who)
    check("files" in requests.get(url, params={"files": True}, timeout=60).json(), "files=True")
    equal(g.get("/locks/my+jobs").status, 404, "a '+' in a path is none but itself")
    problem(g.get("/locks?files=perhaps"), 400, "bad-request", "files=perhaps")
    g.release(name, "me")


def cursors_survive_escaping(g, url):
    """Page through all names one at a time, with literal, escaped and doubly escaped cursors."""
    names = sorted(["c/1", "c/100% sure", "c/b&c=d", "c/c+d", "c/d e", "c/null", "c/~", "c/\u00e9", "c/z."],
                   key=str.encode)
    for name in names:
        equal(g.acquire(name, "me", ttl=600).status, 200, name)
    for how, write in (("as it is", str), ("escaped", lambda c: urllib.parse.quote(c, safe="")),
                       ("escaped as in a form", urllib.parse.quote_plus)):
        found, cursor = [], ""
        while cursor is not None and len(found) <= len(names):
            page = g.get(f"/locks?prefix=c/&limit=1&cursor={write(cursor)}")
            equal(page.status, 200, f"{how}: {cursor}: {page}")
            found += [x["lock_id"] for x in page.json["locks"]]
            cursor = page.json["cursor"]
        equal(found, names, f"cursors sent {how}")
    equal(json.loads(run("node", "--input-type=module", "-e", PAGES, url, "c/")), names, "cursors by URLSearchParams")
    # The cursors that a 0.1.0 gateway returned for these names, with the escaping that they needed.
    for before, behind in zip(names, names[1:]):
        old = urllib.parse.quote(before, safe="/-._!$&'()*+,;=:@|").replace("~", "%7E")
        page = g.get(f"/locks?prefix=c/&limit=1&cursor={urllib.parse.quote(old, safe='')}")
        equal([x["lock_id"] for x in page.json["locks"]], [behind], f"the released cursor {old}")
    for name in names:
        g.release(name, "me")


def numbers_stay_exact(c, g):
    """5.0 is accepted as an integer, 650.1 is preserved, and values above 2^53 also appear as strings.  Request bodies
    may come from files."""
    body = b'{"lock_id":"n/s","owner_id":"me","ttl":6.0e2,"limit":5.0}'
    equal(g.post("acquire", body).status, 200, "a limit of 5.0")
    equal(g.get("/locks/n/s").json["limit"], 5, "the limit")
    d = problem(g.post("acquire", body.replace(b"5.0}", b"5.5}")), 400, "bad-request", "a limit of 5.5")
    equal(d["field"], "limit", "a limit of 5.5")
    # As doubles, 512.3 * 1000 is slightly below an integer and 1024.005 * 1000 is slightly above one.
    for ttl in ("650.1", "512.3", "1024.005", "633.3", "2592000"):
        g.acquire("n/t" + ttl, "me", ttl=float(ttl))
        shown = g.get("/locks/n/t" + ttl).body.decode()
        check(f'"ttl":{ttl},' in shown or f'"ttl":{ttl}.0,' in shown, f"a ttl of {ttl}: {shown}")
    with_mark = b'\xef\xbb\xbf{\r\n"lock_id": "n/file", "owner_id": "me", "ttl": 9\r\n}\r\n'
    equal(g.post("acquire", with_mark).status, 200, "a body as Windows saves it")
    d = problem(g.post("acquire", with_mark.decode("utf-8-sig").encode("utf-16")), 400, "bad-request", "UTF-16")
    check("UTF-16" in d["detail"], d["detail"])
    token = g.acquire("n/token", "me", ttl=600).json["token"]
    equal(g.post("renew", f'{{"lock_id":"n/token","owner_id":"me","ttl":9,"token":{token}.0}}'.encode()).status, 200,
          "a token as programs write it that know reals only")
    with c.wait_leader().connect(60) as client:  # A byte range, as fcntl() on a mount makes it.
        client.open_session(600000)
        start = 2**53 + 1
        client.command("acquire", [b"n/range"], f2=1, f7=b"me", f9=2, f10=5, f11=start, f12=2**64 - 1 - (2**63 - 2))
        shown = c.cli("show", "n/range", "--json").stdout
        hold = json.loads(shown)["holds"][0]
        wanted = [str(hold["session"]), str(start), str(2**63 - 2)]
        equal([hold["start"], hold["end"]], [start, 2**63 - 2], "the range as numbers")
        jq = run("jq", "-c", ".holds[0] | [.session_id, .first_byte, .last_byte]", text=shown)
        equal(json.loads(jq), wanted, "jq")
        node = run("node", "-e", "const {session_id, first_byte, last_byte} = JSON.parse(process.argv[1]).holds[0];"
                   "console.log(JSON.stringify([session_id, first_byte, last_byte]))", shown)
        equal(json.loads(node), wanted, "JavaScript")

    def large(value, where):
        """Find integers that a double cannot represent and that lack a companion string field."""
        if isinstance(value, dict):
            for key, v in value.items():
                yield from large(v, f"{where}.{key}")
        elif isinstance(value, list):
            for v in value:
                yield from large(v, where)
        elif isinstance(value, int) and not -2**53 < value < 2**53:
            yield where
    beside = {"session", "start", "end"}
    for words in (["status"], ["ls"], ["show", "n/s"], ["member", "list"], ["cluster", "level"], ["doctor"]):
        shown = json.loads(c.cli(*words, "--json", ok=False).stdout)
        equal([x for x in large(shown, words[0]) if x.rsplit(".", 1)[1] not in beside], [], "integers above 2^53")


POLICY = {"version": 1, "bindings": [{"subject": "*", "roles": ["page"]}],
          "roles": {"page": {"allow": [{"verbs": ["read", "acquire"], "paths": ["/jobs"]}]}}}
OPEN = ("health", "metrics", "the document")


def events_example():
    """Return the JavaScript function events() of holdfast-gateway(8), without its roff escapes."""
    with open(os.path.join(HERE, "..", "..", "packaging", "man", "holdfast-gateway.8"), encoding="utf-8") as f:
        example = re.search(r"^\.EX\n(async function\* events.*?)^\.EE$", f.read(), re.M | re.S).group(1)
    return example.replace(r"\(ha", "^").replace(r"\e", "\\")


def page(t, g, origin, token):
    """Return what the Fetch standard exposes to a page of this origin."""
    directory = os.path.join(t.directory, "web")
    if not os.path.exists(directory):
        shutil.copytree(os.path.join(HERE, "web"), directory)
        with open(os.path.join(directory, "page.mjs"), "r+", encoding="utf-8") as f:
            text = f.read()
            f.seek(0)
            f.write(events_example() + text)
    return json.loads(run("node", os.path.join(directory, "page.mjs"), origin, f"http://127.0.0.1:{g.port}", token))


def preflight(g, asked):
    """A preflight response has no body, and the connection stays usable."""
    connection = g.connection()
    a = g.call("OPTIONS", "/locks/acquire", headers=asked, connection=connection)
    equal((a.status, a.body, a.headers.get("content-length"), a.headers.get("content-type")), (204, b"", None, None),
          "a preflight")
    equal(g.get("/healthz", connection=connection).json, {"status": "ok"}, "what comes behind it")
    connection.close()


def cors_admits_only_allowed_origins(t, c):
    """Allowed origins can use preflights, errors and events with a token.  Other origins can read nothing."""
    issuer = Issuer(t)
    policy = os.path.join(t.directory, "policy.json")
    with open(policy, "w", encoding="utf-8") as f:
        json.dump(POLICY, f)
    tokens = ("--jwks", issuer.file, "--issuer", "https://issuer", "--audience", "holdfast", "--policy", policy)
    app, other = "https://app.example", "https://other.example"
    bearer = issuer.bearer("page")
    token = bearer["Authorization"].split()[1]
    g = Gateway(c, "pages", (*tokens, "--allow-origin", "HTTPS://App.example:443/", "--allow-origin",
                             "http://localhost:3000", "--rate-subject", "1/h:200", "--rate-owner", "1/h:6"))
    g.wait_ready()
    seen = page(t, g, app, token)
    equal({what: x.get("status") for what, x in seen.items() if what != "events"}, {
        "acquire": 200, "held": 409, "not allowed": 403, "malformed": 400, "too large": 413, "no token": 401,
        "bad token": 401, "show": 200, "HEAD": 200, "free": 404, "nothing there": 404, "health": 200, "metrics": 200,
        "the document": 200, "seen in events": 200}, f"a page that is served: {seen}")
    equal(seen["events"], ["state", "granted", "ended"], "events")
    for what, x in seen.items():
        check(what == "events" or "traceparent" in x["headers"], f"{what}: {x}")
    check("WWW-Authenticate" in seen["no token"]["headers"] and "RateLimit" in seen["show"]["headers"], f"{seen}")
    unseen = page(t, g, other, token)
    check(all("allows the origin null" in str(x) for x in unseen.values()), f"another page: {unseen}")
    rate_limit_headers_are_sent(g, issuer.bearer("counted"))
    # Preflight requests carry no token and are only for browsers.
    asked = {"Origin": app, "Access-Control-Request-Method": "POST", "Access-Control-Request-Headers": "authorization"}
    preflight(g, asked)
    problem(g.call("OPTIONS", "/locks/acquire", headers={**asked, "Origin": other}), 403, "forbidden", "another's")
    problem(g.call("OPTIONS", "/locks/acquire"), 405, "method", "OPTIONS without preflight headers")
    equal(g.get("/locks/jobs/x", headers=bearer).headers["vary"], "Origin", "for caches")
    equal(g.process.end(), 0, "exit status")
    g = Gateway(c, "any", (*tokens, "--allow-origin", "*"), env=other_debian.environment(t)).wait_ready()
    preflight(g, asked)
    seen = page(t, g, other, token)
    equal({what for what, x in seen.items() if "error" in x}, {"health", "metrics"}, "closed to '*'")
    equal(seen["events"], ["state", "granted", "ended"], "events")
    equal(g.process.end(), 0, "exit status")
    g = Gateway(c, "none", tokens).wait_ready()
    problem(g.call("OPTIONS", "/locks/acquire", headers=asked), 405, "method", "a preflight without the option")
    headers = g.get("/locks/jobs/x", headers={**bearer, "Origin": app}).headers
    equal([x for x in headers if x == "vary" or x.startswith("access-control")], [], "without the option")
    equal(g.process.end(), 0, "exit status")
    for options, keyword in ((("--no-auth", "--allow-origin", app), "--no-auth"),
                             ((*tokens, "--allow-origin", "null"), "null"),
                             ((*tokens, "--allow-origin", app + "/login"), app + "/login")):
        done = subprocess.run([t.program("holdfast-gateway"), "--listen", "127.0.0.1:1", "--cluster", c.addresses(),
                               *options], capture_output=True, text=True, timeout=60, check=False)
        check(done.returncode == 2 and keyword in done.stderr, f"{options[-1]}: {done}")


def rate_limit_headers_are_sent(g, bearer):
    """RateLimit and RateLimit-Policy describe each active limit."""
    def fields(answer):
        def hour(match):
            check(3000 < int(match.group(1)) <= 3600, f"until one more: {answer.headers}")
            return ";t=HOUR"
        now = answer.headers.get("ratelimit")
        return [answer.headers.get("ratelimit-policy"), now and re.sub(r";t=(\d+)", hour, now)]
    policy = '"subject";q=200;w=720000, "owner";q=6;w=21600'
    equal(fields(g.acquire("jobs/r", "me", headers=bearer)),
          [policy, '"subject";r=199;t=HOUR, "owner";r=5;t=HOUR'], "acquire")
    equal(fields(g.get("/locks/jobs/r", headers=bearer)), [policy, '"subject";r=198;t=HOUR'], "show")
    for _ in range(5):
        g.renew("jobs/r", "me", headers=bearer)
    a = g.acquire("jobs/r", "me", headers=bearer)
    equal((a.status, fields(a)), (429, [policy, '"subject";r=192;t=HOUR, "owner";r=0;t=HOUR']), "too many")
    check(a.headers["ratelimit"].endswith(";t=" + a.headers["retry-after"]), f"Retry-After: {a.headers}")
    headers = g.get("/locks/jobs/r", headers={"Authorization": "Bearer x.y.z"}).headers
    equal(headers["ratelimit-policy"], '"bad-tokens";q=200;w=10', "a bad token")
    check(re.fullmatch(r'"bad-tokens";r=1\d\d;t=1', headers["ratelimit"]), f"a bad token: {headers}")
    equal(fields(g.get("/healthz")), [None, None], "healthz")


def main(t):
    c = t.cluster(1).start()
    g = Gateway(c).wait_ready()
    url = f"http://127.0.0.1:{g.port}/locks"
    all_query_encodings_match(t, g, url)
    cursors_survive_escaping(g, url)
    numbers_stay_exact(c, g)
    equal(g.process.end(), 0, "exit status")
    cors_admits_only_allowed_origins(t, c)


if __name__ == "__main__":
    run_case(main)

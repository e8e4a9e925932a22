#!/usr/bin/python3
"""/openapi.json: a validator accepts it, and every answer of the API is as it says."""
# seconds: 20
# sanitized: no
import json
import os
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "lib"))
import case_http  # noqa: E402
import case_http_all  # noqa: E402
import case_http_count  # noqa: E402
import case_http_trees  # noqa: E402
import npm  # noqa: E402
from cluster import check, equal, run_case, wait_for  # noqa: E402
from gateway import Gateway  # noqa: E402


def of_others(g):
    """Protocols that others have made."""
    for what, name in (("pre-reboot", "a"), ("pre-reboot", "b"), ("steady-state", "a"), ("steady-state", "a"),
                       ("pre-reboot", "")):
        g.call("POST", "/fleetlock/v1/" + what, {"client_params": {"id": name, "group": "default"}},
               headers={"fleet-lock-protocol": "true"})
    for method, body in (("POST", {"ID": "a", "Who": "me"}), ("PUT", {"ID": "b"}), ("DELETE", {"ID": "b"}),
                         ("DELETE", None), ("DELETE", None), ("POST", {}), ("GET", None)):
        g.call(method, "/terraform/prod", body)


def for_generators(schemas):
    """Generators choose 32 bits for an integer without a format, and make a property with a default required."""
    for name, schema in schemas.items():
        for key, member in schema.get("properties", {}).items():
            check("default" not in member, f"{name}.{key} has a default")
            if "integer" in member.get("type", "") and key not in ("limit", "links", "size", "status"):
                equal(member.get("format"), "int64", f"format of {name}.{key}")


def main(t):
    directory = npm.install(t, "openapi")
    c = t.cluster(1).start()
    g = Gateway(c, options=("--no-auth", "--timeout", "60s", "--rate-subject", "1000000",
                            "--rate-owner", "1000000")).wait_ready()
    g.record = []
    served = g.get("/openapi.json")
    equal(served.status, 200, "openapi.json")
    for_generators(served.json["components"]["schemas"])
    case_http.calls(g)
    case_http.files(c, g)
    case_http.breaking(g)
    case_http.waiting(g)
    case_http.malformed(g)
    case_http.lists(g)
    case_http.web_pages(g)
    case_http_trees.all_of_it(g, g)
    case_http_all.all_or_none(g, g)
    case_http_all.already_held(g, g)
    case_http_all.repeated(g, g)
    case_http_all.invalid(g)
    case_http_count.grants_all_or_none(g, g)
    case_http_count.reads_show_the_limit_in_force(g)
    of_others(g)
    g.post("acquire", b"x" * 70000)
    g.acquire("o/d", "me", ttl=600)
    waiter = g.send_acquire("o/d", "you", wait=600)
    wait_for("the waiter", 60, lambda: g.get("/locks/o/d?details=true").json["queue"])
    waiter.close()
    with g.send_acquire("o/.holdfast", "you", wait=600):
        wait_for("the blocked lock", 60, lambda: g.get("/locks?blocked=true").json["blocked"])
        g.get("/locks/o/.holdfast?details=true")
    g.acquire("job", "me", job="on_demand")
    g.release("job", "me", outcome="failed", run_time=1)
    g.get("/history?limit=1000")
    for path in ("/healthz", "/readyz", "/metrics", "/locks", "/locks/o", "/locks/o/events", "/events", "/nowhere"):
        g.call("HEAD", path)
        g.call("OPTIONS", path)
        if not path.endswith("/events"):
            g.get(path)
    hasty = Gateway(c, "hasty", options=("--no-auth", "--timeout", "1s")).wait_ready(60)
    hasty.record = g.record
    c.nodes[1].process.stop()
    for body in (hasty.acquire("o/x", "me"), hasty.renew("o/x", "me"), hasty.release("o/x", "me"),
                 hasty.get("/locks/o/x"), hasty.get("/locks")):
        equal(body.status, 503, "without a majority")
    c.nodes[1].process.cont()
    document, answers = (os.path.join(t.directory, n) for n in ("openapi.json", "answers.json"))
    with open(document, "wb") as f:
        f.write(served.body)
    with open(answers, "w") as f:
        json.dump(g.record, f)
    done = subprocess.run(["node", os.path.join(directory, "validate.mjs"), document, answers],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)
    check(done.returncode == 0, f"{done.stdout[-3000:]}{done.stderr[-2000:]}")
    seen = json.loads(done.stdout.splitlines()[-1])
    for wanted in ("acquire 200 application/json", "acquire 409 application/json",
                   "acquire 409 application/problem+json", "acquire 503 application/problem+json",
                   "acquireAll 200 application/json", "acquireAll 409 application/json",
                   "acquireAll 409 application/problem+json",
                   "release 404 application/problem+json", "renew 409 application/problem+json",
                   "break 200 application/json", "break 404 application/problem+json",
                   "break 409 application/problem+json",
                   "preReboot 200 application/json", "preReboot 409 application/problem+json",
                   "preReboot 400 application/problem+json", "steadyState 200 application/json",
                   "lockState 200 application/json", "lockStateByPut 423 application/json",
                   "unlockState 409 application/json", "unlockState 200 application/json",
                   "show 200 application/json", "list 200 application/json", "history 200 application/json",
                   "acquire 413 application/problem+json", "acquire 403 application/problem+json"):
        check(wanted in seen, f"{wanted} was not seen: {seen}")
    # It must be able to say no: an answer that has no token is not what the document promises.
    with open(answers, "w") as f:
        json.dump([["POST", "/locks/acquire", 200, "application/json", '{"lock_acquired":true}']], f)
    done = subprocess.run(["node", os.path.join(directory, "validate.mjs"), document, answers],
                          stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)
    check(done.returncode == 1 and "token" in done.stdout, f"a bad answer passed: {done.stdout}")
    equal(g.process.end(), 0, "a clean end")


if __name__ == "__main__":
    run_case(main)

"""Request the locks of a pool over HTTP, and inspect their queues."""
from cluster import equal, wait_for
from gateway import request

SECONDS = 60  # Only detects a hang.
DAY = 86400


def body(names, owner, ttl=600, **more):
    return {"lock_ids": list(names), "owner_id": owner, "ttl": ttl, **more}


def take(g, names, owner, **more):
    return g.post("acquire-any", body(names, owner, **more))


def send(g, names, owner, **more):
    """Send the request and return the socket without reading the response."""
    s = g.socket()
    s.sendall(request("POST", "/locks/acquire-any", body(names, owner, **more)))
    return s


def holders(g, names):
    found = {name: g.get("/locks/" + name) for name in names}
    return {name: answer.json["owner_id"] for name, answer in found.items() if answer.status == 200}


def n_queued(g, name):
    answer = g.get(f"/locks/{name}?details=true")
    return len(answer.json.get("queue", [])) if answer.status == 200 else 0


def wait_queued(g, names, n):
    wait_for(f"{n} to wait for each of {names}", SECONDS, lambda: all(n_queued(g, name) == n for name in names))


def ticket(wait_id, number=1, wait_ttl=600):
    return {"wait_id": wait_id, "ticket": number, "wait_ttl": wait_ttl}


def queued(response):
    equal((response.status, response.json.get("queued")), (409, True), f"a queued waiter: {response}")
    return response.json["generation"]


def remaining_s(c, name):
    return c.cli_json("show", name)["holds"][0]["remaining_ms"] / 1000

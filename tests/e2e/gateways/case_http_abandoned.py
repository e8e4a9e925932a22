"""A gateway that resumes after a pause acquires nothing for clients that have disconnected."""
import json

from cluster import equal, run_case, wait_for
from gateway import PATIENT, Gateway, read_answer

LEASE = {"owner_id": "me", "ttl": 600}


def acquires(name):
    """Return a request for each route that acquires."""
    return [("/locks/acquire", {"lock_id": f"{name}/one", **LEASE}),
            ("/locks/acquire-any", {"lock_ids": [f"{name}/any"], **LEASE}),
            ("/locks/acquire-all", {"lock_ids": [f"{name}/all"], **LEASE}),
            (f"/terraform/{name}", {"ID": "me"}),
            ("/fleetlock/v1/pre-reboot", {"client_params": {"group": name, "id": "me"}})]


def send(g, path, body):
    connection = g.connection()
    connection.request("POST", path, json.dumps(body), {"fleet-lock-protocol": "true"})
    return connection


def main(t):
    g = Gateway(t.cluster(1).start(), options=PATIENT).wait_ready()
    token = g.acquire("released", "me").json["token"]
    g.process.freeze()
    # Each request is sent twice, because a retry renews the grant and so prevents its undo.
    for path, body in acquires("gone") * 2:
        send(g, path, body).close()
    send(g, "/locks/release", {"lock_id": "released", "owner_id": "me", "token": token}).close()
    connected = [send(g, path, body) for path, body in acquires("connected")]
    g.process.cont()
    equal([read_answer(c.sock).status for c in connected], [200] * 5, "the statuses for connected clients")
    wait_for("the release of a disconnected client", 60, lambda: g.get("/locks/released").status == 404)
    wait_for("the abandoned requests to end", 60, lambda: g.metric("holdfast_gateway_connections") <= 6)
    equal([x["lock_id"] for x in g.get("/locks").json["locks"] if "gone" in x["lock_id"]], [], "the abandoned locks")
    equal(g.process.end(), 0, "the exit status")


if __name__ == "__main__":
    run_case(main)

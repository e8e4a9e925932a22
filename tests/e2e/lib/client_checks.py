"""The service for the checks in tests/e2e/clients that are written in Node.js and Go."""
from client_scenarios import start_gateway, url_of
from faulty_proxy import FaultyProxy


def reject_later_notes(operation, n, forward, body):
    """Respond to notes as a gateway of 0.3.0 does, except to the first.  A renewal without a note gets a recognizable
    conflict, which the client reports as a loss."""
    if operation != "renew" or n == 1:
        return forward()
    if "note" in body:
        return 400, {"field": "note", "detail": "note is not a known field of this request"}
    return 409, {"detail": "renewal without a note"}


def start_service(t):
    """Start a node and a gateway.  Return the environment variables for the checks."""
    gateway = start_gateway(t.cluster(1).start(), "plain")
    proxy = FaultyProxy(gateway, lambda *request: reject_later_notes(*request, proxy.requests[-1][1]))
    return {"HOLDFAST_URL": url_of(gateway), "DOWNGRADED_URL": proxy.url}

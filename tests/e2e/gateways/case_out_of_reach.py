#!/usr/bin/python3
"""A gateway that cannot reach the cluster reports the cause in its log and in /readyz: a wrong port, missing
certificates or no quorum.  It also reports the recovery."""
# seconds: 7
from cluster import check, equal, run_case, wait_for
from fields import logged
from gateway import Gateway


def outages(gateway, address):
    """Return the reasons that the gateway has logged for getting no response from this address."""
    return [x["why"] for x in logged(gateway.process.text(), "why", level="warn") if address in x["why"]]


def check_logged_once(gateway, address, keyword):
    """Check that the gateway logs the outage once, with this keyword."""
    reasons = wait_for(f"{gateway.name} to log the outage", 60, lambda: outages(gateway, address))
    equal(len(reasons), 1, "lines of one reason")
    check(keyword in reasons[0], f"{gateway.name}: '{keyword}' in {reasons[0]}")


def check_not_ready(gateway, *words):
    def has_reason():
        answer = gateway.get("/readyz")
        equal(answer.status, 503, "/readyz")
        return all(word in answer.json["detail"] for word in words)
    wait_for(f"/readyz of {gateway.name} to name {words}", 60, has_reason)


def main(t):
    secret, c = t.cluster(0, tls=True), t.cluster(3).start()
    secret.add_node(9)
    secret.start()
    c.nodes[2].kill()
    c.nodes[3].kill()
    certificate = secret.tls("gateway/g")
    nowhere = f"127.0.0.1:{t.free_port('127.0.0.1')}"
    cases = [
        (secret.nodes[9].client_address, None, "--tls"),
        (secret.nodes[9].raft_address, certificate, "port"),
        (c.nodes[1].raft_address, None, "port"),
        (c.nodes[1].client_address, certificate, "TLS"),
        (nowhere, None, "refused"),
        (c.nodes[1].client_address, None, "leader"),
    ]
    gateways = [Gateway(c, f"-{i}", ["--no-auth", *(["--tls", tls] if tls else [])], nodes=address)
                for i, (address, tls, _) in enumerate(cases)]
    for gateway, (address, _, keyword) in zip(gateways, cases):
        check_logged_once(gateway, address, keyword)
        check_not_ready(gateway, address, keyword)
    c.nodes[2].start()
    c.nodes[3].start()
    wait_for("the recovery to be logged", 60, lambda: logged(gateways[-1].process.text(), "after_s", level="warn"))
    gateways[-1].wait_ready()


if __name__ == "__main__":
    run_case(main)

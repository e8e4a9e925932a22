"""Manages the cluster's users and tries their logins, on hosts from lib/machines.py."""
import json
import uuid

from cluster import wait_for

GATEWAY_CA = "/etc/holdfast/tls-gateway/ca.crt"


def new_login(typist, host, arguments):
    """Run `holdfast user add` or `rotate`, and return NAME:PASSWORD."""
    return "{user}:{password}".format(**json.loads(typist.type(host, f"holdfast user {arguments} --json 2>/dev/null")))


def users_of(typist, host):
    """Return each user's number of passwords and sorted paths."""
    users = json.loads(typist.type(host, "holdfast user list --json"))
    return {u["user"]: (u["passwords"], sorted(path.lstrip("/") for path in u["paths"])) for u in users}


def acquire(typist, gateway, login, directory):
    """Return the HTTP status of acquiring a new lock in a directory, or 0 if the gateway does not respond."""
    body = json.dumps({"lock_id": f"{directory}/{uuid.uuid4().hex}", "owner_id": "test", "ttl": 1})
    return int(typist.type(gateway, f"curl -s -o /dev/null -w '%{{http_code}}' --cacert {GATEWAY_CA} -u '{login}' "
                                    f"https://{gateway}:8443/locks/acquire -H 'Content-Type: application/json' "
                                    f"-d '{body}' || true"))


def expect_status(typist, gateway, login, directory, status):
    """Wait for a status, because a gateway reconnects and reads the users in the background."""
    wait_for(f"status {status} for {login} in {directory}", 60,
             lambda: acquire(typist, gateway, login, directory) == status, 0.1)

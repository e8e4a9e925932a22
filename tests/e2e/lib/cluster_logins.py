"""Logins of the cluster's users, and gateways that accept them."""
import contextlib
import json
import os

from cluster import equal, wait_for
from gateway import LONG_TIMEOUT, Gateway
from gateway_logins import basic

UNKNOWN = "hfu_" + "0123456789abcdef" * 2  # Has the form of a cluster user's password.
MACHINE = {"client_params": {"group": "web", "id": "me"}}
LEASE = {"owner_id": "me", "ttl": 60}
ROUTES = [("POST", "/locks/acquire", {"lock_id": "web/a", **LEASE}),
          ("POST", "/locks/acquire-any", {"lock_ids": ["web/a"], **LEASE}),
          ("POST", "/locks/acquire-all", {"lock_ids": ["web/a"], **LEASE}),
          ("POST", "/locks/renew", {"lock_id": "web/a", **LEASE}),
          ("POST", "/locks/release", {"lock_id": "web/a", "owner_id": "me"}),
          ("POST", "/locks/break", {"lock_id": "web/a"}),
          ("POST", "/fleetlock/v1/pre-reboot", MACHINE), ("POST", "/fleetlock/v1/steady-state", MACHINE),
          ("LOCK", "/terraform/web", {"ID": "me"}), ("UNLOCK", "/terraform/web", {"ID": "me"}),
          ("GET", "/locks/web/a", None), ("GET", "/locks/web/a/events", None)]
ROUTES_WITHOUT_PATH = [("POST", "/locks/wait", {"wait_id": "me"}), ("GET", "/locks", None), ("GET", "/history", None),
                       ("GET", "/events", None)]


def call(g, route, login):
    return g.call(*route, {**login, "fleet-lock-protocol": "true"})


def path_options(paths):
    return [word for path in paths for word in ("--path", path)]


def add_user(c, name, *paths):
    """Return the headers of a new user's login."""
    return basic(*c.cli("user", "add", name, *path_options(paths)).stdout.strip().split(":"))


def write_private(t, name, content):
    path = os.path.join(t.directory, name)
    with open(path, "w") as f:
        f.write(content if isinstance(content, str) else json.dumps(content))
    os.chmod(path, 0o600)
    return path


def start_gateway(c, name, *options, identity=None, timeout=LONG_TIMEOUT, **more):
    return Gateway(c, name, ("--tls", c.tls(identity or f"gateway/{name}"), *timeout, *options), **more)


def wait_listening(g):
    def responds():
        with contextlib.suppress(ConnectionError):
            return g.get("/healthz").status == 200
    wait_for(f"{g.name} to listen", 60, responds)
    return g


def wait_rejected(g, login):
    """Wait until the gateway has learned that a login has ended."""
    wait_for("the end of a login", 60, lambda: g.get("/locks/none", headers=login).status == 401)
    equal(g.get("/locks/none", headers=login).status, 401, "the ended login")

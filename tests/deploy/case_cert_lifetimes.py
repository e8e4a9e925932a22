#!/usr/bin/python3
"""Three nodes, two mounts and a gateway run through five one-minute certificate lifetimes and lose no lock.

Each host runs a real systemd.  The host that created the cluster is off until its certificates have expired, and then
rejoins with a join token.  tests/deploy/packages passes a root file system with the packages as an argument."""
# seconds: 340
# sanitized: no
import contextlib
import json
import time

from booted import Booted
from cluster import check, equal, run_case, wait_for
from invitations import attach, connect, invite

LIFETIME_S = 60
NAMES = ["second", "third", "first", "web1", "web2"]  # The first in the list has the bridge, and stays on.
TOOLS = "{ type curl ip || apt-get install -qy --no-install-recommends curl iproute2; } >/dev/null 2>&1"
POST = """curl -sf -u $(cat /root/login) localhost:8080/locks/{} \
    -d '{{"lock_id": "api/http", "owner_id": "test", "ttl": 30}}'"""


def certificates(m):
    listed = json.loads(m.run("holdfast cert list --json").stdout)["certificates"]
    return {c["name"]: c for c in listed if c["name"] != "CA"}


def holder(m, lock):
    return json.loads(m.run(f"holdfast show {lock} --json").stdout)["holds"][0]["token"]


def start_load(m, name, command):
    m.write(f"/root/{name}", f"while sleep 0.2; do {command} && echo >>/root/{name}.done; done\n")
    m.run(f"systemd-run --unit {name} sh /root/{name}")


def main(t):
    with contextlib.ExitStack() as stack:
        system = t.arguments[0] if t.arguments else "/"
        hosts = [stack.enter_context(Booted(t, before=TOOLS, system=system, name=name)) for name in NAMES]
        b, c, a, web1, web2 = hosts
        address = dict(zip(hosts, connect(hosts)))
        a.run(f"holdfast cluster create --name {address[a]} --cert-lifetime {LIFETIME_S}s")
        web1.run(f"holdfast cluster join {invite(a, 'mount')}")  # Its configuration names only the first node.
        for m in (b, c):
            m.run(f"holdfast cluster join {invite(a, 'node')} --name {address[m]}")
        web2.run(f"holdfast cluster join {invite(c, 'mount')}")
        web2.run(f"holdfast cluster join {invite(b, 'gateway')}")
        web2.write("/root/login", b.run("holdfast user add test --path api").stdout)

        for m in (web1, web2):
            m.run(f"systemd-run --unit holder flock /locks/{m.name} sleep infinity")
            wait_for("the lock", 90, lambda m=m: b.run(f"holdfast show {m.name}", status=None).returncode == 0)
            start_load(m, "load", "flock /locks/contended true")
        wait_for("the gateway", 90, lambda: web2.run(POST.format("acquire"), None).stdout)
        start_load(web2, "requests", POST.format("renew"))
        tokens = {lock: holder(b, lock) for lock in ("web1", "web2", "api/http")}
        end = time.monotonic() + 5 * LIFETIME_S
        loads = [(web1, "load"), (web2, "load"), (web2, "requests")]
        expiries = {}

        def run_until(deadline):
            while time.monotonic() < deadline:
                for m, name in loads:
                    m.run(f"rm -f {name}.done")
                time.sleep(10)
                for m, name in loads:
                    wait_for(f"{name} on {m.name}", 60, lambda m=m, name=name: m.read(f"{name}.done"))
                equal({lock: holder(b, lock) for lock in tokens}, tokens, "fencing tokens of the held locks")
                for name, certificate in certificates(b).items():
                    expiries.setdefault(name, set()).add(certificate["expires"])

        run_until(time.monotonic() + LIFETIME_S)
        a.cut_power()
        run_until(time.monotonic() + 1.5 * LIFETIME_S)
        equal({name for name, crt in certificates(b).items() if crt["expired"]},
              {"node/1", "mount/first", "client/root@first"}, "expired certificates")
        b.run("ip link delete to-first", status=None)  # The kernel removes it with the namespace, but with a delay.
        a.turn_on()
        attach(b, a, address[a])
        a.run(f"holdfast cluster join {invite(b, 'node')}")
        run_until(end)

        equal([name for name, crt in certificates(b).items() if crt["expired"]], [], "expired certificates")
        for name in ("node/2", "node/3", "mount/web1", "mount/web2", "gateway/web2"):
            check(len(expiries[name]) >= 5, f"{name} was renewed too rarely: {expiries[name]}")
        # New connections prove that the daemons have loaded the renewed files.
        for m in (b, c):
            m.run("systemctl restart holdfastd")
            run_until(time.monotonic() + 1)
        for m in hosts:
            m.run("flock --nonblock /locks/web1 true", status=1)
        equal([m["id"] for m in json.loads(a.run("holdfast member list --json").stdout)["members"]], [1, 2, 3], "ids")


if __name__ == "__main__":
    run_case(main)

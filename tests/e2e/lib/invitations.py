"""Connect simulated machines, and invite them to a cluster."""
import json
import subprocess


def attach(hub, m, address):
    """Connect a machine to the bridge in `hub`."""
    subprocess.run(["ip", "link", "add", "to-" + m.name, "netns", hub.pid, "type", "veth", "peer", "name", "eth0",
                    "netns", m.pid], check=True)
    hub.run(f"ip link set to-{m.name} master hub up")
    m.run(f"ip address add {address}/24 dev eth0 && ip link set eth0 up")


def connect(machines):
    """Connect the machines to a bridge in the first one, and return their addresses."""
    hub, addresses = machines[0], [f"10.99.0.{i + 1}" for i in range(len(machines))]
    hub.run(f"ip link add hub up type bridge && ip address add {addresses[0]}/24 dev hub")
    for m, address in zip(machines[1:], addresses[1:]):
        attach(hub, m, address)
    return addresses


def invite(m, kind):
    return json.loads(m.run(f"holdfast cluster invite {kind} --json").stdout)["invitations"][0]["word"]

"""The documented operations on a fleet, and what must be true after each of them."""
import json
import time

from booted_fleet import run_playbook
from cluster import Failed, check, equal, wait_for

# Exits with 0 if the host can lock, and with 42 if it also gets the lock that the fleet's cluster has granted.
TRY_TO_LOCK = "mountpoint -q /locks && timeout 20 flock /locks/free true && { ! flock -n /locks/held true || exit 42; }"
OPERATIONS = ("join", "repeat_join", "clone", "rename", "leave", "replace_node", "purge", "rotate_ca", "playbook",
              "playbook_with_limit", "reboot_one", "reboot_all")


def ask(host, command):
    return json.loads(host.run(f"holdfast {command} --json").stdout)


def findings(host):
    report = json.loads(host.run("holdfast doctor --json", status=None).stdout)
    return [f for f in report["findings"] if f["finding"] != "disk"]  # The disk is the test host's.


def can_lock(host):
    status = host.run(TRY_TO_LOCK, status=None).returncode
    check(status != 42, f"{host.name} belongs to a second cluster")
    return status == 0


def host_name(host):
    return host.read("/etc/hostname").strip()


class Fleet:
    """Three nodes, two hosts that come and go, and one that only tries the join tokens."""

    def __init__(self, t, hosts, rng, ansibles=()):
        self.t, self.rng, self.ansibles = t, rng, ansibles
        self.nodes, self.mounts, self.blank, self.probe = hosts[:3], [], hosts[3:5], hosts[5]
        self.identities = {host: host_name(host) for host in self.nodes}
        self.tokens = {}
        self.nodes[0].run("holdfast cluster create")
        for host in self.nodes[1:]:
            host.run("holdfast cluster join " + self.invite(self.nodes[0], "node"))
        self.nodes[0].run("holdfast acquire /locks/held --ttl 1h")
        self.holder = self.nodes[0]

    @staticmethod
    def invite(node, kind):
        return ask(node, f"cluster invite {kind} --for 30d --uses 1000")["invitations"][0]["word"]

    def token(self):
        """Return the token that some node created when it joined, or after the last CA rotation."""
        for node in self.nodes:
            if node not in self.tokens:
                self.tokens[node] = self.invite(node, "mount")
        return self.tokens[self.rng.choice(self.nodes)]

    def take_blank(self):
        if not self.blank:
            self.leave()
        host = self.blank.pop(self.rng.randrange(len(self.blank)))
        self.identities[host] = host_name(host)
        return host

    def any_mount(self):
        if not self.mounts:
            self.join()
        return self.rng.choice(self.mounts)

    def join(self):
        host = self.take_blank()
        host.run("holdfast cluster join " + self.token())
        self.mounts.append(host)

    def repeat_join(self):
        check(not ask(self.any_mount(), "cluster join " + self.token())["changed"], "a repeated join reports a change")

    def clone(self):
        host = self.take_blank()
        host.reinstall(self.any_mount())
        wait_for("the clone's mount", 90, lambda: can_lock(host), 0.3)
        check("clone" in [f["finding"] for f in findings(host)], "doctor does not report the clone")
        self.mounts.append(host)
        if self.ansibles and self.rng.random() < 0.3:
            self.play("--limit", host.name)
        else:
            host.run("holdfast cluster join " + self.token())

    def rename(self):
        host = self.any_mount()
        host.write("/etc/hostname", f"{host.name}-{self.rng.randrange(10**6)}\n")
        self.reboot([host])

    def leave(self):
        host = self.any_mount()
        host.run("holdfast run /locks/finished-$RANDOM$RANDOM --at-least 1m -- true")
        self.mounts.remove(host)
        self.take_out(host)

    def take_out(self, host):
        name = "mount/" + self.identities.pop(host)
        check(name in ask(host, "cluster leave")["left"], f"{name} has not left")
        rows = ask(self.nodes[0], "cert list")["certificates"]
        equal({row["state"] for row in rows if row["name"] == name}, {"revoked"}, f"the keys of {name}")
        leftovers = "find /etc/holdfast -name '*.key'; find /etc/systemd/system -name 'holdfast*'; pgrep -a ^holdfast"
        equal(host.run(leftovers, status=None).stdout, "", f"what remains on {host.name}")
        self.blank.append(host)

    def move_lease_from(self, host):
        """A host cannot leave while it holds a lock."""
        if host is self.holder:
            self.holder = next(node for node in self.nodes if node is not host)
            self.holder.run("holdfast break held --now --token $(sed -n s/^token=//p /locks/held) && "
                            "holdfast acquire /locks/held --ttl 1h --wait 60s")

    def replace_node(self):
        """Replace the oldest node, so that hosts soon have only former nodes in their configuration."""
        new, old = self.take_blank(), self.nodes.pop(0)
        self.tokens.pop(old, None)
        self.move_lease_from(old)
        self.nodes[0].run("holdfast member remove " + old.run("sed -n 's/^id //p' /etc/holdfast/node.conf").stdout)
        new.run(f"holdfast cluster join {self.invite(self.nodes[0], 'node')} --name {new.name}")
        self.nodes.append(new)
        old.run("holdfast cluster create", status=1)
        self.take_out(old)
        self.renew_all()

    def purge(self):
        host = self.any_mount()
        host.purge()
        check(findings(host), "doctor finds nothing on a purged host")
        self.nodes[0].run("holdfast cert revoke mount/" + self.identities[host])
        self.tokens.clear()  # They refuse a name that was revoked after it had used them.
        host.run("holdfast cluster join " + self.token())
        self.identities[host] = host_name(host)

    def renew_all(self):
        """Do what holdfast-renew.service does within five minutes."""
        for host in self.nodes + self.mounts:
            host.run("holdfast cert renew")

    def rotate_ca(self):
        node = self.rng.choice(self.nodes)
        for step in (1, 2, 3):
            equal(ask(node, "cert rotate")["step"], step, "the step of the rotation")
            self.renew_all()
        self.tokens.clear()

    def play(self, *options):
        return run_playbook(self.t, self.rng.choice(self.ansibles), {"nodes": self.nodes, "mounts": self.mounts},
                            *options)

    def playbook(self):
        if self.blank:
            self.mounts.append(self.take_blank())
        self.play()

    def playbook_with_limit(self):
        """Add a host, or reinstall one that still has its first name."""
        host = self.rng.choice([h for h in self.nodes + self.mounts if self.identities[h] == host_name(h) == h.name]
                               + [None])
        if host is None:
            host = self.take_blank()
            self.mounts.append(host)
        else:
            self.move_lease_from(host)
            host.reinstall()
            self.tokens.clear()
        self.play("--limit", host.name)
        self.renew_all()

    def reboot(self, hosts):
        for host in hosts:
            self.rng.choice((host.shut_down, host.cut_power))()
        for host in self.rng.sample(hosts, len(hosts)):
            host.turn_on()

    def reboot_one(self):
        self.reboot([self.rng.choice(self.nodes + self.mounts + self.blank)])

    def reboot_all(self):
        self.reboot(self.mounts + self.blank + self.nodes)

    def verify(self):
        for host, identity in self.identities.items():
            try:
                wait_for(f"doctor to find nothing on {host.name}", 90, lambda host=host: not findings(host), 0.5)
            except Failed as error:
                raise Failed(f"{error}: {json.dumps(findings(host), indent=1)}\n{host.last_words()[-3000:]}") from None
            check(can_lock(host), f"doctor finds nothing on {host.name}, which cannot lock")
            host.run(f"flock /locks/free grep -x host={identity} /locks/.holdfast/locks/free")
        for host in self.blank:
            check(findings(host) and not can_lock(host), f"{host.name} has not joined, but seems to work")
        self.probe.run("holdfast cluster join " + self.token())
        check(can_lock(self.probe), "a host that has just joined cannot lock")
        self.probe.run("holdfast cluster leave")

    def apply(self, operations):
        self.token()
        for operation in operations:
            print(time.strftime("%T"), operation, flush=True)
            getattr(self, operation)()
            self.verify()

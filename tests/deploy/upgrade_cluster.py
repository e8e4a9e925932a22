#!/usr/bin/python3
"""A loaded cluster keeps its locks, waiters, history and logins while its packages are upgraded and rolled back.

    upgrade_cluster.py BUILDDIR DIR

The steps are those of docs/operations/upgrade.md, on four hosts with a real systemd and a mount each.  The hosts a, b
and c are nodes.  The gateways on b and web serve HTTPS with local passwords, and that on c needs no login.

tests/deploy/packages provides DIR, a Debian system with python3, iproute2 and the old packages installed.  Both sets of
packages are in its directory /home/new/holdfast.  DIR is not modified.  The mounts have lost=, so a wrong signal ends a
job and fails the test.  The old packages must be of version 1.0.0 or later.
"""
import contextlib
import json
import re
import subprocess
import time

from booted import Booted
from cluster import Failed, check, equal, run_case, wait_for
from invitations import connect, invite
from upgrade_services import APT
from upgrade_workload import (CLIENTS, LIBRARY_LOCKERS, LIMIT_S, MOUNT_LOCKERS, UNTIL_STOP, Job, Logins, Workload,
                              client_settings, copy_clients, query, succeeds)

PASSWORDS, POLICY = "/etc/holdfast/passwords", "/etc/holdfast/gateway-policy.json"
# The times are long enough for a busy machine, and much shorter than the test, so every lock depends on its renewals.
MOUNT_OPTIONS = "lost=TERM,grace=5s,ttl=60s,session_ttl=60s,timeout=60s"
UNTIL_SIGNAL = "trap 'echo signaled; exit' TERM; echo held; while :; do sleep 1; done\n"
UNTIL_RELEASE = """exec 9<>/locks/.wait=forever/{}
echo held
until [ -e release ]; do sleep 1; done
echo release >&9
until [ -e close ]; do sleep 1; done"""


def prepare_mount(host: Booted) -> None:
    """Set the options of the host's mount, and install the scripts of its jobs."""
    host.run(f"systemctl stop holdfast-mount@locks && echo {MOUNT_OPTIONS} >>/etc/holdfast/mounts/locks.conf && "
             "systemctl start holdfast-mount@locks")
    host.write("/root/until-signal", UNTIL_SIGNAL)
    copy_clients(host)


def add_local_users(first: Booted, second: Booted) -> list[str]:
    """Add users to one gateway, and copy its files to the other, as the manual describes.  Return all logins."""
    first.run("holdfast gateway add-user shop")
    logins = [line for line in first.read(PASSWORDS).splitlines() if line.startswith(("app:", "shop:"))]
    equal(len(logins), 2, "the number of plaintext passwords")
    password = "stored-only-as-a-hash"
    digest = subprocess.check_output(["openssl", "passwd", "-6", password], text=True).strip()
    first.run(f"echo 'hashed:{digest}' >>{PASSWORDS} && holdfast gateway add-user hashed --role user")
    for path in (PASSWORDS, POLICY):
        second.write("/root/copy", first.read(path))
        second.run(f"cat copy >{path}")
    second.run("systemctl restart holdfast-gateway")
    return [*logins, f"hashed:{password}"]


def add_login_to_files(host: Booted, login: str) -> None:
    """Add a login with the path /builds to the gateway's password file and policy, without reloading them."""
    policy = json.loads(host.read(POLICY))
    policy["roles"]["builds"] = {"allow": [{"verbs": ["read", "acquire"], "paths": ["/builds"]}]}
    policy["bindings"].append({"subject": login.partition(":")[0], "roles": ["builds"]})
    host.write("/root/copy", json.dumps(policy))
    host.run(f"cat copy >{POLICY} && echo '{login}' >>{PASSWORDS}")


def login_status(host: Booted, url: str, login: str) -> int:
    return int(host.run(client_settings([url]) + f"{CLIENTS} login {url} '{login}'").stdout)


def start_holder(host: Booted, prefix: str, script: str) -> Job:
    """Start a script in which {} stands for the name of the job and of its lock."""
    name = f"{prefix}-{host.name}"
    job = Job(host, name, script.format(name))
    wait_for(f"{job.name} to hold its lock", LIMIT_S, job.output, pause=0.2)
    return job


def check_only_a_loss_signals(admin, job):
    """The upgraded daemon must still know the jobs that started under the old one."""
    equal(job.output(), "held\n", f"the output of {job.name}")
    admin.run(f"holdfast break {job.name} --token {query(admin, f'show {job.name}')['holds'][0]['token']}")
    wait_for(f"the signal for {job.name}", LIMIT_S, lambda: "signaled" in job.read("out"), pause=0.2)
    job.host.run(f"true 9<>/locks/.wait=60s/{job.name}")


def check_old_descriptor_can_be_released(rival: Booted, job: Job) -> None:
    """The upgraded daemon must accept `release` on a wait descriptor that the old one has opened."""
    rival.run(f"flock --nonblock /locks/{job.name} true", status=1)
    job.host.run("touch release")
    rival.run(f"flock --wait 60 /locks/{job.name} true")
    job.host.run("touch close")
    wait_for(f"{job.name} to finish", LIMIT_S, job.has_finished, pause=0.2)


def install(host, age):
    """Install the old or the new packages, and wait until every daemon runs the installed program."""
    host.run(f"{APT} --allow-downgrades install /home/new/holdfast/{age}/*.deb", seconds=600)
    outdated = "ls -l /proc/[0-9]*/exe | grep 'sbin/.*holdfast.*(deleted)'"
    wait_for(f"the {age} daemons on {host.name}", LIMIT_S, lambda: not succeeds(host, outdated), pause=0.5)


def wait_until_healthy(admin):
    admin.run(f"timeout {LIMIT_S} sh -c 'until holdfast status --check; do sleep 1; done'", seconds=2 * LIMIT_S)


class Site:
    """The four hosts, set up with the old packages and under load."""

    def __init__(self, hosts):
        self.hosts = a, b, c, web = hosts
        self.admin, self.web, self.nodes = a, web, {1: a, 2: b, 3: c}
        self.address = address = dict(zip(hosts, connect(hosts)))
        a.run(f"holdfast cluster create --name {address[a]}")
        for host in (b, c):
            host.run(f"holdfast cluster join {invite(a, 'node')} --name {address[host]}")
        web.run(f"holdfast cluster join {invite(a, 'mount')}")
        c.run(f"holdfast cluster join {invite(a, 'gateway')}")
        for host in (b, web):
            host.run(f"holdfast cluster join {invite(a, f'gateway --name {address[host]}')}")
        self.urls = [f"https://{address[host]}:8443" for host in (b, web)]
        self.local_logins = app, shop, _ = add_local_users(b, web)
        for host in self.nodes.values():  # Without the default delay of 10 minutes, only --hold keeps the level.
            host.run("echo level-wait 1s >>/etc/holdfast/node.conf")
        for host in hosts:
            prepare_mount(host)
            host.write("/root/ca.crt", b.read("/etc/holdfast/tls-gateway/ca.crt"))
        self.workload = Workload(hosts, {b: client_settings(self.urls, app),
                                         c: client_settings(["http://127.0.0.1:8080"]),
                                         web: client_settings(self.urls[::-1], shop)})
        self.workload.logins.append(Logins(a, "local-logins", self.urls, self.local_logins))
        self.old_level = self.level()

    def level(self):
        return query(self.admin, "cluster level")["level"]

    def verify(self, step):
        self.workload.verify(f"{step} (level {self.level()})")
        for url in self.urls:
            equal(login_status(self.nodes[3], url, "shop:not-the-right-password"), 401, f"a wrong password at {url}")

    def install_on_node(self, node_id, age):
        self.admin.run(f"holdfast member check {node_id}")
        self.nodes[node_id].run("systemctl stop holdfastd")
        install(self.nodes[node_id], age)
        self.nodes[node_id].run("systemctl start holdfastd")
        wait_until_healthy(self.admin)


def upgrade_with_the_level_held(site):
    wait_until_healthy(site.admin)
    site.admin.run("holdfast backup save before-upgrade.tar.gz && holdfast cluster level --hold")
    leader = query(site.admin, "member list")["leader"]
    for node_id in sorted(site.nodes, key=lambda each: each == leader):
        site.install_on_node(node_id, "new")
        site.verify(f"upgraded node {node_id}")
    install(site.web, "new")
    site.verify("upgraded the gateway and the mount on web")


def check_reload_reaches_each_service(site):
    """The host has only the dependencies of the packages, which do not include the /bin/kill of procps."""
    host, login = site.nodes[2], "late:added-after-the-upgrade"
    for unit, message in (("holdfastd", "certificate loaded"), ("holdfast-mount@locks", "certificates reloaded")):
        before = host.journal(unit).count(message)
        host.run(f"systemctl reload {unit}")
        wait_for(f"{unit} to reload", LIMIT_S, lambda: host.journal(unit).count(message) > before, pause=0.5)
    add_login_to_files(host, login)
    host.run("systemctl reload holdfast-gateway")
    wait_for("the gateway to reload", LIMIT_S, lambda: login_status(host, site.urls[0], login) == 200, pause=1)
    site.verify("reloaded node 2, its mount and its gateway")


def roll_back_and_forward(site):
    admin = site.admin
    site.install_on_node(2, "old")
    wait_for("node 2 to lead", LIMIT_S, lambda: query(admin, "member list")["leader"] == 2
             or succeeds(admin, "holdfast leader transfer 2"), pause=0.5)
    site.verify("rolled back node 2 with its mount and gateway, and made it the leader")
    install(site.web, "old")
    site.verify("rolled back the gateway and the mount on web")

    admin.run("holdfast cluster level --release")
    wait_for("node 1 to lead", LIMIT_S, lambda: query(admin, "member list")["leader"] == 1
             or succeeds(admin, "holdfast leader transfer 1"), pause=0.5)
    time.sleep(3)  # Longer than level-wait, so that a level that wrongly rises has done so.
    site.verify("released the hold while node 2 is old")
    equal(site.level(), site.old_level, "the feature level with an old node")
    admin.run("holdfast cluster level --hold")

    site.install_on_node(2, "new")
    site.verify("upgraded node 2 again")
    install(site.web, "new")
    site.verify("upgraded web again")


def raise_the_level(site):
    held = query(site.admin, "cluster level")
    equal(held["level"], site.old_level, "the held feature level")
    site.admin.run("holdfast cluster level --release")
    wait_for("the newest level", LIMIT_S, lambda: site.level() == held["level_newest"], pause=0.5)
    site.verify("released the hold")
    # The waiters of this gateway retry, while those of the others keep their earlier requests.
    site.nodes[2].run("systemctl restart holdfast-gateway")
    site.verify("restarted a gateway")


def roll_back_a_gateway_with_cluster_users(site):
    """A gateway can be rolled back at any level, and still accepts the logins of the cluster's users."""
    web, workload = site.web, site.workload
    login = site.admin.run("holdfast user add ci --path builds").stdout.strip()
    workload.logins.append(Logins(site.admin, "cluster-logins", site.urls, [login]))
    # This holder knows only the gateway that is rolled back, and holds its lock until the workload finishes.
    holder = Job(web, "holder-ci", client_settings(site.urls[1:], login)
                 + LIBRARY_LOCKERS["old-library"].format("builds/ci") + UNTIL_STOP)
    wait_for("the cluster's user to hold a lock", LIMIT_S, holder.output, pause=0.2)
    workload.holders.append(holder)
    workload.initial_tokens["builds/ci"] = workload.tokens()["builds/ci"]
    site.verify("added a cluster user")

    install(web, "old")
    site.verify("rolled back the gateway and the mount on web")
    install(web, "new")
    site.verify("upgraded web again")


def check_old_node_is_rejected(site):
    """After the level has risen, an old node cannot rejoin, and the attempt harms neither it nor the cluster."""
    host = site.nodes[3]
    site.admin.run("holdfast member check 3")
    host.run("systemctl stop holdfastd")
    install(host, "old")
    host.run("systemctl start --no-block holdfastd")
    reason = wait_for("the old node to log why it cannot run", LIMIT_S,
                      lambda: re.search(f".*feature level {site.level()}.*", host.journal("holdfastd")), pause=1)
    print("    " + reason[0])
    site.verify("tried to roll back node 3")
    check(not succeeds(site.admin, "holdfast member check 2"), "the old node counts toward the quorum")
    host.run("systemctl stop holdfastd")
    install(host, "new")
    host.run("systemctl start holdfastd")
    wait_until_healthy(site.admin)
    site.verify("upgraded node 3 again")


def check_restore_returns_to_the_old_version(site):
    """The backup from before the upgrade is the way back after the level has risen."""
    admin = site.admin
    last_token = query(admin, "acquire before-restore --ttl 1s")["token"]
    for host in site.nodes.values():
        host.run("systemctl disable --now holdfastd")
    for host in site.hosts:
        install(host, "old")
    admin.run("holdfast backup restore before-upgrade.tar.gz --yes --wait 1s")  # All holders have exited.
    for node_id in (2, 3):
        site.nodes[node_id].run(f"holdfast cluster join {site.address[admin]}:7100")
    wait_until_healthy(admin)
    equal(site.level(), site.old_level, "the feature level after the restore")
    check(query(admin, "acquire after-restore --ttl 1s")["token"] > last_token, "the fencing tokens have fallen")
    for host in site.hosts:
        wait_for(f"a lock on {host.name}", LIMIT_S, lambda: succeeds(host, "flock /locks/restored true"), pause=1)
    logins = Logins(admin, "restored-logins", site.urls, site.local_logins)
    logins.verify()
    print(f"restored the backup with the old version\n    {logins.summary()}")


def upgrade(hosts):
    site = Site(hosts)
    jobs_to_stop = [start_holder(host, f"to-stop-{kind}", MOUNT_LOCKERS[kind] + " sh until-signal")
                    for host in hosts for kind in ("flock", "wait")]
    jobs_to_release = [start_holder(host, "to-release", UNTIL_RELEASE) for host in hosts]
    site.verify("started")
    upgrade_with_the_level_held(site)
    check_reload_reaches_each_service(site)
    roll_back_and_forward(site)
    raise_the_level(site)
    has_risen = site.level() > site.old_level  # Not if both versions have the same highest level.
    roll_back_a_gateway_with_cluster_users(site)
    if has_risen:
        check_old_node_is_rejected(site)
    for job in jobs_to_stop:
        check_only_a_loss_signals(site.admin, job)
    for job in jobs_to_release:
        check_old_descriptor_can_be_released(site.admin, job)
    site.verify("stopped two jobs and released a wait descriptor on each host")
    site.admin.run("holdfast backup check before-upgrade.tar.gz && holdfast backup save after-upgrade.tar.gz")
    site.workload.finish()
    if has_risen:
        check_restore_returns_to_the_old_version(site)


def main(t):
    with contextlib.ExitStack() as stack:
        hosts = [stack.enter_context(Booted(t, system=t.arguments[0], name=name)) for name in ("a", "b", "c", "web")]
        try:
            upgrade(hosts)
        except Failed:
            for host in hosts:
                print(host.last_words())
            raise


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""A loaded cluster keeps its locks, waiters and history while its packages are upgraded and one host is rolled back.

    upgrade_cluster.py BUILDDIR DIR

The steps are those of docs/operations/upgrade.md, on four hosts with a real systemd.  tests/deploy/packages provides
DIR, a Debian system with python3, iproute2 and the old packages installed.  Both sets of packages are in its directory
/home/new/holdfast.  DIR is not modified.  The mounts have lost=, so a wrong signal ends a job and fails the test.
The old packages must have wait directories, which requires version 0.8.0 or later.
"""
import contextlib
import json
import os
import shutil
import subprocess

from booted import Booted
from cluster import Failed, check, equal, run_case, wait_for
from invitations import connect, invite
from released import RELEASES
from upgrade_services import APT

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
LIBRARY = "tools/clients/python"
# Each command waits for a lock, and runs its arguments while it holds the lock.
MOUNT_LOCKERS = {"flock": "flock /locks/{}", "run": "holdfast run /locks/{} --", "wait": "sh -e with-wait {}"}
HTTP_LOCKERS = {f"{age}-library": f"env PYTHONPATH=/root/{age} python3 with_lock.py {{}}" for age in ("old", "new")}
WITH_LOCK = """import holdfast, subprocess, sys
with holdfast.Client("http://127.0.0.1:8080").lock(sys.argv[1], wait=3000):
    subprocess.run(sys.argv[2:], check=True)
"""
# The final write fails if the descriptor has lost its lock.
WITH_WAIT = 'exec 9<>"/locks/.wait=forever/$1"; shift; "$@"; echo renew >&9\n'
UNTIL_SIGNAL = "trap 'echo signaled; exit' TERM; echo held; while :; do sleep 1; done\n"
UNTIL_RELEASE = """exec 9<>/locks/.wait=forever/{}
echo held
until [ -e release ]; do sleep 1; done
echo release >&9
until [ -e close ]; do sleep 1; done"""
# Two concurrent holders would print the same number.
INCREMENT = "sh -ec 'n=$(cat /locks/count); echo $((n + 1)) >/locks/count; echo $n'"


def query(host, command):
    return json.loads(host.run(f"holdfast {command} --json").stdout)


def succeeds(host, command):
    return host.run(command, status=None).returncode == 0


def copy_libraries(host):
    """Give the host the current Python library and that of the installed version."""
    commit = RELEASES.get(host.run("holdfast --version").stdout.split()[1], "HEAD")
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", "--prefix=old/", f"{commit}:{LIBRARY}"])
    subprocess.run(["tar", "-C", host.root + "/root", "-x"], input=archive, check=True)
    shutil.copytree(os.path.join(ROOT, LIBRARY), host.root + "/root/new")
    host.write("/root/with_lock.py", WITH_LOCK)


class Job:
    """A shell script that runs in the background until it finishes or one of its commands fails."""

    def __init__(self, host, name, script):
        self.host, self.name = host, name
        host.write(f"/root/{name}", script + "\n")
        host.run(f"(sh -e {name}; echo $? >{name}.status) >{name}.out 2>{name}.err &")

    def read(self, suffix):
        with contextlib.suppress(FileNotFoundError), open(f"{self.host.root}/root/{self.name}.{suffix}") as f:
            return f.read()
        return ""

    def has_finished(self):
        status = self.read("status").strip()
        check(status in ("", "0"), f"{self.name} exited with {status}: {self.read('err')}")
        return status == "0"

    def output(self):
        check(not self.has_finished(), f"{self.name} finished early")
        return self.read("out")


class History:
    """Each step adds a scheduled run, a failed run and an abandoned wait, and no earlier record may disappear."""

    def __init__(self, admin):
        self.admin, self.n_runs, self.tokens = admin, 0, set()
        self.exists = succeeds(admin, "holdfast history --help")  # The old packages may predate it.

    def listed(self, name):
        return {record["token"] for record in query(self.admin, f"history {name} --limit 65535")["records"]}

    def verify(self):
        if not self.exists:
            return
        self.admin.run("holdfast run --at-least 10ms /locks/step -- true")
        self.admin.run("holdfast run /locks/step -- false", status=1)
        self.admin.run("flock --wait 1 /locks/queue true", status=1)
        self.n_runs += 2
        wait_for("a record of each run", 90, lambda: len(self.listed("step")) == self.n_runs, pause=0.5)
        wait_for("all earlier records", 90, lambda: self.tokens <= self.listed(""), pause=0.5)
        self.tokens = self.listed("")
        self.admin.run("holdfast history --summary")


class Workload:
    """Each kind of client on each host holds one lock, waits for a second, and repeatedly contends for a third."""

    def __init__(self, hosts, gateways):
        self.hosts, self.admin = hosts, hosts[0]
        self.holders, self.waiters, self.contenders = [], [], []
        self.history = History(self.admin)
        self.admin.run("echo 0 >/locks/count")
        self.token = query(self.admin, "acquire queue --ttl 1h")["token"]
        for host in hosts:
            for kind, locker in (MOUNT_LOCKERS | (HTTP_LOCKERS if host in gateways else {})).items():
                name, lock = f"{kind}-{host.name}", locker.format
                self.holders.append(Job(host, f"holder-{name}",
                                        lock(name) + " sh -c 'echo held; until [ -e stop ]; do sleep 1; done'"))
                self.waiters.append(Job(host, f"waiter-{name}", lock("queue") + " echo granted"))
                self.contenders.append(Job(host, f"contender-{name}",
                                           f"until [ -e stop ]; do {lock('contended')} {INCREMENT}; "
                                           f"sleep {1 if kind in HTTP_LOCKERS else 0.1}; done"))
        wait_for("the holders", 90, lambda: all(job.output() for job in self.holders), pause=0.2)
        self.initial_tokens, self.initial_queue = self.tokens(), self.queue()
        equal(len(self.initial_tokens), len(self.holders) + 1, "the number of held locks")

    def tokens(self):
        return {lock["path"]: [hold["token"] for hold in lock["holds"]] for lock in query(self.admin, "ls")["locks"]
                if not lock["path"].startswith(("contended", "count", "step", "to-stop-", "to-release-"))}

    def queue(self):
        """Wait until every waiter is queued, and return the order of those that do not use HTTP.

        Without a wait lease, an HTTP waiter joins the back of the queue when its gateway restarts."""
        def complete_queue():
            equal([job.name for job in self.waiters if job.output()], [], "waiters that were granted a held lock")
            waiters = query(self.admin, "show queue")["waiters"]
            return len(waiters) == len(self.waiters) and waiters
        return [(waiter["host"], waiter["pid"]) for waiter in wait_for("all waiters", 90, complete_queue, pause=0.5)
                if "via" not in waiter]

    def verify(self, step):
        print(step, flush=True)
        for job, before in [(job, job.output()) for job in self.contenders]:
            wait_for(f"progress of {job.name}", 90, lambda: job.output() != before, pause=0.2)
        equal([job.name for job in self.holders if job.has_finished()], [], "holders that have exited")
        equal(self.tokens(), self.initial_tokens, "the fencing tokens of the held locks")
        equal(self.queue(), self.initial_queue, "the order of the waiters")
        self.history.verify()

    def finish(self):
        self.admin.run(f"holdfast release queue --token {self.token}")
        for host in self.hosts:
            host.run("touch stop")
        for job in self.holders + self.waiters + self.contenders:
            wait_for(f"{job.name} to finish", 90, job.has_finished, pause=0.2)
        equal({job.read("out") for job in self.waiters}, {"granted\n"}, "the output of the waiters")
        numbers = sorted(int(line) for job in self.contenders for line in job.read("out").split())
        equal(numbers, list(range(int(self.admin.read("/locks/count")))), "the values of the counter")
        print(f"{len(self.holders)} holders, {len(self.waiters)} waiters, {len(numbers)} increments, "
              f"{len(self.history.tokens)} history records")


def prepare_mount(host: Booted) -> None:
    """Enable lost= on the host's mount, and install the scripts of its jobs."""
    host.run("systemctl stop holdfast-mount@locks && echo lost=TERM,grace=5s >>/etc/holdfast/mounts/locks.conf && "
             "systemctl start holdfast-mount@locks")
    host.write("/root/until-signal", UNTIL_SIGNAL)
    host.write("/root/with-wait", WITH_WAIT)


def start_holder(host: Booted, prefix: str, script: str) -> Job:
    """Start a script in which {} stands for the name of the job and of its lock."""
    name = f"{prefix}-{host.name}"
    job = Job(host, name, script.format(name))
    wait_for(f"{job.name} to hold its lock", 90, job.output, pause=0.2)
    return job


def check_only_a_loss_signals(admin, job):
    """The upgraded daemon must still know the jobs that started under the old one."""
    equal(job.output(), "held\n", f"the output of {job.name}")
    admin.run(f"holdfast break {job.name} --token {query(admin, f'show {job.name}')['holds'][0]['token']}")
    wait_for(f"the signal for {job.name}", 90, lambda: "signaled" in job.read("out"), pause=0.2)
    job.host.run(f"true 9<>/locks/.wait=60s/{job.name}")


def check_old_descriptor_can_be_released(rival: Booted, job: Job) -> None:
    """The upgraded daemon must accept `release` on a wait descriptor that the old one has opened."""
    rival.run(f"flock --nonblock /locks/{job.name} true", status=1)
    job.host.run("touch release")
    rival.run(f"flock --wait 60 /locks/{job.name} true")
    job.host.run("touch close")
    wait_for(f"{job.name} to finish", 90, job.has_finished, pause=0.2)


def install(host, age):
    """Install the old or the new packages, and wait until every daemon runs the installed program."""
    host.run(f"{APT} --allow-downgrades install /home/new/holdfast/{age}/*.deb", seconds=300)
    outdated = "ls -l /proc/[0-9]*/exe | grep 'sbin/.*holdfast.*(deleted)'"
    wait_for(f"the {age} daemons on {host.name}", 60, lambda: not succeeds(host, outdated), pause=0.5)


def wait_until_healthy(admin):
    admin.run("timeout 60 sh -c 'until holdfast status --check; do sleep 1; done'")


def install_on_node(nodes, node_id, age):
    nodes[1].run(f"holdfast member check {node_id}")
    nodes[node_id].run("systemctl stop holdfastd")
    install(nodes[node_id], age)
    nodes[node_id].run("systemctl start holdfastd")
    wait_until_healthy(nodes[1])


def upgrade(hosts):
    a, b, c, web = hosts
    nodes, gateways = {1: a, 2: b, 3: c}, [b, web]
    address = dict(zip(hosts, connect(hosts)))
    a.run(f"holdfast cluster create --name {address[a]}")
    for host in (b, c):
        host.run(f"holdfast cluster join {invite(a, 'node')} --name {address[host]}")
    web.run(f"holdfast cluster join {invite(a, 'mount')}")
    for host in gateways:
        host.run(f"holdfast cluster join {invite(a, 'gateway')}")
        copy_libraries(host)
    for host in nodes.values():  # Without the default delay of 10 minutes, only --hold keeps the level from rising.
        host.run("echo level-wait 1s >>/etc/holdfast/node.conf")
    for host in hosts:
        prepare_mount(host)
    jobs_to_stop = [start_holder(host, f"to-stop-{kind}", MOUNT_LOCKERS[kind] + " sh until-signal")
                    for host in hosts for kind in ("flock", "wait")]
    jobs_to_release = [start_holder(host, "to-release", UNTIL_RELEASE) for host in hosts]
    workload = Workload(hosts, gateways)
    level = query(a, "cluster level")["level"]
    workload.verify(f"started at level {level}")

    wait_until_healthy(a)
    a.run("holdfast snapshot save locks.db && holdfast cluster level --hold")
    leader = query(a, "member list")["leader"]
    for node_id in sorted(nodes, key=lambda each: each == leader):
        install_on_node(nodes, node_id, "new")
        workload.verify(f"upgraded node {node_id}")
    install(web, "new")
    workload.verify("upgraded the host without a node")

    install_on_node(nodes, 2, "old")
    wait_for("node 2 to lead", 60, lambda: query(a, "member list")["leader"] == 2
             or succeeds(a, "holdfast leader transfer 2"), pause=0.5)
    workload.verify("rolled back node 2 with its mount and gateway, and made it the leader")
    install_on_node(nodes, 2, "new")
    workload.verify("upgraded node 2 again")

    held = query(a, "cluster level")
    equal(held["level"], level, "the held feature level")
    a.run("holdfast cluster level --release")
    wait_for("the newest level", 90, lambda: query(a, "cluster level")["level"] == held["level_newest"], pause=0.5)
    workload.verify(f"reached level {held['level_newest']}")
    b.run("systemctl restart holdfast-gateway")  # Its waiters retry, while those on `web` keep their earlier requests.
    workload.verify("restarted a gateway")
    for job in jobs_to_stop:
        check_only_a_loss_signals(a, job)
    for job in jobs_to_release:
        check_old_descriptor_can_be_released(a, job)
    workload.verify("stopped two jobs and released a wait descriptor on each host")
    a.run("holdfast backup check locks.db && holdfast backup save after-upgrade.tar.gz")
    workload.finish()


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

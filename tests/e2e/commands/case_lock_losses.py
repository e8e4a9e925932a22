#!/usr/bin/python3
"""The metrics report each lock that a mount or `holdfast run` loses, and nothing that is planned.  All nodes report a
loss with the same time, also after a failover and a restart."""
# seconds: 25
import errno
import fcntl
import os
import subprocess
import time
from pathlib import Path

import released
from cluster import Process, check, equal, expect_errno, run_case, wait_for
from loss_metrics import mount_losses, node_losses

PATIENT = "ttl=10m,timeout=60s,session_ttl=10m"
SHORT = "ttl=4s,session_ttl=4s,timeout=60s"
LOCAL_USER = f"{os.uname().nodename}:0"


class Service:
    def __init__(self, t):
        self.t, self.c = t, t.cluster(3)
        self.ports = {number: t.free_port("127.0.0.1") for number in self.c.nodes}
        self.start_nodes(*self.c.nodes)
        released.wait_newest_level(self.c)

    def start_nodes(self, *numbers):
        for number in numbers:
            self.c.nodes[number].start(options=["--http", f"127.0.0.1:{self.ports[number]}"])
        self.c.wait_leader()

    def mount(self, host, options):
        return self.c.mount(host, options=f"host={host},{options}")

    def losses(self):
        """Return the losses that the nodes report, once they agree."""
        def agreed():
            first, *others = (node_losses(port) for port in self.ports.values())
            return all(other == first for other in others) and [first]

        self.c.wait_digests_equal()
        return wait_for("the same losses on all nodes", 60, agreed)[0]

    def job(self, name, *options):
        """Start `holdfast run` with a command that outlasts the test, unless it is stopped."""
        started = Path(self.t.directory, f"started-{len(os.listdir(self.t.directory))}")
        argv = [self.t.program("holdfast"), "run", name, *options, "--", "sh", "-c", f"touch {started}; exec sleep 600"]
        process = Process(self.t, started.name + "-run", argv)
        wait_for("the start of the job", 60, started.exists)
        return process

    def wait_free(self, name):
        wait_for(f"the end of {name}", 60, lambda: self.c.cli("show", name, ok=False).returncode != 0, 0.2)


def lock(path, call=fcntl.flock):
    fd = os.open(path, os.O_CREAT | os.O_RDWR)
    call(fd, fcntl.LOCK_EX)
    return fd


def expired_lease(s, mount, name):
    fd = mount.acquire(name)
    os.write(fd, b"renew 100ms\n")
    s.wait_free(name)
    return fd


def planned_endings_are_no_losses(s, m):
    os.close(expired_lease(s, m, "throttle"))
    os.close(lock(m.path("flock")))
    s.c.cli("acquire", "--ttl", "100ms", "cli")
    for target in ["direct", "--cluster", s.c.addresses()], [m.path("mounted")]:
        for options in [], ["--at-least", "1s"]:
            done = subprocess.run([s.t.program("holdfast"), "run", *target, *options, "--", "false"], check=False,
                                  timeout=90)
            equal(done.returncode, 1, "the exit status of a job that fails")
    for name in "cli", "direct", "mounted":
        s.wait_free(name)
    equal((s.losses(), mount_losses(m)), ({}, {}), "the losses")


def late_renewal_is_a_loss(s, m):
    fd = expired_lease(s, m, "late")
    expect_errno(errno.ESTALE, lambda: os.write(fd, b"renew\n"), "a renewal after the expiry")
    os.close(fd)
    equal(set(mount_losses(m)), {("patient:0", "mount", "expired")}, "the mount's losses")


def break_has_its_own_reason(s, m):
    fd = lock(m.path("broken"))
    job = s.job(m.path("broken-job"))
    for name in "broken", "broken-job":
        s.c.cli("break", name, "--token", m.token(name))
    equal(job.wait(60), 79, "the exit status of the job")
    equal({key[1:] for key in s.losses()}, {("mount", "broken"), ("run", "broken")}, "the nodes' losses")
    wait_for("the mount's loss", 60, lambda: ("patient:0", "mount", "broken") in mount_losses(m))
    os.close(fd)


def nodes_report_a_host_that_is_cut_off(s):
    m = s.mount("cut", SHORT)
    fd = lock(m.path("cut"))
    m.process.freeze()
    try:
        wait_for("the loss", 60, lambda: ("cut:0", "mount", "expired") in s.losses(), 0.2)
    finally:
        m.process.cont()
    wait_for("the mount's own report", 60, lambda: ("cut:0", "mount", "expired") in mount_losses(m))
    os.close(fd)


def failover_and_replay_change_nothing(s, m):
    fd = lock(m.path("survivor"))
    before = s.losses(), mount_losses(m)
    leader = s.c.wait_leader()
    leader.kill()
    s.start_nodes(leader.id)
    equal((s.losses(), mount_losses(m)), before, "the losses after a failover")
    os.close(fd)


def outage_costs_each_kind_of_lock(s):
    """Cluster time is paused, so the nodes learn of no loss unless its holder reports it or stays away."""
    takers = {"flock": lambda m: lock(m.path("a")), "fcntl": lambda m: lock(m.path("b"), fcntl.lockf),
              "wait": lambda m: os.open(m.path(".wait=30s/c"), os.O_RDWR), "kept": lambda m: m.acquire("d")}
    idle, mounts = s.mount("idle", SHORT), {host: s.mount(host, SHORT + ",autorenew") for host in takers}
    os.close(lock(idle.path("e")))
    fds = [take(mounts[host]) for host, take in takers.items()]
    job = s.job("job", "--ttl", "4s", "--grace", "1s", "--at-least", "1s", "--cluster", s.c.addresses())
    began = time.time()
    for node in s.c.nodes.values():
        node.kill()
    for host, m in mounts.items():
        losses = wait_for(f"the loss on {host}", 60, lambda m=m: mount_losses(m), 0.2)
        equal(set(losses), {(f"{host}:0", "mount", "expired")}, "the mount's losses")
        check(began <= min(losses.values()) <= time.time(), f"the time of the loss is wrong: {losses}")
    wait_for("the end of the idle mount's session", 60,
             lambda: 'state="lost"} 1' in Path(idle.path(".holdfast/metrics")).read_text(encoding="utf-8"), 0.2)
    s.start_nodes(*s.c.nodes)
    equal(job.wait(60), 79, "the exit status of the job")
    s.wait_free("job")
    losses = s.losses()
    check(began <= losses.get((LOCAL_USER, "run", "expired"), 0) <= time.time(), f"the job's loss: {losses}")
    equal((mount_losses(idle), [key for key in losses if key[0] == "idle:0"]), ({}, []), "the idle mount's losses")
    for fd in fds:
        os.close(fd)


def main(t):
    t.need_root()
    t.need_fuse()
    s = Service(t)
    m = s.mount("patient", PATIENT)
    planned_endings_are_no_losses(s, m)
    late_renewal_is_a_loss(s, m)
    break_has_its_own_reason(s, m)
    nodes_report_a_host_that_is_cut_off(s)
    failover_and_replay_change_nothing(s, m)
    outage_costs_each_kind_of_lock(s)


if __name__ == "__main__":
    run_case(main)

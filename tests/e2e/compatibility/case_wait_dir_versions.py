#!/usr/bin/python3
"""Wait directories work with a 0.7.0 cluster, need feature level 8, and lose no lock in a live upgrade or downgrade."""
# seconds: 10
# released: yes
import errno
import os
import shutil

import released
from cluster import Mount, check, equal, expect_errno, run_case, wait_for
from jobs import install
from stopping_jobs import upgrade
from two_hosts import LIMITS, mount_pair
from wait_dirs import Contended, new_hosts, probe, queue, take, take_by_flock, token_of


def start_release(t, version):
    c = t.cluster(1)
    released.start_node(released.with_programs(c, released.programs(released.RELEASES[version])), c.nodes[1])
    c.wait_leader()
    released.wait_newest_level(c)
    return c


def open_fails_until_the_cluster_has_level_8(t):
    c = start_release(t, "0.4.0")
    check(c.cli_json("status")["level"] < 8, "the cluster already has feature level 8")
    a, b = new_hosts("d", *mount_pair(c))
    expect_errno(errno.EOPNOTSUPP, lambda: take(a, "job"), "an open below feature level 8")
    wait_for(lambda: "need feature level 8" in a.mount.process.text())
    b.close(b.flock("job"))
    c.nodes[1].close()
    released.start_node(c, c.nodes[1])
    wait_for("the open to succeed after the upgrade", 60, lambda: probe(a, "job") == "ok", 0.2)
    for part in a.mount, b.mount, c.nodes[1]:
        part.close()
    shutil.rmtree(c.nodes[1].data)


def upgrade_adds_wait_directories_to_existing_queues(a, b, switch):
    equal(probe(a, "job"), "ENOENT", "an open on a 0.7.0 mount")
    fd = a.flock("job")
    waiters = [(b, queue(b, "job")), (a, queue(a, "job", call=take_by_flock))]
    switch("current")
    waiters.append((a, queue(a, "job")))
    a.close(fd)
    for host, waiter in waiters:
        host.close(waiter.result(60))


def switch_keeps_holders_and_waiters(a, b, switch):
    for version in "current", "0.8.0", "current", "0.9.0", "current":
        b.write("stored", b"text")
        locks = Contended("job", a, a, b, a), Contended("stored", b, a, b)
        switch(version)
        for lock in locks:
            lock.finish()


def downgrade_loses_no_lock(a, b, switch):
    forms = {"exclusive": "0", "shared": "0,shared", "slot": "0,limit=2", "kept": "0"}
    fds = {name: take(a, name, form) for name, form in forms.items()}
    tokens = {name: token_of(fd) for name, fd in fds.items()}
    busy = take(b, "busy")
    waiters = queue(a, "busy"), queue(a, "exclusive")
    switch("0.7.0")
    check(all(waiter.exception(60) for waiter in waiters), "an open succeeded while its lock was busy")
    b.close(busy)
    equal(probe(b, "busy", "60s"), "ok", "an open of the lock whose waiter has failed")
    a.close(a.flock("barrier"))
    equal({name: b.token(name) for name in fds}, tokens, "tokens after the downgrade")
    kept = fds.pop("kept")
    for name, fd in fds.items():
        a.close(fd)
        b.wait_free(name)
    switch("current")
    equal((token_of(kept), b.token("kept")), (tokens["kept"],) * 2, "the token after the next upgrade")
    a.close(kept)
    Contended("kept", a, b, a).finish()


def main(t):
    def switch(version):
        install(versions[version], program)
        upgrade(m)
        check(os.path.samefile(f"/proc/{m.daemon()}/exe", program), f"the daemon did not switch to {version}")

    t.need_root()
    t.need_fuse()
    open_fails_until_the_cluster_has_level_8(t)
    c = start_release(t, "0.7.0")
    versions = {"current": t.program("mount.holdfast")}
    for version in "0.7.0", "0.8.0", "0.9.0":
        versions[version] = os.path.join(released.programs(released.RELEASES[version]), "mount.holdfast")
    program = shutil.copy(versions["0.7.0"], t.directory)
    m = Mount(released.with_programs(c, t.directory), "installed", c.addresses(), LIMITS)
    other = c.mount("other", options=LIMITS)
    for test in (upgrade_adds_wait_directories_to_existing_queues, switch_keeps_holders_and_waiters,
                 downgrade_loses_no_lock):
        test(*new_hosts(test.__name__, m, other), switch)


if __name__ == "__main__":
    run_case(main)

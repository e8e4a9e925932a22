#!/usr/bin/python3
"""holdfast run with lock names next to a mount: conflicts with flock, and arguments that are both name and path."""
# seconds: 3
import fcntl
import os
import subprocess

from case_run import SECONDS, flock_free
from cluster import check, equal, run_case
from run_as_user import NameBench


def name_conflicts_with_flock(bench, mount):
    held = bench.listener("cron/job")
    check(not flock_free(mount, "cron/job"), "flock acquired a lock that run holds by name")
    waiter = subprocess.Popen(["flock", mount.path("cron/job"), "true"])
    bench.wait_waiters("cron/job", 1)
    bench.end(held)
    equal(waiter.wait(SECONDS), 0, "exit status of flock")
    os.mkdir(mount.path("files"))
    with open(mount.path("files/report"), "w") as f:
        fcntl.flock(f, fcntl.LOCK_EX)
        bench.busy("files/report")
        bench.busy("--tree", "files")


def mount_path_takes_precedence(bench, mount):
    """HOLDFAST_CLUSTER does not change which lock a path on a mount refers to."""
    home, variables, cluster = bench.home, bench.variables, bench.cluster.addresses()
    os.mkdir(mount.path("jobs"))
    os.chmod(mount.path("jobs"), 0o777)
    os.symlink(mount.path("jobs"), os.path.join(home, "link"))
    held = bench.listener("jobs/nightly")
    bench.busy(mount.path("jobs/nightly"))
    bench.busy("link/nightly")
    bench.refused(2, "only names or only paths", "job", mount.path("jobs/other"))
    bench.refused(2, "--cluster takes lock names", "--cluster", cluster, mount.path("jobs/other"))
    bench.home = mount.path("jobs")
    bench.refused(75, "it is the lock 'jobs/nightly'", "--wait", "0", "nightly")
    equal(bench.code(0, "./other", "--", "true").stderr, "", "messages for an explicit path")
    equal(bench.code(75, "--wait", "0", "--quiet", "nightly", "--", "true").stderr, "", "messages with --quiet")
    # With --cluster, the working directory is irrelevant, as for `holdfast acquire`.
    bench.code(0, "--wait", "0", "--cluster", cluster, "nightly", "--", "true")
    bench.busy("--cluster", cluster, "jobs/nightly")
    bench.variables = [f"HOLDFAST_CLUSTER=127.0.0.1:{bench.t.free_port('127.0.0.1')}"]
    bench.busy("nightly")
    bench.end(held)
    bench.variables = variables


def name_uses_the_default_mount(bench, mount):
    """Without a cluster address, a name is locked through the mount, with the user's permissions."""
    home, variables = bench.home, bench.variables
    bench.variables = [f"HOLDFAST_MOUNT={mount.dir}"]
    held = bench.listener("new/deep/job")
    check(not flock_free(mount, "new/deep/job"), "flock acquired a lock that run holds by name")
    for path in ("./job", "../job", "~/job", os.path.join(home, "job")):
        bench.refused(78, "not on a Holdfast mount", path)
    os.mkdir(mount.path("closed"), 0o755)
    bench.refused(77, "not writable", "closed/deep/job")
    bench.refused(1, "does not exist", mount.path("absent/job"))
    bench.home = mount.path("new")
    bench.busy("deep/job")
    bench.code(0, "--wait", "0", "new/deep/job", "--", "true")
    bench.refused(1, "does not exist", "./absent/job")
    bench.busy("--mount", mount.dir, "new/deep/job")
    bench.home = mount.path("closed")
    bench.refused(77, "not writable", "deep/job")
    bench.home, bench.variables = home, [f"HOLDFAST_MOUNT={home}/unmounted"]
    bench.refused(78, "specify --mount", "job")
    bench.busy("--mount", mount.dir, "new/deep/job")
    bench.end(held)
    bench.variables = variables


def file_on_a_stopped_mount_is_not_a_name(bench, mount):
    """A file in the mount point of a stopped service is not locked as a name on another mount."""
    point = os.path.join(bench.home, "second-mount")
    unit = point[1:].replace("-", r"\x2d").replace("/", "-")
    configure = 'mount -t tmpfs none /etc && mkdir -p /etc/holdfast/mounts && : >"/etc/holdfast/mounts/$0.conf"'
    variables = bench.variables
    bench.variables = [f"HOLDFAST_MOUNT={mount.dir}", "unshare", "--mount", "sh", "-c", configure + ' && "$@"', unit]
    bench.refused(78, f"could be a file in {point}", "second-mount/job")
    bench.code(0, "second/job", "--", "true")
    bench.variables = variables


def ordinary_link_is_refused(bench, mount):
    """flock follows a symbolic link on the mount, so a lock of the link's name would not exclude it."""
    os.symlink("report", mount.path("latest"))
    bench.refused(1, "lock the target, report", mount.path("latest"))
    os.symlink("holder", mount.path("link.lock"))
    bench.busy(mount.path("link.lock"))
    os.unlink(mount.path("link.lock"))


def inaccessible_path_is_not_a_name(bench):
    """A path on another user's private mount is not used as a name."""
    private = bench.cluster.mount("private", options="ttl=10m,timeout=60s,noallow_other")
    bench.home = private.dir
    bench.refused(78, "pass --cluster", "job")


def main(t):
    t.need_root()
    t.need_fuse()
    bench = NameBench(t, tls=True)
    mount = bench.cluster.mount("a")
    name_conflicts_with_flock(bench, mount)
    ordinary_link_is_refused(bench, mount)
    name_uses_the_default_mount(bench, mount)
    file_on_a_stopped_mount_is_not_a_name(bench, mount)
    mount_path_takes_precedence(bench, mount)
    inaccessible_path_is_not_a_name(bench)


if __name__ == "__main__":
    run_case(main)

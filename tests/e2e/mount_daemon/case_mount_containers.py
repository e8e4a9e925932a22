#!/usr/bin/python3
"""A mount names the container of a holder, and the CLI warns about names in a volume that is a subdirectory."""
# seconds: 5
import os
import subprocess
import sys

from cluster import Skip, check, equal, run_case, wait_for

WAYS = {"flock": "exec 9>$0/$1; flock 9", "wait": "exec 9<>$0/.wait=1m/$1", "lease": "set -C; echo renew >$0/$1",
        "directory.lock": "mkdir $0/$1"}
SET_NAME = "import os, socket, sys; socket.sethostname(sys.argv[1]); os.execvp('sh', ['sh', '-ec', *sys.argv[2:]])"


def hold(mount, way, lock, host_name):
    holder = subprocess.Popen(["unshare", "--uts", sys.executable, "-c", SET_NAME, host_name,
                               f"{WAYS[way]}; echo; read line", mount.dir, lock],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    check(holder.stdout.readline(), f"{lock} was not locked")
    return holder


def holder_names_its_container(cluster, mount):
    names = {"billing-7d9f8b6c5d-x2x9z": " in billing-7d9f8b6c5d-x2x9z", "<b>/a@\x1b": " in _b__a__", os.uname()[1]: ""}
    for number, (name, shown) in enumerate(names.items()):
        for way in WAYS:
            with hold(mount, way, lock := f"{number}-{way}", name):
                check(f"){shown} on a@b" in (text := cluster.cli("show", lock).stdout), text)
            wait_for(f"the history of {lock}", 60, lambda: f"){shown} on a@b" in cluster.cli("history", lock).stdout)


def long_name_keeps_both_ends(cluster):
    mount = cluster.mount("long", options=f"host={'h' * 64},timeout=60s")
    for way in "flock", "lease":
        with hold(mount, way, way, "begin" + "x" * 56 + "end"):
            owner = mount.read(way)["owner"]
        check(len(owner) == 128 and "@begin" in owner and "x*x" in owner and owner.endswith("end"), owner)


def name_in_a_subdirectory_gets_a_warning(t, mount):
    os.mkdir(volume := mount.path("team"))
    for command in ("run --quiet {} -- true", "acquire {} --owner me", "renew {} --owner me", "show {}", "ls {}",
                    "history {}", "release {} --owner me", "break {} --token 1"):
        for directory, name, warns in ((volume, "job", True), (volume, f"{volume}/other", False),
                                       (volume, "team/third", False), (mount.dir, "fourth", False)):
            done = subprocess.run([t.program("holdfast"), *command.format(name).split()], text=True,
                                  capture_output=True, env=dict(os.environ, HOLDFAST_MOUNT=directory))
            refuses = warns and command.startswith(("run", "acquire"))
            equal((done.returncode == 2, done.stderr.count("warning"), f"{volume}/job" in done.stderr),
                  (refuses, warns and not refuses, warns), f"the refusal and warnings of {done}")


def last_container_ends_the_jobs_of_run(t, cluster):
    mount = cluster.mount("pod", options="take_over,lost=TERM,grace=5m,lost_scope=renewed,session_ttl=10m,timeout=60s")
    script = "trap 'exit 3' TERM; echo; sleep 600 & wait"
    with subprocess.Popen([t.program("holdfast"), "run", "--ttl", "10m", mount.path("run"), "--", "sh", "-c", script],
                          stdout=subprocess.PIPE) as job:
        job.stdout.readline()
        mount.process.end()
        equal(job.wait(60), 3, "exit status of the job")


def main(t):
    t.need_root()
    t.need_fuse()
    if "HOLDFAST_TEST_HIDDEN" not in os.environ:
        raise Skip("needs its own mount and PID namespaces; use tests/cases")
    cluster = t.cluster(1).start()
    mount = cluster.mount("a", options="host=a@b,ttl=10m,timeout=60s")
    holder_names_its_container(cluster, mount)
    long_name_keeps_both_ends(cluster)
    name_in_a_subdirectory_gets_a_warning(t, mount)
    last_container_ends_the_jobs_of_run(t, cluster)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""Programs that run to completion on a local disk do so on a mount, whatever waits in the queues."""
# seconds: 20
# sanitized: no
import concurrent.futures
import json
import os
import shlex
import subprocess
import sys
import time

from cluster import check, equal, run_case, wait_for

SECONDS = 60
PATIENT = "ttl=10m,timeout=60s,session_ttl=10m"

LOCKF_SHARED = "import fcntl, sys; f = open(sys.argv[1], 'a+'); fcntl.lockf(f, fcntl.LOCK_SH)"
INSIDE_OWN_TREE = """
import errno, fcntl, os, sys
fd = os.open(sys.argv[1] + "/.holdfast", os.O_CREAT | os.O_RDWR | (os.O_EXCL if sys.argv[2] == "lease" else 0))
if sys.argv[2] != "lease":
    fcntl.flock(fd, fcntl.LOCK_EX)
try:
    fcntl.lockf(os.open(sys.argv[1] + "/job", os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
except OSError as e:
    sys.exit(e.errno != errno.EDEADLK)
sys.exit("granted")
"""


class Bench:
    def __init__(self, t):
        t.need_root()
        t.need_fuse()
        self.cluster = t.cluster(1).start()
        self.a = self.cluster.mount("a", options=PATIENT + ",files")
        self.b = self.cluster.mount("b", options=PATIENT)
        self.run = t.program("holdfast") + " run --ttl 10m --timeout 60s"

    def shell(self, script, mount, name):
        """Start a script in the directory `name` of a mount."""
        os.makedirs(self.b.path(name), exist_ok=True)
        return subprocess.Popen(["bash", "-c", script], cwd=mount.path(name), text=True, stdin=subprocess.PIPE,
                                stdout=subprocess.PIPE, stderr=subprocess.PIPE, env={**os.environ, "LC_ALL": "C"})

    def wait_queued(self, path):
        def is_queued():
            shown = self.cluster.cli("show", path, "--json", ok=False).stdout
            return shown != "" and json.loads(shown)["waiters"]
        wait_for(f"a waiter for {path}", SECONDS, is_queued)


def finish(process, what):
    _, err = process.communicate("\n", SECONDS)
    equal(process.returncode, 0, f"{what}: {err}")


def nested(b, name, outer, waited_for, inner):
    """A job takes `inner` under `outer`, after another host has begun to wait for `waited_for`."""
    job = b.shell(f"{outer} bash -c " + shlex.quote("echo; read line; " + inner), b.a, name)
    job.stdout.readline()
    waiter = b.shell(f"flock {waited_for} true", b.b, name)
    b.wait_queued(f"{name}/{waited_for}")
    finish(job, name)
    finish(waiter, f"the waiter of {name}")


def overtaking_backs_off(b, name, reader, writer, waited_for):
    """After one reader has passed the writer, no other does for twice the length of the first job."""
    job_seconds = 4
    first = b.shell(f"{reader} sh -c 'echo; read line'", b.a, name)
    first.stdout.readline()
    waiter = b.shell(f"{writer} true", b.b, name)
    b.wait_queued(f"{name}/{waited_for}")
    second = b.shell(f"{reader} sh -c 'echo; read line'", b.a, name)
    time.sleep(job_seconds)
    second.stdout.readline()
    earliest = time.monotonic() + 2 * job_seconds
    finish(first, f"the first reader of {name}")
    # The second reader keeps its lock, as if the third were its child. The third must therefore pass eventually.
    third = b.shell(f"{reader} true", b.a, name)
    finish(third, f"the third reader of {name}")
    check(time.monotonic() >= earliest, f"{name}: a second reader passed the writer too early")
    finish(second, f"the second reader of {name}")
    finish(waiter, f"the writer of {name}")


def two_tree_waiters_cause_no_deadlock(b):
    jobs = [b.shell(f"flock {first}/{i} sh -c 'echo; read line; flock {second}/{i} true'", mount, "two")
            for i, (mount, first, second) in enumerate(((b.a, "db", "web"), (b.b, "web", "db")))]
    for job in jobs:
        job.stdout.readline()
    waiters = [b.shell(f"flock {tree}/.holdfast true", b.b, "two") for tree in ("db", "web")]
    b.wait_queued("two/db/.holdfast")
    b.wait_queued("two/web/.holdfast")
    for job in jobs:
        job.stdin.write("\n")
        job.stdin.flush()
    for process in jobs + waiters:
        equal(process.wait(SECONDS), 0, "two jobs and two tree waiters")


def empty_directory_does_not_block_a_tree_lock(b):
    finish(b.shell("mkdir -p deploy/web && flock deploy/.holdfast true && test -d deploy/web", b.a, "empty"),
           "a tree with an empty directory")


def lock_in_own_tree_fails(b, name, script, message):
    process = b.shell(script, b.a, name)
    _, err = process.communicate("", SECONDS)
    check(process.returncode != 0 and message in err, f"{name}: status {process.returncode}, {err}")


def fcntl_in_own_tree_fails_with_edeadlk(b, kind):
    os.mkdir(b.b.path(kind))
    done = subprocess.run([sys.executable, "-c", INSIDE_OWN_TREE, b.a.path(kind), kind], timeout=SECONDS, check=False)
    equal(done.returncode, 0, f"fcntl inside the process's own tree {kind}")


def other_child_waits(b):
    """A child that has not inherited the tree's descriptor may wait until its parent unlocks."""
    script = "exec 9>.holdfast; flock 9; flock job echo granted 9>&- & read line; flock -u 9; wait $!"
    process = b.shell(script, b.a, "child")
    b.wait_queued("child/job")
    # This request's deadlock check runs after the child's, so the child has been checked when it fails.
    lock_in_own_tree_fails(b, "clock", "flock .holdfast flock job true", "Resource deadlock avoided")
    finish(process, "a child without the descriptor")


def main(t):
    b = Bench(t)
    for name in ("two", "two/db", "two/web"):
        os.mkdir(b.b.path(name))
    cases = [
        (nested, "shared", "flock -s f", "f", "for i in {1..50}; do flock -s f true; done"),
        (nested, "polling", "flock -s f", "f", "until flock -sn f true; do sleep 0.1; done"),
        (nested, "fcntl", "flock -s f", "f", f'{sys.executable} -c "{LOCKF_SHARED}" f'),
        (nested, "flock-in-run", f"{b.run} outer --", ".holdfast", "flock inner true"),
        (nested, "run-in-flock", "flock outer", ".holdfast", f"{b.run} inner -- true"),
        (overtaking_backs_off, "once-shared", f"{b.run} --shared f --", "flock f", "f"),
        (overtaking_backs_off, "once-tree", f"{b.run} job$$ --", "flock .holdfast", ".holdfast"),
        (overtaking_backs_off, "once-pool", f"{b.run} --any p q --", f"{b.run} p q --", "p"),
        (two_tree_waiters_cause_no_deadlock,),
        (empty_directory_does_not_block_a_tree_lock,),
        (lock_in_own_tree_fails, "under-run", f"{b.run} --tree . -- flock job true", "Resource deadlock avoided"),
        (lock_in_own_tree_fails, "run-under", f"flock .holdfast {b.run} job -- true", "would wait for itself"),
        (fcntl_in_own_tree_fails_with_edeadlk, "flock"),
        (fcntl_in_own_tree_fails_with_edeadlk, "lease"),
        (other_child_waits,),
    ]
    with concurrent.futures.ThreadPoolExecutor(len(cases)) as pool:
        for future in [pool.submit(function, b, *arguments) for function, *arguments in cases]:
            future.result()


run_case(main)

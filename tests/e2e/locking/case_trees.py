#!/usr/bin/python3
"""Tree locks acquired by holdfast run --tree conflict with every way of locking a file in the directory."""
# seconds: 10
# sanitized: no
import fcntl
import os
import shutil
import subprocess
import time

from case_run import mentions
from cluster import check, equal, run_case, wait_for

PATIENT = ["--ttl", "10m", "--timeout", "60s"]
PATIENCE_S = 1.5  # A waiter keeps later requests back for at least this long.


class Bench:
    def __init__(self, t):
        t.need_root()
        t.need_fuse()
        # Ordinary users may be unable to reach the build.
        self.holdfast = shutil.copy(t.program("holdfast"), t.directory)
        above = t.directory
        while above != "/":
            if not os.stat(above).st_mode & 0o001:
                os.chmod(above, os.stat(above).st_mode | 0o011)
            above = os.path.dirname(above)
        self.cluster = t.cluster(1).start()
        self.mount = self.cluster.mount("a", options="ttl=10m,timeout=60s,session_ttl=10m")
        wait_for("the level of tree locks", 60, lambda: self.cluster.cli_json("status")["level"] >= 3, 0.1)
        os.mkdir(self.path("deploy"))
        os.mkdir(self.path("deploy/web"))

    def path(self, name):
        return self.mount.path(name)

    def run(self, *words, terminal=subprocess.PIPE):
        """Start a process that holds locks until it reads a line or EOF from stdin."""
        argv = [self.holdfast, "run", *PATIENT, *words, "--", "sh", "-c", "echo locked; read line"]
        return subprocess.Popen(argv, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=terminal)

    def try_run(self, *words, user=0):
        argv = [self.holdfast, "run", *PATIENT, "--wait", "0", *words, "--", "true"]
        done = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False, user=user, group=user,
                              extra_groups=[])
        return done.returncode, done.stderr


def end(p):
    out, _ = p.communicate("\n", timeout=60)
    equal(p.returncode, 0, "end of holdfast run")
    return out


def tree_lock_blocks_locks_inside(b):
    """Every way of locking a file in the tree fails as if the file were locked."""
    holder = b.run("--tree", b.path("deploy"))
    equal(holder.stdout.readline(), "locked\n", "the holder")
    try:
        os.close(os.open(b.path("deploy/web/new"), os.O_CREAT | os.O_EXCL | os.O_RDWR))
        check(False, "O_EXCL in a locked tree")
    except FileExistsError:
        pass
    fd = os.open(b.path("deploy/web/job"), os.O_CREAT | os.O_RDWR)
    for lock in (fcntl.flock, fcntl.lockf):
        try:
            lock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            check(False, f"{lock.__name__} in a locked tree")
        except BlockingIOError:
            pass
    code, why = b.try_run(b.path("deploy/web/job"))
    check(code == 75 and mentions(why, "deploy"), f"another run: {code}, {why}")
    shown = subprocess.run([b.holdfast, "show", b.path("deploy/web/new")], capture_output=True, text=True, check=False)
    equal(shown.returncode, 66, "show of a free lock in there")
    check(mentions(shown.stderr, "deploy"), f"the message does not name the tree: {shown.stderr}")
    with open(b.path("elsewhere"), "w", encoding="utf-8") as f:
        f.write("a file\n")
    code, why = b.try_run("--tree", b.path("deploy/web"))
    equal(code, 75, "a tree in it")
    equal(b.try_run(b.path("elsewhere"))[0], 0, "a lock outside the tree")
    equal(b.try_run("--tree", b.mount.dir)[0], 2, "the whole mount")
    link = os.path.join(b.mount.cluster.test.directory, ".holdfast")
    os.symlink(b.path("another"), link)
    equal(b.try_run("--tree", os.path.dirname(link))[0], 78, "a directory elsewhere, with a link to a lock")
    os.unlink(link)
    for words, wanted in ((("deploy", "deploy/web"), (2, b.path("deploy/web"))),
                          (("deploy/.holdfast",), (2, "--tree")),
                          (("elsewhere",), (1, "directory"))):
        code, why = b.try_run("--tree", *map(b.path, words))
        check(code == wanted[0] and wanted[1] in why, f"--tree {words}: {code}, {why}")
    equal(sorted(os.listdir(b.path("deploy"))), [".holdfast", "web"], "the directory")
    equal(b.mount.read(".holdfast/locks/deploy/.holdfast")["note"], "sh", "the holder's note")
    end(holder)
    fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
    os.close(fd)


def tree_lock_waits_in_order(b):
    """A tree lock waits for the holders inside the tree, and later requests queue behind it."""
    fd = os.open(b.path("deploy/web/job"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    began = time.monotonic()
    tree = b.run("--tree", b.path("deploy"))
    wait_for("it to wait", 60, lambda: b.cluster.cli_json("status")["waiters"] == 1, 0.05)
    later = b.run(b.path("deploy/other"))
    wait_for("the later one to wait", 60,
             lambda: b.cluster.cli_json("status")["waiters"] == 2 or time.monotonic() > began + PATIENCE_S, 0.05)
    fcntl.flock(fd, fcntl.LOCK_UN)
    os.close(fd)
    if time.monotonic() > began + PATIENCE_S:  # On a slow machine either order is correct.
        for process in (tree, later):
            process.stdin.close()
        equal([process.stdout.read() for process in (tree, later)], ["locked\n"] * 2, "both requests")
        return
    equal(tree.stdout.readline(), "locked\n", "the tree")
    equal(b.cluster.cli_json("status")["waiters"], 1, "number of waiters")
    end(tree)
    equal(later.stdout.readline(), "locked\n", "the later one")
    end(later)


def holder_overtakes_a_tree_waiter(b):
    """A tree waiter does not block a script that holds one lock in the tree from acquiring another."""
    first, second = b.path("deploy/web/first"), b.path("deploy/second")
    for script in (f"exec 8>{first} 9>{second}; flock 8; echo has one; read line; flock -w 60 9",
                   f"flock {first} sh -c 'echo has one; read line; flock -w 60 {second} true'",
                   f"mkdir {first}.lock; echo has one; read line; mkdir {second}.lock; s=$?; rmdir {first}.lock "
                   f"{second}.lock; exit $s",
                   f"{b.holdfast} run {first} -- sh -c 'echo has one; read line; {b.holdfast} run --wait 60 {second} "
                   "-- true'"):
        holder = subprocess.Popen(["bash", "-c", script], text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        equal(holder.stdout.readline(), "has one\n", script)
        began = time.monotonic()
        tree = b.run("--tree", b.path("deploy"))
        wait_for("the tree to be waited for", 60, lambda: b.cluster.cli_json("status")["waiters"] == 1, 0.05)
        refused = subprocess.run(["flock", "-n", second, "true"], check=False).returncode == 1
        check(refused or time.monotonic() > began + PATIENCE_S, "an unrelated process overtook the waiter")
        holder.communicate("\n", timeout=60)
        equal(holder.returncode, 0, script)
        equal(tree.stdout.readline(), "locked\n", "the tree")
        end(tree)


def run_names_the_holder(b):
    """On a terminal, `run` names the holder that it waits for."""
    tree, job, other = ["--tree", b.path("deploy")], [b.path("deploy/web/job")], [b.path("deploy/other")]
    for first, second, named in ((tree, job, [job[0], "deploy"]), (tree, [*job, *other], [job[0], "deploy"]),
                                 (tree, tree, [tree[1]]), (job, tree, [tree[1], "deploy/web/job"])):
        holder = b.run(*first)
        equal(holder.stdout.readline(), "locked\n", "the holder")
        master, slave = os.openpty()
        waiter = b.run(*second, terminal=slave)
        os.close(slave)
        with os.fdopen(master) as terminal:
            line = terminal.readline()
            check(all(mentions(line, word) for word in (*named, "sh")), f"{named} and the holder's command: {line}")
            end(holder)
            equal(waiter.stdout.readline(), "locked\n", "output of the waiter")
            end(waiter)
            try:
                equal(terminal.readline(), "", "remaining terminal output")
            except OSError:  # The terminal was closed.
                pass


def shared_directory_cannot_be_locked(b):
    """A user cannot lock the tree of a shared directory such as /tmp."""
    os.mkdir(b.path("public"))
    os.chmod(b.path("public"), 0o1777)
    os.mkdir(b.path("open"))
    os.chmod(b.path("open"), 0o777)
    equal(b.try_run("--tree", b.path("public"))[0], 0, "its owner")
    code, why = b.try_run("--tree", b.path("public"), user=65534)
    check(code == 77, f"another user in a sticky directory: {code}, {why}")
    code, why = b.try_run("--tree", b.path("open"), user=65534)
    check(code == 0, f"another user in a world-writable directory: {code}, {why}")


def main(t):
    b = Bench(t)
    tree_lock_blocks_locks_inside(b)
    tree_lock_waits_in_order(b)
    holder_overtakes_a_tree_waiter(b)
    run_names_the_holder(b)
    shared_directory_cannot_be_locked(b)


run_case(main)

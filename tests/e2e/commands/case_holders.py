#!/usr/bin/python3
"""`ls`, `show` and `top` name the user, program and host of every holder and waiter, and fit the terminal."""
# seconds: 10
import contextlib
import fcntl
import os
import pwd
import re
import shutil
import socket
import subprocess

from cluster import check, equal, run_case, wait_for
from listed_holders import listed, on_terminal
from screen import Screen

NOBODY = pwd.getpwuid(65534).pw_name
UNLISTED_UID = 3999999
# Takes a lock in each way that a mount offers, and holds them until its input ends.
LOCKER = """#!/usr/bin/python3
import fcntl, os, sys
os.chdir(sys.argv[1])
os.open("excl", os.O_CREAT | os.O_EXCL | os.O_WRONLY)
os.link("excl", "link")
os.mkdir("dir.lock")
os.symlink("target", "symlink.lock")
fcntl.flock(os.open("flock", os.O_CREAT | os.O_RDWR, 0o666), fcntl.LOCK_EX)
fcntl.lockf(os.open("posix", os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
print("held", flush=True)
sys.stdin.read()
"""


def as_user(uid):
    return ["setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups"]


def script(t, name, text):
    path = os.path.join(t.directory, name)
    with open(path, "w", encoding="utf-8") as f:
        f.write(text)
    os.chmod(path, 0o755)
    return path


@contextlib.contextmanager
def running(*argv):
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.terminate()


def names(entry):
    return entry["user"], entry["program"]


def mount_holders_are_named(t, c, m):
    with running(*as_user(65534), script(t, "backup.py", LOCKER), m.dir) as locker:
        equal(locker.stdout.readline(), "held\n", "the locker's output")
        for name in "excl", "link", "dir.lock", "symlink.lock", "flock", "posix":
            equal(names(listed(c, name)), (NOBODY, "backup.py"), f"the holder of {name}")
        holder = f"{NOBODY}: backup.py ({locker.pid}) on web1"
        check(holder in c.cli("show", "flock").stdout, "show names the holder")
        check(not {"user", "program"} & set(m.read("excl")), "the text of a lock file has no new keys")
        with contextlib.closing(Screen([t.program("holdfast"), "top", "flock", "--cluster", c.addresses()],
                                       width=120)) as s:
            s.wait("the holder in top", lambda s: holder in s.text())
            with running("flock", m.path("flock"), "true") as waiter:
                equal(names(listed(c, "flock", "waiters")), ("root", "flock"), "the waiter")
                who = f"root: flock ({waiter.pid}) on web1"
                check(any(who in line for line in on_terminal(t, c, 80, "show", "flock")), "show names the waiter")
                s.wait("the waiter in top", lambda s: who in s.text())
            s.size(80, 24)
            s.type("h")
            s.wait("the help", lambda s: not s.shrinking and "quit" in s.text() and "any key" in s.line(-1))
            check("…" not in "".join(s.text().splitlines()[3:]), f"the help is truncated: {s.text()}")
        check("backup.py" not in c.cli("top").stdout + c.cli("ls").stdout, "output to a pipe has changed")
    with running(*as_user(UNLISTED_UID), "flock", m.path("unlisted"), "cat"):
        equal(names(listed(c, "unlisted")), (str(UNLISTED_UID), "flock"), "a user without a name")


def renamed_process_shows_its_new_name(t, c, m):
    """The mount notices a new name of a process that it has cached, and displays escape it."""
    with open("/proc/self/comm", "w", encoding="utf-8") as f:
        f.write("a\x1b[2Jb")
    with open(m.path("renamed"), "w", encoding="utf-8") as f:
        def has_new_name():
            fcntl.flock(f, fcntl.LOCK_UN)
            fcntl.flock(f, fcntl.LOCK_EX)
            return listed(c, "renamed")["program"] == "a\x1b[2Jb"
        wait_for("the new name", 60, has_new_name)
        check("root: a\\x1b[2Jb (" in c.cli("show", "renamed").stdout, "show escapes the name")
        check("root: a\\x1b[2Jb (" in on_terminal(t, c, 80, "ls", "renamed")[1], "ls escapes the name")


def cli_holders_are_named(t, c, m, holdfast):
    job = script(t, "a-command-with-a-name-of-more-than-32-bytes", "#!/bin/sh\nexec cat\n")
    with running(*as_user(65534), holdfast, "run", m.path("run"), "--", job, "secret"):
        equal(names(listed(c, "run")), (NOBODY, os.path.basename(job)[:32]), "the holder of `run`")
    path = "jobs/" + "x" * 100 + "/end"
    deploy = script(t, "deploy.sh", '#!/bin/sh\n"$@"\nexit $?\n')
    subprocess.run([deploy, holdfast, "acquire", path, "--ttl", "10m", "--note", "release 4.2", "--cluster",
                    c.addresses()], check=True, capture_output=True, timeout=60)
    wait_for("the session to end", 60, lambda: listed(c, path)["host"] == "")
    hold = listed(c, path)
    equal((*names(hold), hold["origin_host"]), ("root", "deploy.sh", socket.gethostname()), "the holder of `acquire`")
    for width in 80, 120:
        lines = on_terminal(t, c, width, "ls", "jobs/")
        equal(len(lines), 2, f"lines of ls at {width} columns: {lines}")
        check(re.search(rf"x/end .* root: deploy.sh \({hold['pid']}\) on .* release 4.2$", lines[1]), lines[1])
    equal([line.split()[-3:] for line in c.cli("ls", "jobs/").stdout.splitlines()],
          [["HOST", "PID", "OWNER"], [socket.gethostname(), str(hold["pid"]), hold["owner"]]], "ls to a pipe")


def paths_have_priority(t, c, m):
    """At 80 columns, similar paths stay distinct and a truncated holder keeps its host."""
    paths = [f"deploy/{stage}/payments-worker" for stage in ("production", "staging")]
    for path in paths:
        c.cli("acquire", path, "--ttl", "10m", "--note", "release 2026.12.3, ticket 4821")
    with running("flock", m.path("deploy/z"), "cat"):
        listed(c, "deploy/z")
        lines = on_terminal(t, c, 80, "ls", "deploy/")
        equal([line.split()[0] for line in lines[1:3]], paths, "the paths in ls")
        check("WAITERS" in lines[0] and "release" in lines[1] and " web1" in lines[3], f"ls: {lines}")
        with contextlib.closing(Screen([t.program("holdfast"), "top", "deploy/", "--cluster", c.addresses()],
                                       width=80)) as s:
            s.wait("the paths and the host in top",
                   lambda s: all(text in s.text() for text in ("ion/payments", "ing/payments", "release", " web1")))
    path = "long/" + "x" * 55
    c.cli("acquire", path, "--ttl", "10m")
    equal(on_terminal(t, c, 80, "ls", "long/")[1].split()[0], path, "a path of 60 characters")


def main(t):
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    holdfast = shutil.copy(t.program("holdfast"), t.directory)  # Other users may be unable to reach the build.
    c = t.cluster(1).start()
    m = c.mount("a", options="allow_other,host=web1,ttl=10m,timeout=60s")
    mount_holders_are_named(t, c, m)
    renamed_process_shows_its_new_name(t, c, m)
    cli_holders_are_named(t, c, m, holdfast)
    paths_have_priority(t, c, m)


if __name__ == "__main__":
    run_case(main)

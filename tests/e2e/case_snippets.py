#!/usr/bin/python3
"""The examples of docs/guides/locking-from-code.md, taken from there and run on two mounts."""
# seconds: 35
# sanitized: no
import fcntl
import os
import re
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "lib"))
import telemetry  # noqa: E402
from cluster import check, equal, run_case, wait_for  # noqa: E402
from lockers import LONG_LIVED, PATIENCE_S, need_programs, nothing_left  # noqa: E402

PAGE = os.path.join(HERE, "..", "..", "docs", "guides", "locking-from-code.md")
LANGUAGES = {"sh", "python", "go", "java", "js"}
INHERITED = {"sh", "python", "go"}  # The work has the lock file open, too.
QUEUE = LANGUAGES - {"java", "js"}  # These wait in the cluster's queue; the others poll.

# The work under the lock: the other host sees the lock held with the token that we were given; one is
# added to a number, slowly.
WORK = """#!/bin/sh
set -e
grep -qx "token=$1" "$OTHER/job"
while [ -e stay ]; do : >working; sleep 0.05; done
read -r n <count
sleep 0.01
echo $((n + 1)) >count
"""


def snippets():
    with open(PAGE) as f:
        found = re.findall(r"^```(?!console)(\w+)\n(.*?)^```$", f.read(), re.M | re.S)
    equal(sorted(language for language, _ in found), sorted(LANGUAGES), "languages of the examples")
    return dict(found)


class Snippet:
    """One language's snippet, made ready to run on any mount."""

    def __init__(self, t, language, text, mounts):
        self.language = language
        self.directory = os.path.join(t.directory, language)
        self.commands = {m.name: self.prepare(m, text) for m in mounts}

    def prepare(self, mount, text):
        """Write it down, compile it if need be; the command that runs it."""
        directory = os.path.join(self.directory, mount.name)
        os.makedirs(directory)
        check("/locks/job" in text, f"the {self.language} snippet does not lock /locks/job")
        source = os.path.join(directory, "Job." + self.language)
        with open(source, "w") as f:
            f.write(text.replace("/locks/", mount.dir + "/"))
        if self.language == "go":
            program = os.path.join(directory, "job")
            env = dict(os.environ, GOCACHE=os.path.join(self.directory, "cache"), GO111MODULE="off", CGO_ENABLED="0",
                       GOPATH=os.path.join(self.directory, "path"), GOFLAGS="", GOTOOLCHAIN="local")
            subprocess.run(["go", "build", "-o", program, source], check=True, timeout=300, env=env)
            return [program]
        if self.language == "java":
            subprocess.run(["javac", "-d", directory, source], check=True, timeout=300)
            return ["java", "-Xshare:auto", "-XX:TieredStopAtLevel=1", "-cp", directory, "Job"]
        return [{"sh": "sh", "python": sys.executable, "js": "node"}[self.language], source]

    def start(self, mount, other):
        return subprocess.Popen(self.commands[mount.name], cwd=self.directory, stdin=subprocess.DEVNULL,
                                env=dict(os.environ, OTHER=other.dir))

    def put_work(self):
        path = os.path.join(self.directory, "work")
        with open(path, "w") as f:
            f.write(WORK)
        os.chmod(path, 0o755)
        self.set_count(0)

    def set_count(self, n):
        with open(os.path.join(self.directory, "count"), "w") as f:
            f.write(f"{n}\n")

    def count(self):
        with open(os.path.join(self.directory, "count")) as f:
            return int(f.read() or 0)  # Empty: it is being written.


def lookups(port):
    """Return the number of lookups that a mount has served.  Asking over HTTP causes no lookup."""
    found = re.search(r'_duration_seconds_count\{operation="lookup"\} (\d+)', telemetry.get(port, "/metrics")[2])
    return int(found[1]) if found else 0


def waits_and_works(snippet, a, b, port):
    """Somebody on another host has the lock: it waits, then works."""
    fd = os.open(b.path("job"), os.O_CREAT | os.O_RDWR)
    fcntl.flock(fd, fcntl.LOCK_EX)
    before = lookups(port)
    p = snippet.start(a, b)
    if snippet.language in QUEUE:
        wait_for(f"{snippet.language} to wait", PATIENCE_S, lambda: b.read("job")["waiters"] == "1")
    else:
        wait_for(f"{snippet.language} to retry", PATIENCE_S, lambda: lookups(port) >= before + 5)
    equal((p.poll(), snippet.count()), (None, 0), f"{snippet.language}: status and work done while the lock was held")
    os.close(fd)
    equal(p.wait(PATIENCE_S), 0, f"{snippet.language}: exit status")
    equal(snippet.count(), 1, f"{snippet.language}: work done")
    wait_for(f"{snippet.language} to have let go", PATIENCE_S, lambda: a.read("job") is None)


def killed_at_work(snippet, a, b):
    """The program is killed, and its work goes on: with the lock, where that can be."""
    stay, working = (os.path.join(snippet.directory, name) for name in ("stay", "working"))
    snippet.set_count(0)
    with open(stay, "w"):
        pass
    p = snippet.start(a, b)
    wait_for(f"{snippet.language} to work", PATIENCE_S, lambda: os.path.exists(working))
    p.kill()
    p.wait()
    fd = os.open(b.path("job"), os.O_CREAT | os.O_RDWR)
    if snippet.language in INHERITED:
        try:
            fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB)
            check(False, f"{snippet.language}: others got the lock beside the work")
        except BlockingIOError:
            pass
    else:
        fcntl.flock(fd, fcntl.LOCK_EX)
    equal(snippet.count(), 0, f"{snippet.language}: work done before it may")
    os.unlink(stay)
    fcntl.flock(fd, fcntl.LOCK_EX)
    wait_for(f"the work of {snippet.language} to end", PATIENCE_S, lambda: snippet.count() == 1)
    os.close(fd)
    wait_for(f"{snippet.language} to have let go", PATIENCE_S, lambda: a.read("job") is None)


def all_together(found, a, b):
    """All languages at once, on both mounts, add to one number."""
    first = found[0]
    first.set_count(0)
    for s in found[1:]:
        os.unlink(os.path.join(s.directory, "count"))
        os.symlink(os.path.join(first.directory, "count"), os.path.join(s.directory, "count"))
    running = [(s, s.start(m, other)) for s in found for m, other in ((a, b), (b, a)) for _ in range(2)]
    for s, p in running:
        equal(p.wait(PATIENCE_S), 0, f"{s.language}: exit status among others")
    equal(first.count(), len(running), "work done by all together")


THREADS = """public class Threads {
    public static void main(String[] args) {
        for (int i = 0; i < 4; i++)
            new Thread(() -> { try { Job.main(args); } catch (Exception e) { System.exit(1); } }).start();
    }
}"""


def java_threads_exclude_each_other(snippet, a, b):
    source = os.path.join(snippet.directory, "Threads.java")
    with open(source, "w") as f:
        f.write(THREADS)
    snippet.commands[a.name][-1] = source
    snippet.set_count(0)
    equal((snippet.start(a, b).wait(PATIENCE_S), snippet.count()), (0, 4), "exit status and work done by four threads")


def main(t):
    t.need_root()
    t.need_fuse()
    need_programs({"go": "golang-go", "javac": "default-jdk-headless", "node": "nodejs"})
    c = t.cluster(3).start()
    port = t.free_port("127.0.0.1")
    a = c.mount("a", options=LONG_LIVED + f",host=host-a,http=127.0.0.1:{port}")
    b = c.mount("b", options=LONG_LIVED + ",host=host-b")
    found = [Snippet(t, language, text, (a, b)) for language, text in snippets().items()]
    for s in found:
        s.put_work()
        waits_and_works(s, a, b, port)
        killed_at_work(s, a, b)
    all_together(found, a, b)
    java_threads_exclude_each_other(next(s for s in found if s.language == "java"), a, b)
    nothing_left(c)


run_case(main)

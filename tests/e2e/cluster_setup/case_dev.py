#!/usr/bin/python3
"""`holdfast dev`: a temporary cluster that works for any user and leaves nothing behind."""
# seconds: 10
import contextlib
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import urllib.request

from cluster import check, equal, mounts_below, run_case, wait_for
from mountlib import fuse_for_all

TIMEOUT_S = 60
UNKNOWN_USER = ["setpriv", "--reuid=54321", "--regid=54321", "--clear-groups"]  # Has no passwd entry.
DAEMONS = ("holdfastd", "holdfast-gateway", "mount.holdfast")
PATH = "/usr/bin:/bin"


def process_tree(pid):
    """Return {pid: name} for a process and its descendants."""
    with open(f"/proc/{pid}/comm") as name, open(f"/proc/{pid}/task/{pid}/children") as children:
        tree = {pid: name.read().strip()}
        for child in children.read().split():
            tree.update(process_tree(int(child)))
    return tree


def is_running(pid):
    try:
        with open(f"/proc/{pid}/stat") as f:
            return f.read().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


class Dev:
    """A running `holdfast dev` with a private TMPDIR."""

    def __init__(self, t, *arguments, prefix=(), program=None, env=None, name="tmp"):
        self.tmp = tempfile.mkdtemp(prefix=name, dir=t.directory)
        os.chmod(self.tmp, 0o1777)
        self.process = subprocess.Popen(
            [*prefix, program or t.program("holdfast"), "dev", *arguments], cwd="/", text=True, start_new_session=True,
            env={"PATH": PATH, "TMPDIR": self.tmp, **(env or {})}, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.PIPE)
        self.tree = {}
        self.output = ""
        self.variables = {}

    def ready(self, marker="Ctrl-C"):
        while marker not in self.output:
            line = self.process.stdout.readline()
            if not line:
                check(False, f"dev exited early: {self.output}{self.process.stderr.read()}")
            self.output += line
        self.variables = dict(shlex.split(line)[1].split("=", 1) for line in self.output.splitlines()
                              if line.startswith("export "))
        self.tree = process_tree(self.process.pid)
        return self

    def pid(self, name):
        return next(pid for pid, comm in self.tree.items() if comm == name[:15])

    def finish(self, status, stdin=None):
        """Wait for the exit, and check that nothing is left.  Return the remaining stdout and stderr."""
        def leftovers():
            return [name for pid, name in self.tree.items() if is_running(pid)] + os.listdir(self.tmp)

        output, errors = self.process.communicate(stdin, timeout=TIMEOUT_S)
        equal(self.process.returncode, status, f"exit status of {self.process.args}: {errors}")
        if status == -signal.SIGKILL or "supervisor" in errors:
            wait_for("the cleanup after SIGKILL", TIMEOUT_S, lambda: not leftovers())
        equal(leftovers() + mounts_below(self.tmp), [], "leftover processes, files and mounts")
        return output, errors


def get(url):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=TIMEOUT_S) as response:
        return response.read().decode()


def instances_are_independent(t):
    """Each instance is a separate cluster, and each kind of signal removes it."""
    endings = [(signal.SIGINT, 0), (signal.SIGTERM, 0), (signal.SIGHUP, 0), (signal.SIGKILL, -signal.SIGKILL)]
    instances = [Dev(t, name="it's,$x", env={"HOLDFAST_TLS": "/nonexistent"}) for _ in endings]
    with contextlib.ExitStack() as open_files:
        for dev in instances:
            variables = dev.ready().variables
            check("unset HOLDFAST_TLS\n" in dev.output, f"the inherited variable is not unset: {dev.output}")
            get(variables["HOLDFAST_URL"] + "/readyz")
            check("<html" in get(re.search(r"Web UI: (\S+)", dev.output)[1]), "the web UI")
            token = subprocess.check_output([t.program("holdfast"), "acquire", "job", "--ttl", "10m"], env=variables,
                                            text=True).strip()
            check(token in get(variables["HOLDFAST_URL"] + "/locks/job"), "the gateway shows the lock")
            held = open_files.enter_context(open(variables["HOLDFAST_MOUNT"] + "/job", "rb", buffering=0))
            check(f"token={token}\n".encode() in held.read(), "the mount shows the lock")
        for dev, (number, status) in zip(instances, endings):  # The open files keep the mounts busy.
            os.killpg(dev.process.pid, number)
            equal(dev.finish(status), ("", ""), f"output after {number.name}")
        with contextlib.suppress(OSError):  # close() fails on a mount that is gone.
            open_files.close()


def command_keeps_its_streams_and_status(t):
    output, _ = Dev(t, "--", "sh", "-c", 'cat; echo "$1"; exit 7', "sh", "--help").finish(7, stdin="input\n")
    equal(output, "input\n--help\n", "stdout belongs to the command")
    Dev(t, "--", "sh", "-c", "kill -USR1 $$").finish(128 + signal.SIGUSR1)
    for command, status in (("no-such-command", 127), ("/etc/passwd", 126)):
        check(f"cannot run {command}" in Dev(t, "--", command).finish(status)[1], f"the error for {command}")
    for arguments in (["true"], ["--"], ["--cluster", "127.0.0.1:1"], ["--listen-unauthenticated", "8080"],
                      ["--listen-unauthenticated", "127.0.0.1:0"]):
        Dev(t, *arguments).finish(2)
    # The cluster stays up while the command handles a forwarded signal.
    script = f"sleep 600 & trap '{t.program('holdfast')} acquire last && exit 9' TERM; echo started; wait"
    dev = Dev(t, "--", "sh", "-c", script).ready("started")
    dev.process.terminate()
    dev.finish(9)
    dev = Dev(t, "--", "sh", "-c", "sleep 600 & echo started; read line").ready("started")
    dev.finish(0, stdin="\n")
    dev = Dev(t, "--", "sh", "-c", "echo started; exec sleep 600").ready("started")
    dev.process.kill()
    dev.finish(-signal.SIGKILL)


def dead_component_fails_the_run(t):
    """The death of any part fails the run, even if the command then exits with 0."""
    script = "sleep 600 & trap 'exit 0' TERM; echo started; wait"
    for name in (*DAEMONS, "holdfast-dev"):
        dev = Dev(t, "--", "sh", "-c", script).ready("started")
        os.kill(dev.pid(name), signal.SIGKILL)
        errors = dev.finish(69)[1]
        check(f"{name if name in DAEMONS else 'supervisor process'} was killed" in errors, f"the cause: {errors}")
    dev = Dev(t).ready()
    os.kill(dev.pid("holdfastd"), signal.SIGKILL)
    dev.finish(69)


def mount_as_user(t, program):
    """An ordinary user mounts with fusermount3, and the mount disappears however the run ends."""
    nobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    script = f'unset HOLDFAST_CLUSTER; {program} run "$HOLDFAST_MOUNT/job" -- true && echo started && read line'
    for victim, status in ((None, 0), ("holdfast", -signal.SIGKILL), ("mount.holdfast", 69), ("holdfast-dev", 69)):
        dev = Dev(t, "--", "sh", "-c", script, prefix=nobody, program=program, name="long" * 50)
        check(mounts_below(dev.ready("started").tmp), "the user's mount")
        if victim:
            os.kill(dev.pid(victim), signal.SIGKILL)
            dev.process.wait(TIMEOUT_S)
        dev.finish(status, stdin=None if victim else "\n")


def works_for_a_restricted_user(t):
    """An installed copy, and a user without HOME, a passwd entry, a writable working directory or FUSE."""
    above = t.directory
    while above != "/":
        os.chmod(above, os.stat(above).st_mode | 0o011)
        above = os.path.dirname(above)
    for directory in ("bin", "sbin"):
        os.mkdir(f"{t.directory}/{directory}")
    program = shutil.copy(t.program("holdfast"), f"{t.directory}/bin")
    for name in DAEMONS:
        shutil.copy(t.program(name), f"{t.directory}/sbin")
    inherited = {"HOLDFAST_CLUSTER": "unix:/nonexistent", "HOLDFAST_MOUNT": "/nonexistent", "HOLDFAST_TLS": "/none",
                 "HOLDFAST_URL": "invalid", "MINE": "kept"}
    # A file that only root can open is refused up front; with /dev/null, mounting itself fails.
    for device in (tempfile.mkstemp(dir=t.directory)[1], "/dev/null"):
        prefix = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /dev/fuse && exec "$@"', device, *UNKNOWN_USER]
        output, errors = Dev(t, "--", "sh", "-c", f"{program} acquire job && env", prefix=prefix, program=program,
                             env=inherited, name="long" * 50).finish(0)
        equal(sorted(re.findall(r"^(HOLDFAST_\w+|MINE)=", output, re.M)), ["HOLDFAST_CLUSTER", "HOLDFAST_URL", "MINE"],
              "variables without a mount")
        check("without a FUSE mount" in errors and len(errors.splitlines()) == 2, f"messages: {errors}")
    with fuse_for_all():
        mount_as_user(t, program)
    os.remove(f"{t.directory}/sbin/holdfast-gateway")
    errors = Dev(t, "--", "true", program=program).finish(69)[1]
    check("holdfast-gateway is not installed" in errors, f"a missing program: {errors}")


def unusable_tmpdir_is_tolerated(t):
    too_long = os.path.join(t.directory, *["d" * 200] * 4)
    os.makedirs(too_long)
    for tmpdir in (too_long, "/nonexistent"):
        output, _ = Dev(t, "--", "sh", "-c", 'ls "$HOLDFAST_MOUNT/.holdfast/status"', env={"TMPDIR": tmpdir}).finish(0)
        check(not os.path.exists(output.partition("/locks/")[0]), f"the directory of {output} is left")


def unauthenticated_listener_serves_any_host_name(t):
    """--listen-unauthenticated, in a network namespace that has only a documentation address."""
    ip = shutil.which("ip", path=PATH + ":/usr/sbin:/sbin")
    setup = f'{ip} link set lo up && {ip} address add 192.0.2.1/32 dev lo && exec "$@"'
    listen = ("--listen-unauthenticated", "0.0.0.0:8080")
    dev = Dev(t, *listen, prefix=["unshare", "--net", "sh", "-c", setup, "sh"]).ready()
    inside = ["nsenter", f"--net=/proc/{dev.process.pid}/ns/net"]
    equal(dev.variables["HOLDFAST_URL"], "http://127.0.0.1:8080", "the local URL")

    def request(path, *options):
        body, _, status = subprocess.check_output(
            [*inside, "curl", "-sS", "--noproxy", "*", "--resolve", "any_name:8080:192.0.2.1", "-w", "\n%{http_code}",
             *options, f"http://any_name:8080{path}"], text=True, timeout=TIMEOUT_S).rpartition("\n")
        return int(status), body

    token = subprocess.check_output([*inside, t.program("holdfast"), "acquire", "job", "--ttl", "10m"],
                                    env={"PATH": PATH, **dev.variables}, text=True).strip()
    status, body = request("/locks/job")
    check(status == 200 and token in body, f"a request by host name: {status} {body}")
    equal(request("/ui", "--location")[0], 200, "the web UI by host name")
    equal(request("/locks/job", "-H", "Origin: http://any_name:8080")[0], 200, "a request of the web UI")
    equal(request("/locks/job", "-H", "Origin: http://other.example")[0], 403, "a request of another web page")
    errors = Dev(t, *listen, prefix=inside).finish(69)[1]
    check("0.0.0.0:8080" in errors and "in use" in errors, f"a port that is in use: {errors}")
    gateway = [*inside, t.program("holdfast-gateway"), "--listen", "0.0.0.0:8081", "--cluster",
               dev.variables["HOLDFAST_CLUSTER"]]
    for options, message in ((["--no-auth", "--insecure"], "loopback only"),
                             (["--no-auth", "--expose-unauthenticated"], "--insecure"),
                             (["--expose-unauthenticated", "--insecure", "--policy=p", "--passwords=p"], "--no-auth")):
        done = subprocess.run(gateway + options, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
        check(done.returncode == 2 and message in done.stderr, f"the gateway with {options}: {done.stderr}")
    dev.process.terminate()
    check("unauthenticated" in dev.finish(0)[1], "the warning")


def main(t):
    t.need_root()
    t.need_fuse()
    for number in (signal.SIGINT, signal.SIGHUP):  # The test runner may have been started with nohup.
        signal.signal(number, signal.SIG_DFL)
    instances_are_independent(t)
    command_keeps_its_streams_and_status(t)
    dead_component_fails_the_run(t)
    works_for_a_restricted_user(t)
    unusable_tmpdir_is_tolerated(t)
    unauthenticated_listener_serves_any_host_name(t)


run_case(main)

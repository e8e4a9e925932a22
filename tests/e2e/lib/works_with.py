"""Run the programs of docs/guides/existing-programs.md on two hosts, each with its line from that page.

The table "Tested programs" has a row for each program: its name, its line, the mounts that it supports, and what it
does if the lock is held.  A Program is a bash script in which LINE is replaced by that line.  Under the lock, it runs
`work` (tests/e2e/machine/work).  The hosts web1 and web2 have a default mount on /plain, a default mount with a
short TTL on /brief, and a `files` mount on /locks.
"""
import contextlib
import os
import re
import tempfile
import time
from dataclasses import dataclass, field

from cluster import Failed, check, equal, wait_for
from machines import Machines

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "..")
PAGE = os.path.join(ROOT, "docs", "guides", "existing-programs.md")
PATIENCE_S = 60  # Timeout for quick operations on a busy machine.
MOUNTS = {"any": ["/plain", "/locks"], "`files`": ["/locks"]}
NODE = "mkdir -p /var/lib/holdfast && exec holdfastd --insecure --id 1 --data /var/lib/holdfast/node" \
    " --member 1=web1:7000,web1:7100"
# Except on /brief, no lease or session expires during a test, so a lock that becomes free was released.
MOUNT = """
mkdir -p /locks /plain /brief
for options in /locks,files,ttl=10m /plain,ttl=10m /brief,ttl=4500ms; do
    until mount -t holdfast web1:7100 "${options%%,*}" -o "${options#*,},timeout=60s,session_ttl=10m"
    do sleep 0.1; done
done
until echo x >/locks/x && rm /locks/x; do sleep 0.1; done 2>/dev/null
cat /proc/[0-9]*/stat | cut -d' ' -f1 | xargs
"""


@dataclass
class Program:
    name: str  # In the table.
    script: str  # Holds the lock while `work` runs.
    waits: bool = False  # Whether the second instance waits.  Otherwise it exits with the status `refused`.
    refused: int = 1
    refused_by_pid: int = 0  # The status if the holder's PID happens to exist on the second host too.
    says: str = ""  # The second instance's message.  HOST is replaced by the holder's host.
    before: str = ""  # Run on both hosts.
    pid_file: str = ""  # A file in /locks that contains its creator's pid.
    # Whether the lock is the existence of a name.  If so, /brief replaces /plain, and the hold exceeds the TTL.
    has_lock_file: bool = False
    once_a_day: bool = False  # If true, the second run has nothing to do.
    after_kill: str = ""  # Cleanup to run after a kill, for locks that only the program itself removes.
    files: dict = field(default_factory=dict)  # Path: text with LINE.


def rows(heading="Tested programs"):
    """Return the rows of the table under this heading, as lists of cells."""
    with open(PAGE) as f:
        section = f.read().partition(f"\n## {heading}\n")[2].partition("\n## ")[0]
    lines = re.findall(r"^\|.*\|$", section, re.M)[2:]
    check(lines, f"{PAGE} has no table under '{heading}'")
    return [[c.strip().replace("\\|", "|") for c in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines]


def line_of(program):
    """The code of a program's row, and its mounts."""
    found = [row for row in rows() if row[0] == program.name]
    check(len(found) == 1, f"{PAGE} has {len(found)} rows for '{program.name}'")
    _, line, mount, meanwhile = found[0]
    code = re.search(r"`(.*?)`", line)
    check(code, f"{PAGE} has no line for '{program.name}'")
    status = re.search(r"status (\d+)", meanwhile)
    equal((meanwhile.startswith("waits"), int(status[1]) if status else program.refused),
          (program.waits, program.refused), f"{program.name}: does it wait, and its status, on the page and here")
    return code[1], ["/brief" if path == "/plain" and program.has_lock_file else path for path in MOUNTS[mount]]


class Host:
    """A machine where one program runs at a time."""

    def __init__(self, machine, directory):
        self.machine = machine
        self.name = machine.name
        self.directory = os.path.join(directory, machine.name)
        self.output = None
        self.command = None
        self.own = self.run(MOUNT, PATIENCE_S).split()  # Processes that belong to the host, not to a tested program.

    def path(self, name):
        return os.path.join(self.directory, name)

    def forget(self, *names):
        for name in names:
            if os.path.exists(self.path(name)):
                os.unlink(self.path(name))

    def run(self, script, seconds=PATIENCE_S, status=0):
        """Run a script to completion and return its output."""
        with tempfile.TemporaryFile("w+", errors="replace") as output:
            ended = self.machine.run(script, output).wait(seconds)
            output.seek(0)
            text = output.read()
        if status is not None and ended != status:
            raise Failed(f"{self.name}: {script}\nends with {ended}, not {status}:\n{text}")
        return text

    def begin(self, script):
        """Start the program that acquires the lock."""
        self.forget("works", "enough")
        self.output = tempfile.TemporaryFile("w+", errors="replace")
        self.command = self.machine.run(script, self.output)

    def works(self):
        """Return the pids of `work` and its ancestors if the program holds the lock."""
        try:
            with open(self.path("works")) as f:
                return f.read().split()
        except FileNotFoundError:
            return None

    def said(self):
        self.output.seek(0)
        return self.output.read()[-2000:]

    def wait_works(self, what):
        def has():
            if self.works():
                return True
            if self.command.wait(0) is not None and not self.works():
                raise Failed(f"{what}: ended with {self.command.status}:\n{self.said()}")
            return False

        wait_for(what, PATIENCE_S, has)

    def wait_ended(self, what):
        status = self.command.wait(PATIENCE_S)
        if status is None:
            raise Failed(f"{what}: still runs:\n{self.said()}")
        return status

    def end(self, what):
        """Let `work` finish, so that the program exits normally."""
        with open(self.path("enough"), "w"):
            pass
        equal(self.wait_ended(what), 0, f"{what}: exit status; output:\n{self.said()}")

    def kill(self):
        """Send SIGKILL to every process that the program started."""
        self.run(f'for p in /proc/[0-9]*; do p=${{p#/proc/}}; case " {" ".join(self.own)} $$ " in *" $p "*) ;;'
                 ' *) kill -9 "$p" 2>/dev/null ;; esac; done; true')
        self.wait_ended("a killed program")


def keep_out(program, what, holder, other, script):
    """While one instance holds the lock, the other waits or exits with its conflict status."""
    other.begin(script)
    if program.waits:
        end = time.monotonic() + 0.5
        while time.monotonic() < end:
            check(not other.works(), f"{what}: two have it")
            check(other.command.wait(0.02) is None, f"{what}: the second one does not wait:\n{other.said()}")
    else:
        status = other.wait_ended(f"{what}: the second one")
        refused = status if status and status == program.refused_by_pid else program.refused
        equal((status, other.works()), (refused, None), f"{what}: the second instance; output:\n{other.said()}")
        check(program.says.replace("HOST", holder.name) in other.said(), f"{what}: wrong output:\n{other.said()}")
    check(holder.works(), f"{what}: the first one has it no more:\n{holder.said()}")


def wait_next(program, what, other, script):
    """Wait for the other instance to acquire the released lock."""
    began = time.monotonic()
    if not program.waits:
        other.begin(script)
    while not other.works():
        if other.command.wait(0.02) is not None and not other.works():
            check(not program.waits and time.monotonic() < began + PATIENCE_S,
                  f"{what}: the next one ends with {other.command.status}:\n{other.said()}")
            other.begin(script)
        check(time.monotonic() < began + PATIENCE_S, f"{what}: the next one waits in vain:\n{other.said()}")
    return time.monotonic() - began


def check_pid(program, what, holder, other, mount):
    if program.pid_file:
        pid = other.run(f"cat {mount}/{program.pid_file}").strip()
        check(pid in holder.works(), f"{what}: the PID file contains {pid!r}, not one of {holder.works()}")


def try_program(program, hosts, line, mount):
    """The program holds the lock on one host and exits, then holds it on the other and is killed."""
    def put_in(text):
        return re.sub(r"/locks\b", mount, text.replace("LINE", line))

    one, two = hosts
    what = f"{program.name} on {mount}"
    script = put_in(program.script)
    began = time.monotonic()
    one.run(f"rm -rf {mount}/*")
    for host in hosts:
        for path, text in program.files.items():
            host.machine.write(path, put_in(text))
        host.run(put_in(program.before))

    one.begin(script)
    one.wait_works(f"{what}: the first one")
    if mount == "/brief":  # The program holds its lock until a later lease has expired.
        two.run("(set -C; : >/brief/timer); while [ -e /brief/timer ]; do sleep 0.1; done")
    check_pid(program, what, one, two, mount)
    keep_out(program, what, one, two, script)
    one.end(f"{what}: the first one")
    if program.once_a_day:
        two.begin(script)
        equal((two.wait_ended(what), two.works()), (0, None), f"{what}: on the same day:\n{two.said()}")
        two.run(put_in(program.before))
    wait_next(program, what, two, script)

    check_pid(program, what, two, one, mount)
    keep_out(program, what, two, one, script)
    two.kill()
    if program.after_kill:
        two.begin(put_in(program.after_kill))
    free_s = wait_next(program, f"{what}: after kill -9", one, script)
    one.end(f"{what}: the last one")
    if program.after_kill:
        equal(two.wait_ended(what), 0, f"{what}: exit status of the one that cleaned up")
    print(f"{what}: {time.monotonic() - began:.1f} s; after kill -9 the next one had it in {free_s:.1f} s")


@contextlib.contextmanager
def two_hosts(t, prepare=lambda machine: None):
    """Start web1 and web2 with their mounts.  `prepare` has the setup for each machine."""
    with Machines(t, ["web1", "web2"]) as machines:
        for machine in machines.values():
            prepare(machine)
        with tempfile.TemporaryFile("w+") as log:
            machines["web1"].run(NODE, log)
            yield [Host(machine, os.path.join(t.directory, "machines")) for machine in machines.values()]


def run(t, programs, prepare=lambda machine: None):
    """Try the programs that were named, or all."""
    equal(set(t.arguments) - {program.name for program in programs}, set(), "unknown programs")
    with two_hosts(t, prepare) as hosts:
        for program in programs:
            if not t.arguments or program.name in t.arguments:
                line, mounts = line_of(program)
                for mount in mounts:
                    try_program(program, hosts, line, mount)

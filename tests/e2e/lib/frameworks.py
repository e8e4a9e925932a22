"""Run the code blocks of the guide "Use your framework" as an application on two hosts."""
import os
import re
import shutil
import signal
from datetime import datetime
from pathlib import Path

from cluster import Process, check, wait_for
from example_table import ROOT, blocks, only

FIXTURES = ROOT / "tests/e2e/frameworks"
ADAPTERS = ROOT / "docs/examples/frameworks"
LIMIT_S = 120
# The task reads the flag before it records its run, so a recorded long run lasts until the flag is removed.
# A local lock detects overlapping runs.
WORK = """
exec 9>../running
flock -n 9 || echo "${PWD##*/}" >>../overlaps
if [ -e ../long ]; then
    echo $$ >pid
    echo "${PWD##*/}" | tee -a ../runs >>../long-runs
    while [ -e ../long ]; do sleep 0.1 9>&-; done
else
    echo "${PWD##*/}" >>../runs
fi
"""


def snippet(part, replacements):
    """Return the guide's code block that contains `part`, with the test's paths and durations."""
    code = only(blocks("docs/guides/frameworks.md"), part)
    for old, new in replacements.items():
        check(old in code, f"the guide's block with {part!r} does not contain {old!r}; update the test")
        code = code.replace(old, new)
    return code


def in_system(t, argv):
    """Return a command that runs `argv` in the root file system $HOLDFAST_TEST_ROOTFS, or on this host if it is unset.

    The checkout, the build and the test's directory have the same paths there."""
    rootfs = os.environ.get("HOLDFAST_TEST_ROOTFS")
    if not rootfs:
        return list(argv)
    shared = [str(ROOT), os.path.abspath(t.build), t.directory]
    return ["unshare", "--mount", str(FIXTURES / "enter"), rootfs, *shared, "--", *argv]


def inline_code(part):
    """Return the guide's inline code that contains `part`."""
    return only(re.findall(r"`([^`\n]+)`", (ROOT / "docs/guides/frameworks.md").read_text()), part)


class Application:
    """A project directory for each of the hosts a and b.  The task is the command `sh work`."""

    def __init__(self, gateway, name):
        self.gateway, self.t, self.name = gateway, gateway.test, name
        self.root = Path(self.t.directory, "applications", name)
        self.long = self.root / "long"
        for host in "ab":
            shutil.copytree(ADAPTERS, self.root / host)
            (self.root / host / "work").write_text(WORK)
        for log in "runs", "long-runs", "overlaps":
            (self.root / log).touch()

    def start(self, host, argv, **env):
        argv = ["setsid", "env", "-C", str(self.root / host), *in_system(self.t, argv)]
        return Process(self.t, f"{self.name}-{host}", argv, env)

    def runs(self, log="runs"):
        """Return the host of each run so far."""
        return (self.root / log).read_text().split()

    def task_pid(self, host):
        """Return the process ID of the shell of the host's latest long run."""
        return int((self.root / host / "pid").read_text())

    def locks(self):
        """Return the application's locks, without the claims of periods."""
        locks = self.gateway.get(f"/locks?prefix={self.name}/").json["locks"]
        return [lock for lock in locks if ".period-" not in lock["lock_id"]]

    def expiry(self):
        """Return the time at which the application's only lock expires, or 0 if it is free."""
        return max((datetime.fromisoformat(lock["expires_at"]).timestamp() for lock in self.locks()), default=0)

    def tokens(self):
        """Return the fencing tokens of the locks that are held in the application's directory."""
        return {lock["version"] for lock in self.locks()}

    def wait_runs(self, count, log="runs"):
        wait_for(f"{count} {log} of {self.name}", LIMIT_S, lambda: len(self.runs(log)) >= count)


def kill_group(process):
    process.expected = True
    os.killpg(process.pid, signal.SIGKILL)
    process.wait(LIMIT_S)

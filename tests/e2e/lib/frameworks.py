"""Run the code blocks of the guide "Use your framework" as an application on two hosts."""
import os
import shutil
import signal
from pathlib import Path

from cluster import Process, check, wait_for
from example_table import ROOT, blocks, only

FIXTURES = ROOT / "tests/e2e/frameworks"
ADAPTERS = ROOT / "docs/examples/frameworks"
LIMIT_S = 120
# The task reads the flag before it records its run, so a recorded long run lasts until the flag is removed.
WORK = """
if [ -e ../long ]; then
    echo "${PWD##*/}" | tee -a ../runs >>../long-runs
    while [ -e ../long ]; do sleep 0.1; done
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


class Application:
    """A project directory for each of the hosts a and b.  The task is the command `sh work`."""

    def __init__(self, gateway, name):
        self.gateway, self.t, self.name = gateway, gateway.test, name
        self.root = Path(self.t.directory, "applications", name)
        self.long = self.root / "long"
        for host in "ab":
            shutil.copytree(ADAPTERS, self.root / host)
            (self.root / host / "work").write_text(WORK)
        for log in "runs", "long-runs":
            (self.root / log).touch()

    def start(self, host, argv, **env):
        return Process(self.t, f"{self.name}-{host}", ["setsid", "env", "-C", str(self.root / host), *argv], env)

    def runs(self, log="runs"):
        """Return the host of each run so far."""
        return (self.root / log).read_text().split()

    def wait_runs(self, count, log="runs"):
        wait_for(f"{count} {log} of {self.name}", LIMIT_S, lambda: len(self.runs(log)) >= count)


def kill_group(process):
    process.expected = True
    os.killpg(process.pid, signal.SIGKILL)
    process.wait(LIMIT_S)

"""Switch a running mount between the previous release and the current program."""
import os
import signal
import subprocess
from pathlib import Path

import released
from cluster import Mount, check, equal, wait_for
from jobs import install

OPTIONS = "ttl=10m,session_ttl=10m,timeout=60s"


def version_of(program):
    return subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout.split()[1]


class Installation:
    """A copy of mount.holdfast that starts as the previous release, and that a test replaces as a package does."""

    def __init__(self, t, name):
        self.versions = {"old": os.path.join(released.programs(), "mount.holdfast"), "new": t.program("mount.holdfast")}
        self.directory = os.path.join(t.directory, "installed-" + name)
        self.program = os.path.join(self.directory, "mount.holdfast")
        self.name = name
        os.mkdir(self.directory)
        self.install("old")

    def install(self, version):
        install(self.versions[version], self.program)

    def mount(self, c, options=OPTIONS, source=None, mount_class=Mount):
        return mount_class(released.with_programs(c, self.directory), self.name, source or c.addresses(), options)

    def switch(self, m, version):
        def status():
            return dict(line.split("=", 1) for line in Path(m.path(".holdfast/status")).read_text().splitlines())

        before = status()
        self.install(version)
        m.process.signal(signal.SIGUSR2)
        wait_for("the next daemon", 60, lambda: status()["restarts"] != before["restarts"])
        after = status()
        equal((after["version"], after["pid"]), (version_of(self.program), before["pid"]), "version and pid")
        check(after["version"] != before["version"], f"the version is still {after['version']}")

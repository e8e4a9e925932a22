"""Run an end-to-end case with each of its daemons in a copy of the installed systemd unit.

    units.py CASE.py BUILDDIR

Run this on a Booted machine.  A drop-in replaces the unit's command line, log and restart policy, so the user, the
capabilities, the namespaces and the seccomp filters are those that the packages ship.
"""
import itertools
import os
import runpy
import select
import shlex
import shutil
import subprocess
import sys

import cluster
from cluster import check, wait_for

UNITS = {"holdfastd": "holdfastd.service", "holdfast-gateway": "holdfast-gateway.service",
         "mount.holdfast": "holdfast-mount@.service"}
INSTALLED = "/usr/local/lib/systemd/system"
NODE_STATE = "/var/lib/holdfast/node"  # The only data directory that the node's unit can write to.
CLD_EXITED = "1"
DROP_IN = """\
[Service]
ExecStart=
ExecStart={command}
StandardOutput=append:{log}
Restart=no
TimeoutStartSec=infinity
"""
numbers = itertools.count()


def systemctl(*arguments):
    return subprocess.check_output(["systemctl", *arguments], text=True, timeout=120).strip()


class Service:
    """The main process of a unit, with the methods of subprocess.Popen that cluster.Process uses."""

    def __init__(self, argv, log):
        self.unit = f"case-{os.getpid()}-{next(numbers)}.service"
        self.returncode = None
        path = f"/run/systemd/system/{self.unit}"
        shutil.copy(os.path.join(INSTALLED, UNITS[os.path.basename(argv[0])]), path)
        os.mkdir(path + ".d")
        with open(path + ".d/case.conf", "w") as f:
            f.write(DROP_IN.format(command=shlex.join(argv), log=log))
        # systemd forgets the exit status of an inactive unit unless an active unit refers to it.
        with open(path + ".target", "w") as f:
            f.write(f"[Unit]\nWants={self.unit}\n")
        systemctl("start", "--no-block", self.unit + ".target")
        self.pid = wait_for(f"{self.unit} to start", 120, lambda: int(self.show("ExecMainPID")))
        self.pidfd = os.pidfd_open(self.pid)
        wait_for(f"{self.unit} to apply its seccomp filters", 120, self.is_filtered)

    def show(self, name):
        return systemctl("show", "--value", "--property", name, self.unit)

    def is_filtered(self):
        return seccomp_filters(self.pid) > seccomp_filters("self")

    def poll(self, timeout=0):
        if self.returncode is None and select.select([self.pidfd], [], [], timeout)[0]:
            wait_for(f"systemd to reap {self.unit}", 120, lambda: self.show("ExecMainCode") != "0")
            status = int(self.show("ExecMainStatus"))
            self.returncode = status if self.show("ExecMainCode") == CLD_EXITED else -status
        return self.returncode

    def wait(self, timeout):
        if self.poll(timeout) is None:
            raise subprocess.TimeoutExpired(self.unit, timeout)
        return self.returncode


def seccomp_filters(pid):
    with open(f"/proc/{pid}/status") as f:
        return next(int(line.split()[1]) for line in f if line.startswith("Seccomp_filters:"))


class UnitProcess(cluster.Process):
    """Starts Holdfast's daemons as services, and other programs as child processes."""
    started = 0

    def __init__(self, test, name, argv, env=None, place=None):
        if os.path.basename(argv[0]) not in UNITS:
            super().__init__(test, name, argv, env, place)
            return
        check(not env and not place, f"cannot run {name} as a service: it needs its own environment or network")
        if "--data" in argv:
            data = argv[argv.index("--data") + 1]
            state = os.path.join(NODE_STATE, os.path.basename(test.directory) + "-" + os.path.basename(data))
            argv = [state if word == data else word for word in argv]
        self.test, self.name = test, name
        self.log = os.path.join(test.directory, name + ".log")
        self.expected = self.stopped = False
        with open(self.log, "a") as log:
            log.write(f"--- {shlex.join(argv)}\n")
        self.popen = Service(argv, self.log)
        self.pid = self.popen.pid
        test.processes.append(self)
        UnitProcess.started += 1


def main():
    built = cluster.Test.program
    cluster.Test.program = lambda test, name: shutil.which(name) or built(test, name)
    cluster.Process = UnitProcess
    del sys.argv[0]
    try:
        runpy.run_path(sys.argv[0], run_name="__main__")
    except SystemExit as e:
        check(e.code or UnitProcess.started, "the case has started no service")
        raise


if __name__ == "__main__":
    main()

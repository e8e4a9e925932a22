"""Hosts with a real systemd on one network, which can reboot, be reinstalled and be managed by Ansible."""
import contextlib
import os
import shutil
import subprocess
import uuid
from pathlib import Path

from booted import Booted
from cluster import Missing, check
from programs import install

PACKAGING = Path(__file__).resolve().parents[3] / "packaging"
NAMES = ("a", "b", "c", "d", "e", "probe")
# Everything that a joined host has, and a newly installed one lacks.
STATE = ("etc/holdfast", "var/lib/holdfast", "etc/systemd/system/*.wants")
# These would cost most of the time of each boot and each `systemctl enable`.
UNNEEDED = "/etc/init.d/* /lib/systemd/system-generators/* /lib/systemd/system/{timers,multi-user}.target.wants/*"
SSH = """#!/bin/bash
pid=$(cat "$(dirname "$0")/${@: -2:1}.pid") || exit 255
exec nsenter --target "$pid" --mount --uts --ipc --net --pid --cgroup env -i HOME=/root bash -c "${@: -1}"
"""


class Host(Booted):
    """`name` is the host's DNS name, which stays when its host name changes."""

    def __init__(self, t, name):
        hosts = "".join(f"10.99.0.{number} {each}\n" for number, each in enumerate(NAMES, 1))
        super().__init__(t, f"rm -rf {UNNEEDED}; echo '{hosts}127.0.0.1 localhost' >/etc/hosts; "
                            f"echo {uuid.uuid4().hex} >/etc/machine-id", name=name)
        self.pid_file = Path(t.directory, name + ".pid")

    def turn_on(self):
        super().turn_on()
        number = NAMES.index(self.name) + 1
        subprocess.run(["ip", "link", "add", f"to-{self.pid}", "up", "master", "lan", "type", "veth", "peer", "name",
                        "eth0", "address", f"02:00:00:00:00:0{number}", "netns", self.pid], check=True)
        self.run(f"ip address add 10.99.0.{number}/24 dev eth0 && ip link set eth0 up && "
                 "systemctl start --no-block multi-user.target")
        self.pid_file.write_text(self.pid)

    def cut_power(self):
        # The network namespace outlives its processes for a moment, and would respond in place of the next boot.
        subprocess.run(["ip", "link", "delete", f"to-{self.pid}"], check=False, stderr=subprocess.DEVNULL)
        self.pid_file.unlink(missing_ok=True)
        super().cut_power()

    def shut_down(self):
        self.run("systemctl start --no-block poweroff.target", status=None)
        self.unshare.wait(180)
        self.cut_power()

    def reinstall(self, image=None):
        """Boot from a new disk, or from a copy of the disk of the host `image`."""
        self.cut_power()
        subprocess.run(["sh", "-c", "rm -rf " + " ".join(STATE)], cwd=self.root, check=True)
        for path in (path for pattern in STATE if image for path in Path(image.root).glob(pattern)):
            subprocess.run(["cp", "-a", "--parents", path.relative_to(image.root), self.root], cwd=image.root,
                           check=True)
        self.write("/etc/machine-id", uuid.uuid4().hex + "\n")
        self.turn_on()

    def purge(self):
        """Do what `apt purge holdfast` and a reinstallation do.  The mount keeps running."""
        self.run("systemctl disable --now holdfast-renew")
        self.write("/root/postrm", (PACKAGING / "debian/holdfast.postrm").read_text())
        self.run("sh postrm purge && systemctl daemon-reload")


@contextlib.contextmanager
def booted_hosts(t, names=NAMES):
    subprocess.run(["ip", "link", "add", "lan", "up", "type", "bridge"], check=True)
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(Host(t, name)) for name in names]


def ansible_versions():
    """Return this system's ansible-playbook and, given micromamba, that of the other one of Debian 12 and 13."""
    if not shutil.which("ansible-playbook"):
        raise Missing("ansible-core", "deploy")
    if not shutil.which("micromamba"):
        print("micromamba is not installed, so only this system's Ansible is tested")
        return ["ansible-playbook"]
    other = "2.19" if Path("/etc/debian_version").read_text().startswith("12") else "2.14"
    return ["ansible-playbook", install("ansible-core=" + other, "python=3.11") + "/bin/ansible-playbook"]


def run_playbook(t, ansible, groups, *options, succeeds=True):
    """Run the shipped playbook with the program `ansible`, on {"nodes": [Host, ...], ...}.  Return its output."""
    inventory, ssh = Path(t.directory, "inventory"), Path(t.directory, "ssh")
    lines = ["[all:vars]", "ansible_become=false", "ansible_python_interpreter=/usr/bin/python3"]
    for group in ("nodes", "mounts", "gateways"):
        lines += [f"[holdfast_{group}]", *(host.name for host in groups.get(group, ()))]
    inventory.write_text("\n".join(lines) + "\n")
    Path(t.directory, ".ansible.cfg").write_text("[defaults]\ninternal_poll_interval = 0.02\n")
    ssh.write_text(SSH)
    ssh.chmod(0o755)
    env = {"PATH": os.environ["PATH"], "HOME": t.directory, "LC_ALL": "C.UTF-8", "ANSIBLE_SSH_EXECUTABLE": str(ssh),
           "ANSIBLE_PIPELINING": "true", "ANSIBLE_WORKER_SHUTDOWN_POLL_COUNT": "50"}  # See automation.md.
    done = subprocess.run([ansible, "-i", inventory, *options, PACKAGING / "automation/playbook.yml"], env=env,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=900,
                          text=True, check=False)
    check("PLAY RECAP" in done.stdout and (done.returncode == 0) == succeeds,
          f"the playbook exits with {done.returncode}:\n{done.stdout[-4000:]}")
    return done.stdout

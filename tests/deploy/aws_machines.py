#!/usr/bin/python3
"""Three machines boot with the user data of the Terraform module for AWS and form a cluster.

    aws_machines.py BUILDDIR SYSTEM TOLD

tests/deploy/terraform runs this script.

SYSTEM is a Debian system with cloud-init and a mock `aws` command that serves /srv/aws.  TOLD has each machine's user
data and the certificates.  The real cloud-init reads the user data.
"""
import contextlib
import os
import subprocess

from booted import Booted
from cluster import Skip, check, equal, run_case, wait_for

LIMIT_S = 300  # Long enough for a busy machine.
FILES = ["ca.crt", "tls.crt", "tls.key"]
BEFORE = "systemctl enable cloud-init-local cloud-init cloud-final 2>/dev/null"
# Query no metadata service, and enable only the cloud-init modules that the user data needs.
CLOUD_CONFIG = """datasource_list: [NoCloud]
network: {config: disabled}
cloud_init_modules: [write-files]
cloud_final_modules: [scripts-per-boot]
"""
BY_ID = "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_"


def ip(*words):
    subprocess.run(["ip", *words], check=True)


def read(path):
    """Return a file's contents, or "" if it does not exist yet."""
    with contextlib.suppress(FileNotFoundError), open(path) as f:
        return f.read()
    return ""


class Disk:
    """A volume: a blank file behind a loop device."""

    def __init__(self, directory, name):
        self.name = name
        self.path = os.path.join(directory, name)
        with open(self.path, "wb") as f:
            f.truncate(2 << 30)
        done = subprocess.run(["losetup", "--find", "--show", self.path], text=True, capture_output=True, check=False)
        if done.returncode:
            raise Skip(f"needs loop devices: {done.stderr.strip()}")
        self.device = done.stdout.strip()

    def detach(self):
        subprocess.run(["losetup", "--detach", self.device], check=True)


class Machine(Booted):
    """A simulated instance.  Each one gets a new root disk."""

    def __init__(self, t, name, instance=1, before=BEFORE):
        self.number = "abc".index(name) + 1
        self.instance = instance
        super().__init__(t, system=t.arguments[0], name=f"{name}{instance}", before=before)
        self.user_data = read(os.path.join(t.arguments[1], name))

    def turn_on(self):
        seed = "/var/lib/cloud/seed/nocloud/"
        self.write(seed + "user-data", self.user_data)
        self.write(seed + "meta-data", f"instance-id: i-{self.name}\nlocal-hostname: {self.name}\n")
        self.write("/etc/cloud/cloud.cfg.d/99_test.cfg", CLOUD_CONFIG)
        super().turn_on()
        ip("link", "add", self.name, "up", "master", "lan", "type", "veth", "peer", "name", "eth0", "netns", self.pid)
        self.run(f"ip link set eth0 up; ip address add 10.99.0.{self.number}/24 dev eth0")
        self.run("systemctl start --no-block multi-user.target")

    def attach(self, disk, name=None):
        major, minor = (f(os.stat(disk.device).st_rdev) for f in (os.major, os.minor))
        self.run(f"mkdir -p {os.path.dirname(BY_ID)}; [ -e /dev/nvme1n1 ] || mknod /dev/nvme1n1 b {major} {minor}; "
                 f"ln -s /dev/nvme1n1 {BY_ID}{name or disk.name}")

    def certify(self, kind="certs", of=None):
        """Put a certificate where the machine fetches its own, and return tls.crt."""
        directory = os.path.join(self.t.arguments[1], kind, f"node-{of or self.number}")
        files = {name: read(os.path.join(directory, name)) for name in FILES}
        self.write(f"/srv/aws/ssm/holdfast/node-{self.number}", "".join(f"{name}:\n{files[name]}" for name in FILES))
        return files["tls.crt"]

    def says(self, words, unit="holdfast-machine"):
        wait_for(f"{self.name} to log '{words}'", LIMIT_S, lambda: words in self.journal(unit), pause=1)

    def is_well(self):
        return self.run("bash -lc 'holdfast status --check'", status=None).returncode == 0


def install_in_any_order(t, new, disks):
    """The installation completes although each machine first lacks a prerequisite and one loses power."""
    c = new("c")
    c.certify()
    c.says("vol-3")
    c.attach(disks[2])
    a = new("a")
    a.attach(disks[0])
    a.says("/holdfast/node-1")
    b = new("b")
    b.certify()
    b.attach(disks[1])
    log = b.root + "/var/log/dpkg.log"
    wait_for("b to install packages", LIMIT_S, lambda: " half-installed holdfast:" in read(log))
    b.cut_power()
    b.turn_on()
    b.attach(disks[1])
    a.certify()
    wait_for("the cluster", LIMIT_S, a.is_well, pause=1)
    return a, b, c


def renew(c):
    """The running node receives a valid new certificate, but not an unusable one."""
    pid = c.show("holdfastd", "MainPID")
    new = c.certify("renewed")
    c.run("systemctl start holdfast-certificate")
    equal(c.read("/etc/holdfast/tls/tls.crt"), new, "its certificate")
    c.certify("certs", of=1)
    c.run("systemctl start holdfast-certificate", status=1)
    c.says("node/1", "holdfast-certificate")
    equal(c.read("/etc/holdfast/tls/tls.crt"), new, "its certificate after another node's")
    equal(c.show("holdfastd", "MainPID"), pid, "its process")
    check(c.is_well(), "it is not well")


def main(t):
    if subprocess.run(["ip", "link", "add", "lan", "up", "type", "bridge"], check=False).returncode:
        raise Skip("needs a bridge")
    with contextlib.ExitStack() as stack:
        disks = [Disk(t.directory, f"vol{i}") for i in (1, 2, 3)]
        for disk in disks:
            stack.callback(disk.detach)

        def new(*what):
            return stack.enter_context(Machine(t, *what))

        a, b, c = install_in_any_order(t, new, disks)
        a.run("bash -lc 'holdfast acquire job --ttl 1h'")
        renew(c)

        # A new machine with the disk of node 2 becomes node 2.
        b.cut_power()
        b = new("b", 2, BEFORE + "; useradd --system other")  # The node's user gets another uid.
        b.certify()
        b.attach(disks[1])
        wait_for("the cluster with another machine", LIMIT_S, b.is_well, pause=1)
        check("job" in b.run("bash -lc 'holdfast ls'").stdout, "the lock is gone")
        check("new cluster" not in b.journal("holdfastd"), "it has founded a cluster")

        # A copy of the disk must not become node 2.
        b.run("systemctl stop holdfastd; umount /var/lib/holdfast")
        b.run("sed -i s/vol-2/vol-9/ /etc/holdfast-machine/settings")
        b.attach(disks[1], "vol9")
        b.run("systemctl restart holdfast-machine", status=1)
        b.says("the disk vol-9 says 'node 2 on vol-2', not 'node 2 on vol-9'")
        b.run("systemctl start holdfastd", status=1)
        equal(b.run("ls -A /var/lib/holdfast").stdout, "", "the directory without its disk")


if __name__ == "__main__":
    run_case(main)

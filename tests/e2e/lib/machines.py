"""Simulated machines for tests that run a user's commands, each with its own host name, network, processes and files.

A machine is a set of namespaces.  It sees this host's files with Holdfast installed, and writes to a private overlay in
memory.  Its init process reads a pipe from this process, so the machine stops however this process exits.  Needs root,
overlayfs and TUN devices.
"""
import ctypes
import glob
import os
import select
import shutil
import socket
import subprocess

from cluster import Skip, check, unmount

from network import Network

TESTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
CLONE_NEWNS = 0x20000
# Hide any Holdfast that is installed on the host.  An overlay on / exposes the files that tests/isolate has hidden, so
# they are hidden again.
HIDDEN = ["/locks", "/etc/fstab", *filter(None, os.environ.get("HOLDFAST_TEST_HIDDEN", "").split(":"))]

FIRST_PROCESS = """
set -e
root=$1 name=$2 all=$3
mount --rbind /dev "$root/dev"
mount --rbind /sys "$root/sys"
mount -t proc proc "$root/proc"
mount -t tmpfs tmpfs "$root/tmp"
mount -t tmpfs tmpfs "$root/run"
mkdir -p "$root/run/machines" "$root/run/systemd/system"  # As where systemd runs.
mount --rbind "$all" "$root/run/machines"
hostname "$name"
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
SYSTEMD_LOG_LEVEL=err chroot "$root" systemd-sysusers
exec chroot "$root" first "/run/machines/$name/ssh"
"""


def write(path, text, mode=0o644):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as f:
        f.write(text)
    os.chmod(path, mode)


def install(t, directory):
    """Build the overlay that installs this build's programs and hides any other Holdfast installation."""
    subprocess.run(["meson", "install", "--quiet", "--no-rebuild", "-C", t.build, "--destdir", directory],
                   check=True, timeout=60, stdout=subprocess.DEVNULL)
    helpers = directory + os.path.realpath("/sbin")  # The only directory that mount(8) searches.
    os.makedirs(helpers, exist_ok=True)
    for helper in ("mount.holdfast", "mount.fuse.holdfast"):
        os.symlink("/usr/local/sbin/" + helper, os.path.join(helpers, helper))
    os.mkdir(directory + "/root", 0o700)
    os.setxattr(directory + "/root", "trusted.overlay.opaque", b"y")
    for path in HIDDEN:
        if not os.path.lexists(directory + path):
            os.makedirs(os.path.dirname(directory + path), exist_ok=True)
            os.mknod(directory + path, 0o020000, 0)  # An overlayfs whiteout.


def connect(directory, hosts):
    """Let the machines resolve each other's names and run commands on each other."""
    write(directory + "/etc/hosts", "127.0.0.1 localhost\n::1 localhost\n" +
          "".join(f"{h.address} {h.name}\n" for h in hosts))
    for program in glob.glob(os.path.join(TESTS, "e2e", "machine", "*")):
        shutil.copy(program, directory + "/usr/local/bin/")


class Command:
    def __init__(self, path, text, output):
        self.status = None  # Its exit status: 128 + N and above if signal N ended it.
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        self.socket.connect(path)
        with open(os.devnull) as nothing:
            socket.send_fds(self.socket, [text.encode()], [nothing.fileno(), output.fileno(), output.fileno()])

    def wait(self, seconds):
        """Wait for the exit status.  Return None if the command is still running."""
        if self.status is None and select.select([self.socket], [], [], seconds)[0]:
            self.status = self.socket.recv(1)[0]
            self.socket.close()
        return self.status


class Machine:
    def __init__(self, directory, installed, host):
        """host: its network (network.Host)."""
        self.name = host.name
        self.root = os.path.join(directory, host.name, "root")
        for name in ("upper", "work", "root"):
            os.makedirs(os.path.join(directory, host.name, name))
        layers = f"lowerdir={installed}:/,upperdir={self.root}/../upper,workdir={self.root}/../work"
        if subprocess.run(["mount", "-t", "overlay", "overlay", "-o", layers, self.root], check=False).returncode:
            raise Skip("needs overlayfs")
        self.host = host
        self.first = None

    def start(self, directory):
        """Start the machine.  The files of all machines must exist first, because scp accesses them."""
        self.first = subprocess.Popen(
            self.host.argv(["unshare", "--mount", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--",
                            "bash", "-c", FIRST_PROCESS, "first", self.root, self.name, directory]),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        check(self.first.stdout.readline() == "ready\n", f"the machine {self.name} can't be made")

    def run(self, text, output):
        """Start a command as root in root's home, with its output redirected to a file."""
        return Command(os.path.join(os.path.dirname(self.root), "ssh"), text, output)

    def ears(self):
        """Count listening sockets and mounts.  The count rises when a daemon is ready."""
        n = 0
        for name in ("net/tcp", "net/tcp6"):
            with open(f"/proc/{self.first.pid}/{name}") as f:
                n += sum(line.split()[3] == "0A" for line in f)
        with open(f"/proc/{self.first.pid}/mounts") as f:
            return n + sum(" fuse.holdfast " in line for line in f)

    def write(self, path, text, mode=0o644):
        write(self.root + path, text, mode)

    def copy(self, file, directory):
        """Copy a file from the host, whose /tmp the machine cannot see."""
        return os.path.join(directory, os.path.basename(shutil.copy(file, self.root + directory)))

    def stop(self):
        self.first.kill()  # This kills every process on the machine.
        self.first.wait(20)


def forget_mounts():
    """Drop the copies of other tests' mounts, which cannot exit while any namespace has them."""
    with open("/proc/self/mounts") as f:
        found = [line.split()[1] for line in f if line.split()[2] == "fuse.holdfast"]
    for directory in found:
        unmount(directory, lazily=True)


class Machines:
    """Usage: `with Machines(t, ["a", "b"]) as machines: machines["a"].run("ls", file).wait(10)`"""

    def __init__(self, t, names):
        t.need_root()
        t.need_fuse()
        self.t = t
        self.names = names
        self.directory = os.path.join(t.directory, "machines")
        self.network = None
        self.all = {}

    def __enter__(self):
        if ctypes.CDLL(None).unshare(CLONE_NEWNS) < 0:
            raise Skip("needs mount name spaces")
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)
        forget_mounts()
        os.mkdir(self.directory)
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", self.directory], check=True)
        try:
            self.network = Network(self.t, self.names, 1)
            installed = os.path.join(self.directory, "installed")
            hosts = self.network.hosts.values()
            install(self.t, installed)
            connect(installed, hosts)
            self.all = {h.name: Machine(self.directory, installed, h) for h in hosts}
            for machine in self.all.values():
                machine.start(self.directory)
        except BaseException:
            self.__exit__()
            raise
        return self.all

    def __exit__(self, *_):
        for machine in self.all.values():
            if machine.first:
                machine.stop()
        if self.network:
            self.network.close()
        subprocess.run(["umount", "--recursive", "--lazy", self.directory], check=False)

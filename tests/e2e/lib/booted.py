"""An isolated machine that runs a real systemd, for testing services.

The machine sees this host's files with Holdfast installed, and writes to a private overlay in memory.  It has its own
processes, mounts, cgroups and loopback network, so the host is not affected.  Needs root, overlayfs and a writable
cgroup2 hierarchy.
"""
import contextlib
import ctypes
import errno
import os
import subprocess
import tempfile

from cluster import Failed, Missing, Skip, wait_for
from machines import CLONE_NEWNS, forget_mounts, install, write

SYSTEMD = "/lib/systemd/systemd"
# Units that a test machine does not need.
MASKED = ["dev-hugepages.mount", "getty.target", "modprobe@.service", "sys-kernel-debug.mount",
          "sys-kernel-tracing.mount", "systemd-logind.service", "systemd-modules-load.service",
          "systemd-sysctl.service", "systemd-update-utmp.service"]

BOOT = r"""
echo $$ >"$1/cgroup.procs"
exec unshare --cgroup --mount --net --uts --ipc --pid --fork --kill-child --propagation private -- \
    bash -c "$3" init "$2"
"""
# Protect the host's kernel settings and swap from the machine.  A read-only /sys also disables udev.
FIRST_PROCESS = """
set -e
cd "$1"
mount -t proc proc proc
for file in sysrq-trigger swaps; do [ ! -e proc/$file ] || mount --bind /dev/null proc/$file; done
mount --bind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 tmpfs dev
for node in null zero full random urandom tty fuse; do
    touch dev/$node
    mount --bind /dev/$node dev/$node
done
mkdir dev/pts dev/shm
ln -s /proc/self/fd dev/fd
ln -s pts/ptmx dev/ptmx
for directory in run tmp var/tmp; do mount -t tmpfs tmpfs $directory; done
mkdir run/before
pivot_root . run/before
umount --lazy /run/before
rmdir /run/before
mount --make-rshared /
exec env -i container=test PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin %s --system \
    --unit=basic.target --show-status=no --log-target=journal </dev/null
""" % SYSTEMD


def new_cgroup(name):
    """Create a cgroup below the current one."""
    with open("/proc/self/mounts") as f:
        roots = [line.split()[1] for line in f if line.split()[2] == "cgroup2"]
    with open("/proc/self/cgroup") as f:
        own = [line.strip()[3:] for line in f if line.startswith("0::")]
    if not roots or not own:
        raise Skip("needs cgroup2")
    try:  # Not named after the process: every case has its own PID namespace, so PIDs repeat.
        path = tempfile.mkdtemp(prefix=f"holdfast-test-{name}-", dir=roots[0] + own[0])
    except OSError as e:
        if e.errno not in (errno.EACCES, errno.EPERM, errno.EROFS):
            raise
        raise Skip(f"cannot create a cgroup: {e}") from e
    os.chmod(path, 0o755)
    return path


class Booted:
    """Usage: `with Booted(t) as machine: machine.run("systemctl start holdfastd")`.  Basic.target is up then."""

    def __init__(self, t, before="true", system="/", name="booted"):
        """`before` is a command to run before the boot.  `system` is the directory of a Debian system with Holdfast, or
        "/" for this host with the build under test.  `name` is the host name, for tests with several machines."""
        t.need_root()
        t.need_fuse()
        if not os.path.exists(system + SYSTEMD):
            raise Missing("systemd", "deploy")
        self.t = t
        self.name = name
        self.directory = os.path.join(t.directory, name)
        self.root = os.path.join(self.directory, "root")
        self.before = before
        self.system = system
        self.cgroup = None
        self.unshare = None
        self.pid = None  # The pid of the machine's systemd.

    def __enter__(self):
        if ctypes.CDLL(None).unshare(CLONE_NEWNS) < 0:
            raise Skip("needs mount name spaces")
        subprocess.run(["mount", "--make-rprivate", "/"], check=True)
        forget_mounts()
        os.mkdir(self.directory)
        subprocess.run(["mount", "-t", "tmpfs", "tmpfs", self.directory], check=True)
        try:
            self.boot()
        except BaseException:
            self.__exit__()
            raise
        return self

    def boot(self):
        installed, upper, work = (os.path.join(self.directory, name) for name in ("installed", "upper", "work"))
        for path in (upper, work, self.root):
            os.mkdir(path)
        if self.system == "/":
            install(self.t, installed)
        for path in ("/etc/systemd/system", "/var/log", "/var/lib/systemd"):  # Hide the host's services and logs.
            os.makedirs(installed + path, exist_ok=True)
            os.setxattr(installed + path, "trusted.overlay.opaque", b"y")
        os.mkdir(installed + "/var/log/journal")  # Keeps the journal readable after shutdown.
        for unit in MASKED:
            os.symlink("/dev/null", f"{installed}/etc/systemd/system/{unit}")
        write(installed + "/etc/hostname", self.name + "\n")
        write(installed + "/etc/hosts", f"127.0.0.1 localhost {self.name}\n")
        layers = f"lowerdir={installed}:{self.system},upperdir={upper},workdir={work}"
        if subprocess.run(["mount", "-t", "overlay", "overlay", "-o", layers, self.root], check=False).returncode:
            raise Skip("needs overlayfs")
        subprocess.run(["chroot", self.root, "bash", "-ec", self.before], check=True, timeout=60)
        self.turn_on()

    def turn_on(self):
        self.cgroup = new_cgroup(self.name)
        self.unshare = subprocess.Popen(["bash", "-c", BOOT, "boot", self.cgroup, self.root, FIRST_PROCESS],
                                        stdin=subprocess.DEVNULL)
        wait_for("systemd", 90, self.is_up, pause=0.1)

    def is_up(self):
        if self.unshare.poll() is not None:
            raise Failed(f"the machine did not boot: exit status {self.unshare.returncode}")
        if self.pid is None:
            with open(f"/proc/{self.unshare.pid}/task/{self.unshare.pid}/children") as f:
                children = f.read().split()
            if not children or os.path.basename(os.readlink(f"/proc/{children[0]}/exe")) != "systemd":
                return False
            self.pid = children[0]
        return self.run("systemctl is-active basic.target", status=None).stdout == "active\n"

    def run(self, text, status=0, seconds=180):
        """Run a command as root and check its exit status.  None accepts any status."""
        enter = ["nsenter", "--target", self.pid, "--mount", "--uts", "--ipc", "--net", "--pid", "--cgroup", "--"]
        done = subprocess.run([*enter, "bash", "-c", "cd /root; " + text], stdin=subprocess.DEVNULL, text=True,
                              capture_output=True, timeout=seconds, check=False)
        if status is not None and done.returncode != status:
            raise Failed(f"$ {text}\n{done.stdout}{done.stderr}exit status {done.returncode}, not {status}")
        return done

    def read(self, path):
        """Return the contents of a file on the machine, or "" if it does not exist."""
        return self.run(f"cat {path}", status=None).stdout

    def write(self, path, text, mode=0o644):
        write(self.root + path, text, mode)

    def show(self, unit, what):
        """A property of a unit."""
        return self.run(f"systemctl show --value -p {what} {unit}").stdout.strip()

    def journal(self, unit):
        """Return a unit's journal, including systemd's messages about it."""
        return self.run(f"journalctl --sync; journalctl -u {unit} -o cat --no-pager").stdout

    def last_words(self):
        """Return the end of the journal, even if the machine is off."""
        return subprocess.run(["journalctl", "--directory", self.root + "/var/log/journal", "--lines=100", "--no-pager",
                               "--output=short-precise"], capture_output=True, text=True, check=False).stdout

    def cut_power(self):
        """Kill the machine but keep its files, so that turn_on() can boot it again."""
        if self.unshare:
            self.unshare.kill()  # This kills every process on the machine.
            self.unshare.wait(20)
        if self.cgroup:
            wait_for("its processes to end", 90, lambda: remove_cgroup(self.cgroup))
        self.pid = None

    def __exit__(self, *_):
        self.cut_power()
        subprocess.run(["umount", "--recursive", "--lazy", self.directory], check=False)


def remove_cgroup(path):
    """Return whether the cgroup was removed.  Its processes may take a moment to exit."""
    for directory, _, _ in os.walk(path, topdown=False):
        with contextlib.suppress(OSError):
            os.rmdir(directory)
    return not os.path.exists(path)

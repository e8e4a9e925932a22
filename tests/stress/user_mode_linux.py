#!/usr/bin/python3
"""Run a command on the kernel of a Debian release, which runs as a process (the package user-mode-linux).

    python3 -m user_mode_linux VERSION BUILDDIR COMMAND...

The guest sees the host's files read-only, and keeps what it writes in memory.  This file is also its first process."""
import ctypes
import json
import os
import re
import signal
import subprocess
import sys
import tempfile

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
RELEASES = {"5.10": "bullseye", "6.1": "bookworm", "6.12": "trixie"}
# Unpack a release's kernel, and the C library that it needs, without changing the host's apt sources.
DOWNLOAD = """
. "$1/packaging/rootfs.sh"
mkdir -p state/lists/partial
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $(rootfs_mirror "$2") $2 main" >old.list
apt=(apt-get -q -o Dir::Etc::SourceList="$PWD/old.list" -o Dir::Etc::SourceParts=- -o Dir::State="$PWD/state"
     -o Dir::Cache="$PWD/state" -o APT::Sandbox::User=root)
"${apt[@]}" update
"${apt[@]}" download "user-mode-linux/$2" "libc6/$2"
dpkg -x user-mode-linux_*.deb all
ln -s uml/modules all/usr/lib/modules
ln -s usr/lib all/lib
if ! all/usr/bin/linux.uml --version 2>&1; then
    dpkg -x libc6_*.deb all/libc
    libraries=$3/libc/usr/lib/x86_64-linux-gnu
    patchelf --set-interpreter "$libraries/ld-linux-x86-64.so.2" --set-rpath "$libraries" all/usr/bin/linux.uml
fi
"""
STATUS = "exit status in the guest:"
POWER_OFF = 0x4321FEDC  # Argument of reboot(2).


class Kernel:
    def __init__(self, version, build):
        self.build = build
        libraries = ["full_xstate", *["short_idle"] * (version == "5.10")]
        self.preload = " ".join(f"{build}/tests/e2e/{name}.so" for name in libraries)
        self.directory = os.path.join(build, "user-mode-linux-" + version)
        if not os.path.exists(self.directory):
            with tempfile.TemporaryDirectory(dir=build) as work:
                os.chmod(work, 0o755)
                subprocess.run(["bash", "-ec", DOWNLOAD, "bash", ROOT, RELEASES[version], self.directory], cwd=work,
                               check=True, stdout=subprocess.DEVNULL)
                os.rename(work + "/all", self.directory)
        (self.release,) = os.listdir(self.directory + "/lib/modules")

    def argv(self, work, job):
        # User-mode Linux 6.12 panics when a process with an io_uring, such as Node.js, is killed.
        settings = ["sysctl.kernel.io_uring_disabled=2"] * self.release.startswith("6.12.")
        return [self.directory + "/usr/bin/linux.uml", "mem=1536M", "uml_dir=" + work, "root=/dev/root", *settings,
                "rootfstype=hostfs", "rootflags=/", "ro", "con=null", "con0=null,fd:1", "quiet", "loglevel=1",
                "init=" + os.path.abspath(__file__), "--", job]

    def run(self, command):
        """Boot the kernel, run the command, print its output and return its exit status."""
        env = {name: value for name, value in os.environ.items() if name in ("PATH", "HOLDFAST_TEST_SEED")}
        with tempfile.TemporaryDirectory(prefix="holdfast-", dir="/dev/shm") as work, \
                tempfile.NamedTemporaryFile("w", dir=self.directory) as job:
            # The kernel's command line has room for only 32 arguments.
            json.dump({"directory": self.directory, "build": self.build, "command": command, "env": env}, job)
            job.flush()
            process = subprocess.Popen(
                self.argv(work, job.name), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                text=True, errors="replace", start_new_session=True,
                env=dict(env, TMPDIR=work, LD_PRELOAD=self.preload))
            signal.signal(signal.SIGTERM, lambda *_: os.killpg(process.pid, signal.SIGKILL))
            output = process.communicate()[0]
        print(re.sub(rf"^({STATUS}|reboot:).*\n", "", output, flags=re.M), end="")
        status = re.search(rf"^{STATUS} (\d+)$", output, re.M)
        if not status:
            print("FAILED: the kernel exited without a result")
        return int(status[1]) if status else 1


# ---- In the guest ----

def mount_file_systems(build):
    # A tmpfs would hide a checkout or a build below /tmp or /var/tmp.
    kept = {path: os.open(path, os.O_PATH) for path in (ROOT, build)}
    for kind, directory in (("proc", "/proc"), ("sysfs", "/sys"), ("tmpfs", "/run"), ("tmpfs", "/tmp"),
                            ("tmpfs", "/var/tmp"), ("tmpfs", "/dev/shm"), ("devpts", "/dev/pts")):
        os.makedirs(directory, exist_ok=True)
        subprocess.run(["mount", "-t", kind, kind, directory], check=True)
    for path, fd in kept.items():
        if not os.path.exists(path):
            os.makedirs(path)
            subprocess.run(["mount", "--no-canonicalize", "--bind", f"/proc/1/fd/{fd}", path], check=True)
    for name, target in (("fd", ""), ("stdin", "/0"), ("stdout", "/1"), ("stderr", "/2")):
        os.symlink("/proc/self/fd" + target, "/dev/" + name)


def hide_installed_programs(directory):
    """tests/isolate would use an overlay, but Linux 5.10 cannot open the host's files through one."""
    entries = list(os.scandir(directory))
    links = {entry.name: os.readlink(entry) if entry.is_symlink() else f".host/{entry.name}"
             for entry in entries if "holdfast" not in entry.name}
    if len(links) == len(entries):
        return
    copy = tempfile.mkdtemp(dir="/run")
    os.chmod(copy, 0o755)
    os.mkdir(f"{copy}/.host")
    for name, target in links.items():
        os.symlink(target, f"{copy}/{name}")
    subprocess.run(["mount", "--bind", directory, f"{copy}/.host"], check=True)
    subprocess.run(["mount", "--rbind", copy, directory], check=True)


def enable_modules(directory):
    """Let the kernel load modules on demand.  Devices need their module in advance, because there is no udev."""
    with open("/run/modprobe", "w") as f:
        f.write(f'#!/bin/sh\nexec /sbin/modprobe --dirname "{directory}" "$@"\n')
    os.chmod("/run/modprobe", 0o755)
    with open("/proc/sys/kernel/modprobe", "w") as f:
        f.write("/run/modprobe")
    subprocess.run(["/run/modprobe", "--all", "fuse", "tun"], check=True)


def first_process(directory, build, command, env):
    os.environ.update(env, HOME="/root", HOLDFAST_TEST_SLOW="1")
    os.environ.pop("TERM", None)
    try:
        mount_file_systems(build)
        enable_modules(directory)
        if os.uname().release.startswith("5.10."):
            for programs in "/usr/bin", "/usr/sbin", "/usr/local/bin", "/usr/local/sbin":
                hide_installed_programs(programs)
        process = subprocess.Popen(command)
        while (ended := os.wait())[0] != process.pid:  # As PID 1, also reap orphans.
            pass
        print(STATUS, os.waitstatus_to_exitcode(ended[1]))
    except (OSError, subprocess.CalledProcessError) as error:  # No traceback appears after the power-off.
        print(f"cannot run {command[0]} in User-mode Linux: {error}")
    finally:
        sys.stdout.flush()
        ctypes.CDLL(None).reboot(POWER_OFF)


if __name__ == "__main__" and os.getpid() != 1:
    sys.exit(Kernel(*sys.argv[1:3]).run(sys.argv[3:]))
elif __name__ == "__main__":
    with open(next(word for word in sys.argv[1:] if word.startswith("/"))) as description:
        first_process(**json.load(description))

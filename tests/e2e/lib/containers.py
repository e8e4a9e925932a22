"""Run podman with all its state in one directory, in namespaces that are removed when the test exits."""
import json
import os
import resource
import subprocess
import time

from programs import require

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))
# Private network, mount and PID namespaces.
NAMESPACES = ["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "--mount", "--propagation", "private", "--pid",
              "--fork", "--kill-child", "--mount-proc",
              # Drop the copies of other tests' mounts, which cannot exit while any namespace has them.
              "sh", "-c", 'umount --all --lazy --types fuse.holdfast; exec "$@"', "sh"]


class Test:
    """Counts and prints results."""

    def __init__(self, name, n_passed=0):
        self.name, self.n = name, {"passed": n_passed, "failed": 0, "skipped": 0}
        self.began = time.monotonic()

    def say(self, result, what):
        self.n[result] += 1
        now = time.monotonic()
        print(f"{result:8} {self.name}: {what} ({now - self.began:.0f} s)", flush=True)
        self.began = now

    def end(self):
        print(", ".join(f"{n} {result}" for result, n in self.n.items()))
        return 1 if self.n["failed"] else 0


def output(*command):
    return subprocess.run(command, cwd=ROOT, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)


def configure(work):
    """Configure podman to keep its state in `work`, and to run without systemd within this machine's limits."""
    limits = []
    for name in ("nofile", "nproc"):
        most = resource.getrlimit(getattr(resource, f"RLIMIT_{name.upper()}"))[1]
        most = 65536 if most == resource.RLIM_INFINITY else min(most, 65536)
        limits.append(f"{name}={most}:{most}")
    with open(f"{work}/containers.conf", "w") as f:
        f.write(f"""[containers]
default_ulimits = {json.dumps(limits)}
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "file"
runtime = "runc"
[network]
network_backend = "netavark"
network_config_dir = "{work}/networks"
""")
    with open(f"{work}/storage.conf", "w") as f:
        f.write(f'[storage]\ndriver = "overlay"\ngraphroot = "{work}/storage"\nrunroot = "{work}/run"\n')
    os.environ |= {"CONTAINERS_CONF": f"{work}/containers.conf", "CONTAINERS_STORAGE_CONF": f"{work}/storage.conf"}


def why_not(work):
    """Try to run a container, and return the reason if that fails."""
    if os.geteuid() != 0:
        return "only root may mount"
    require("deploy", "podman")
    if not os.path.exists("/dev/fuse"):
        return "there is no /dev/fuse"
    os.mkdir(f"{work}/root")
    run = "podman run --rm --read-only --read-only-tmpfs=false --network podman --rootfs"
    tried = output(*NAMESPACES, "sh", "-c", f"mount --bind / {work}/root && {run} {work}/root true")
    return f"podman can't run containers here: {tried.stdout.strip()}" if tried.returncode != 0 else ""


def own_name_server():
    """Make upstream DNS queries in the namespaces fail immediately.  Podman's DNS server forwards unknown names and
    blocks until it has a response."""
    with open("resolv.conf", "w") as f:
        f.write("nameserver 192.0.2.53\n")
    for command in ("ip link set lo up", "ip address add 192.0.2.53 dev lo",
                    "mount --bind resolv.conf /etc/resolv.conf"):
        subprocess.run(command.split(), check=True)


def packages(suite="trixie"):
    """Return the option that reuses this commit's packages, if they exist."""
    commit = output("git", "-c", "safe.directory=*", "describe", "--always", "--dirty", "--abbrev=7", "--exclude=*")
    made = f"build-debian/{suite}.builder/build"
    if "dirty" not in commit.stdout and os.path.isdir(os.path.join(ROOT, made)):
        for name in os.listdir(os.path.join(ROOT, made)):
            if name.startswith("holdfast_") and f".g{commit.stdout.strip()}~" in name:
                return ["--packages", made]
    return []

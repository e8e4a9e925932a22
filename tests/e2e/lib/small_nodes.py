"""A cluster whose nodes have little memory, and a small disk that also holds the audit log."""
import contextlib
import os
import re
import subprocess
import tempfile
from pathlib import Path

from cluster import Process, check, unmount, wait_for

MEMORY_MIB = 256
DISK_MIB = 288


def create_cgroup():
    """Create a memory cgroup below the caller's own.  Return its limit file, or None if the host does not allow it."""
    own = Path("/proc/self/cgroup").read_text("utf-8")
    for pattern, root, name in ((r"^\d+:memory:(.*)", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
                                (r"^0::(.*)", "/sys/fs/cgroup", "memory.max")):
        with contextlib.suppress(OSError):
            if found := re.search(pattern, own, re.M):
                limit = Path(tempfile.mkdtemp(prefix="holdfast-test-", dir=root + found[1]), name)
                if limit.exists():
                    return limit
                limit.parent.rmdir()
    return None


def start_node(node, cleanup):
    if limit := create_cgroup():
        cleanup.callback(limit.parent.rmdir)
    disk = os.path.join(node.cluster.test.directory, f"disk{node.id}")
    os.makedirs(disk, exist_ok=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m", "tmpfs", disk], check=True)
    cleanup.callback(unmount, disk)
    node.data, node.audit = f"{disk}/data", f"{disk}/audit.log"
    argv = node.argv(["--audit", node.audit])
    if limit is None:
        argv += ["--memory", str(MEMORY_MIB)]
    else:
        limit.write_text(str(MEMORY_MIB << 20))
        argv = ["sh", "-c", 'echo 0 >"$0" && exec "$@"', str(limit.parent / "cgroup.procs"), *argv]
    node.process = Process(node.cluster.test, f"node{node.id}", argv)
    cleanup.callback(node.close)
    node.wait_ready()
    if limit is not None:
        # The node has read its limit.  The kernel also charges the tmpfs to it, which a real disk would not cost.
        limit.write_text(str((MEMORY_MIB + DISK_MIB) << 20))


@contextlib.contextmanager
def small_cluster(t):
    """Yield a cluster of three nodes with TLS, at the newest feature level, and stop it afterwards."""
    c = t.cluster(3, tls=True)
    with contextlib.ExitStack() as cleanup:
        for node in c.nodes.values():
            start_node(node, cleanup)
        c.wait_leader()
        wait_for("the newest feature level", 60,
                 lambda: (status := c.cli_json("status"))["level"] == status["level_newest"], 0.2)
        yield c


def peak_memory_mib(node):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text("utf-8"))[1]) >> 10


def check_nodes_survive(c):
    for node in c.nodes.values():
        check(node.alive(), f"node {node.id} has exited: {node.process.text()[-1000:]}")
        check(peak_memory_mib(node) < MEMORY_MIB, f"node {node.id} has used {peak_memory_mib(node)} MiB of memory")

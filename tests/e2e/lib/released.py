"""The programs of the previous release and the stored data of all releases, for the cases about upgrades."""
import copy
import os
import subprocess
import tarfile

from cluster import Failed, Skip, wait_for

DIRECTORY = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "released")
BUILD = os.path.join(DIRECTORY, "build")
STORED_RAFT_PORT, STORED_CLIENT_PORT = 28000, 28100  # Plus the node's id.  The archives fix these ports.
# Oldest first.  Each release has an archive of its data in tests/released, which must always open.
RELEASES = {"0.1.0": "c93f7a8", "0.2.0": "b36d88d", "0.3.0": "18e359e8", "0.4.0": "49b1d49b", "0.5.0": "510a2547",
            "0.6.0": "7b647ed9", "0.7.0": "def8b454", "0.8.0": "b46eff4a", "0.9.0": "d20b1ae9",
            "1.0.0": "7c7c1413"}
PREVIOUS = "1.0.0"  # The release whose programs must work with the current ones.


def is_at_least(commit, version):
    """Return whether the commit is that release or a later one.  A commit that is not a release counts as later."""
    commits = list(RELEASES.values())
    return commit not in commits[:commits.index(RELEASES[version])]


def programs(commit=RELEASES[PREVIOUS]):
    """Return the directory with a commit's programs, building them if necessary."""
    done = subprocess.run([BUILD, commit], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode == 77:
        raise Skip(done.stderr.strip().removeprefix("skipped: "))
    if done.returncode != 0:
        raise Failed(done.stderr.strip())
    return os.path.join(done.stdout.strip(), "bin")


def with_programs(cluster, directory):
    """Return a view of the cluster that runs nodes, mounts, gateways and the CLI from this directory."""
    test = copy.copy(cluster.test)  # Shallow: processes, ports, nodes and mounts stay common.
    test.program = lambda name: os.path.join(directory, name)
    same = copy.copy(cluster)
    same.test = test
    return same


def start_node(cluster, node, options=()):
    """Start a node with the programs of `cluster` (with_programs())."""
    node.cluster = cluster
    return node.start(options=options)


def stored_cluster(t, version, options=()):
    """Return a stopped cluster of three nodes with the data that a release has stored."""
    stored = os.path.join(t.directory, f"stored-{version}")
    with tarfile.open(os.path.join(DIRECTORY, f"data-{RELEASES[version]}.tar.xz")) as archive:
        archive.extractall(stored)
    c = t.cluster(0, options=options)
    for number in (1, 2, 3):
        node = c.add_node(number, ports=(STORED_RAFT_PORT + number, STORED_CLIENT_PORT + number))
        node.data = os.path.join(stored, f"node{number}")
    return c


def hold_level(cluster):
    """Hold the cluster's feature level so that its nodes can be rolled back.  This records the hold in each data
    directory, as `cluster level --hold` does, and takes effect when the node next starts."""
    for node in cluster.nodes.values():
        with open(os.path.join(node.data, "level-held"), "w", encoding="utf-8"):
            pass


def release_level(cluster):
    """Let the level rise as soon as all nodes know the next one."""
    cluster.cli("cluster", "level", "--release")


def wait_newest_level(cluster):
    """Wait until the cluster has the highest feature level that any of its nodes supports."""
    def is_newest():
        status = cluster.cli_json("status", ok=False)
        return status["level"] == status["level_newest"] > 0
    wait_for("the newest feature level", 60, is_newest, 0.1)

"""Start and restart the mounts that the differential test compares."""
from cluster import Cluster, Mount, Test, wait_for
from trial import Setup

PATIENT = "ttl=10m,session_ttl=10m,timeout=10m"  # No lock expires because the machine is slow.


def is_default(options: str) -> bool:
    return not {"files", "persist", "local"} & set(options.split(","))


def start_mounts(t: Test, cluster: Cluster, option_sets: list[str]) -> dict[str, list[Mount]]:
    """Start the cluster, and two mounts for each set of options.  Default mounts get a third as their observer."""
    t.need_root()
    t.need_fuse()
    cluster.start()
    cluster.wait_files()
    mounts = {}
    for number, options in enumerate(option_sets):
        hosts = dict.fromkeys((f"a{number}", f"b{number}"), "" if options == "default" else f",{options}")
        if is_default(options):
            hosts[f"observer{number}"] = ",files,persist"
        mounts[options] = [cluster.mount(host, options=f"{PATIENT},host={host}{more}") for host, more in hosts.items()]
    return mounts


def restart_daemons(mounts: list[Mount]) -> None:
    """Kill the daemons, and wait until their successors serve the mounts."""
    def n_restarts(mount: Mount) -> str:
        return mount.read(".holdfast/status")["restarts"]

    before = {mount: n_restarts(mount) for mount in mounts}
    for mount in mounts:
        mount.kill_daemon()
    wait_for("the new daemons", 60, lambda: all(n_restarts(mount) != before[mount] for mount in mounts))


def select_mounts(setup: Setup, options: str, mounts: list[Mount]) -> None:
    """Make the following trials use these mounts."""
    setup.mounts = tuple(mount.dir for mount in mounts)
    setup.leases = "persist" not in options.split(",")
    setup.is_default = is_default(options)
    setup.restart_daemons = lambda: restart_daemons(mounts[:2])

"""A Kubernetes cluster with three hosts and default timing, with the real programs from the API server to the kubelet.

The cluster lives in the working directory and in the test's namespaces (containers.NAMESPACES), and is removed with
them.  The control plane also routes between the hosts, so one kube-proxy serves them all.
"""
import json
import os
import ssl
import subprocess
import time
import urllib.parse
import urllib.request
from pathlib import Path

import programs

ADDRESS = "192.0.2.1"
HOSTS = (1, 2, 3)
PATIENCE_S = 300
FILES = {
    "resolv.conf": f"nameserver {ADDRESS}\n",
    "tokens.csv": 'admin,admin,admin,"system:masters"\n',
    "config": f"""apiVersion: v1
kind: Config
clusters: [{{name: test, cluster: {{server: "https://{ADDRESS}:443", certificate-authority: pki/apiserver.crt}}}}]
users: [{{name: admin, user: {{token: admin}}}}]
contexts: [{{name: test, context: {{cluster: test, user: admin}}}}]
current-context: test
""",
    # The times are those of the Kubernetes documentation.
    "Corefile": f""".:53 {{
    bind {ADDRESS}
    kubernetes cluster.local {{
        kubeconfig config test
        ttl 30
    }}
    cache 30
}}
""",
    "containerd.toml": """version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
restrict_oom_score_adj = true
disable_apparmor = true
stats_collect_period = 600
cni = {bin_dir = "/usr/lib/cni", conf_dir = "/run/networks"}
""",
    "network.json": json.dumps({"cniVersion": "0.4.0", "name": "pods", "plugins": [
        {"type": "bridge", "bridge": "pods", "isGateway": True,
         "ipam": {"type": "host-local", "subnet": "10.244.HOST.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}),
    "kubelet.json": json.dumps({
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
        "authorization": {"mode": "AlwaysAllow"}, "cgroupsPerQOS": False, "enforceNodeAllocatable": [],
        "failSwapOn": False, "failCgroupV1": False, "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local",
        "featureGates": {"KubeletInUserNamespace": True}, "localStorageCapacityIsolation": False,
        "makeIPTablesUtilChains": False, "resolvConf": "/dev/null", "evictionHard": {"memory.available": "1Mi"},
        "imageGCHighThresholdPercent": 100, "volumePluginDir": "/run/volume-plugins"}),
}
# Arguments: the script `host`, the host's number, and its control groups.
BOOT = """exec 3</proc/self/ns/net
exec unshare --pid --fork --kill-child bash -ec 'for group in "${@:2}"; do echo 0 >$group/cgroup.procs; done
    exec unshare --net --mount --cgroup --uts --ipc --mount-proc catatonit -- "$0" "$1"' "$0" "$@"
"""


def wait_for(what, condition):
    """Poll a condition and return its first true result."""
    end = time.monotonic() + PATIENCE_S
    while not (result := condition()):
        assert time.monotonic() < end, f"timed out waiting for {what}"
        time.sleep(1)
    return result


def why_not():
    """Return the reason why a cluster cannot run here, if any."""
    if os.geteuid() != 0:
        return "only root may create namespaces"
    programs.require("deploy", "openssl", "runc", "containerd", "ctr", "iptables", "catatonit", "/usr/lib/cni/bridge")
    return (programs.why_without("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet",
                                 package="kubernetes-server")
            or programs.why_without("etcd", package="etcd") or programs.why_without("coredns", package="coredns"))


def attempt(script, text=""):
    """Run shell commands until one fails.  Return the result, with both outputs in `stdout`."""
    return subprocess.run(["bash", "-eo", "pipefail", "-c", script], input=text, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=2 * PATIENCE_S, check=False)


def sh(script, text=""):
    done = attempt(script, text)
    assert done.returncode == 0, f"{script}\nexit status {done.returncode}: {done.stdout[-2000:]}"
    return done.stdout


def get(path, **query):
    """Return an object or a list, as in get("nodes").  This is cheaper than `kubectl`."""
    request = urllib.request.Request(f"https://{ADDRESS}/api/v1/{path}?{urllib.parse.urlencode(query)}",
                                     headers={"Authorization": "Bearer admin"})
    context = ssl.create_default_context(cafile="pki/apiserver.crt")
    with urllib.request.urlopen(request, timeout=60, context=context) as response:
        return json.load(response)


def cgroups_of(work, host):
    """Return the directory of a host's control group in each hierarchy."""
    lines = [line.split(":", 2) for line in Path("/proc/self/cgroup").read_text().splitlines()]
    parents = [name.removeprefix("name=") + path for _, name, path in lines if name] or [""]
    return [Path("/sys/fs/cgroup", parent, f"{Path(work).name}-{host}") for parent in parents]


def spawn(name, *argv):
    with open(f"{name}.log", "w") as log:
        subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)  # Exits with the namespace.


def start_host(number):
    groups = cgroups_of(os.getcwd(), number)
    for group in groups:
        group.mkdir()
        for name in "cpuset.cpus", "cpuset.mems":
            if (group.parent / name).exists():
                (group / name).write_text((group.parent / name).read_text())
    spawn(f"host{number}", "bash", "-c", BOOT, Path(__file__).with_name("host"), str(number), *groups)


def storage():
    """Volumes that every host can attach, like network disks."""
    yield {"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "provisioner": "kubernetes.io/no-provisioner",
           "metadata": {"name": "fast", "annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}}
    for number in range(16):
        os.mkdir(path := os.path.abspath(f"memory/disk{number}"))
        yield {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"disk{number}"},
               "spec": {"capacity": {"storage": "10Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": "fast",
                        "local": {"path": path}, "nodeAffinity": {"required": {"nodeSelectorTerms": [
                            {"matchExpressions": [{"key": "kubernetes.io/os", "operator": "Exists"}]}]}}}}


def start():
    """Start the cluster.  The working directory has the hosts' images in images.tar."""
    for name, text in FILES.items():
        Path(name).write_text(text)
    os.environ |= {"KUBECONFIG": os.path.abspath("config"), "HOME": os.getcwd(), "GOGC": "400"}
    sh(f"""mkdir pki memory; mount -t tmpfs none memory; mount -t tmpfs none /run
        mount --bind resolv.conf /etc/resolv.conf; openssl genrsa -out pki/accounts.key 2048
        ip link set lo up; ip address add {ADDRESS} dev lo; ip route add 10.96.0.0/16 dev lo src {ADDRESS}
        echo 1 >/proc/sys/net/ipv4/ip_forward""")
    spawn("etcd", *"etcd --data-dir memory/etcd --heartbeat-interval 500 --election-timeout 2500".split())
    spawn("api", *f"""kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address {ADDRESS}
        --secure-port 443 --cert-dir pki --service-cluster-ip-range 10.96.0.0/16 --authorization-mode RBAC
        --token-auth-file tokens.csv --service-account-issuer https://issuer.example/cluster
        --service-account-jwks-uri https://issuer.example/keys --service-account-key-file pki/accounts.key
        --service-account-signing-key-file pki/accounts.key --kubelet-preferred-address-types InternalIP
        --allow-privileged""".split())
    wait_for("the API server", lambda: attempt("kubectl get --raw /readyz").returncode == 0)
    common = "--kubeconfig config --leader-elect=false --secure-port 0"
    spawn("controllers", *f"""kube-controller-manager {common} --service-account-private-key-file pki/accounts.key
        --root-ca-file pki/apiserver.crt --flex-volume-plugin-dir /run/volume-plugins""".split())
    spawn("scheduler", "kube-scheduler", *common.split())
    spawn("dns", "coredns")
    for number in HOSTS:
        start_host(number)
    sh("kubectl create -f -", "\n".join(map(json.dumps, storage())))
    wait_for("the hosts", lambda: sum("taints" not in host["spec"] for host in get("nodes")["items"]) == len(HOSTS))
    spawn("proxy", *"""kube-proxy --kubeconfig config --hostname-override host1 --masquerade-all --oom-score-adj 0
        --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0s
        --conntrack-tcp-timeout-close-wait 0s""".split())

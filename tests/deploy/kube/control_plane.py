"""A single-machine Kubernetes cluster for tests, with the real programs from the API server to the kubelet.

The cluster lives in the test's directory and namespaces (containers.NAMESPACES) and is removed with them.  Pods use
CoreDNS and kube-proxy as usual.
"""
import contextlib
import glob
import hashlib
import io
import json
import os
import platform
import shutil
import ssl
import subprocess
import tarfile
import time
import urllib.parse
import urllib.request

import programs

ADDRESS = "192.0.2.1"
MACHINE = "machine"
PATIENCE_S = 180
CNI = "/usr/lib/cni"  # Debian's plugins for networks of pods.
SOCKET = "/run/containerd/containerd.sock"
# The kubelet would change these host-wide settings, so they are replaced with plain files.
SYSCTLS = ("kernel/panic", "kernel/panic_on_oops", "kernel/keys/root_maxbytes", "kernel/keys/root_maxkeys",
           "vm/overcommit_memory", "vm/panic_on_oom")

KUBECONFIG = f"""apiVersion: v1
kind: Config
clusters: [{{name: test, cluster: {{server: "https://{ADDRESS}:443", certificate-authority: PLACE/pki/apiserver.crt}}}}]
users: [{{name: admin, user: {{token: admin}}}}]
contexts: [{{name: test, context: {{cluster: test, user: admin}}}}]
current-context: test
"""
COREFILE = f""".:53 {{
    bind {ADDRESS}
    kubernetes cluster.local {{
        kubeconfig PLACE/config test
        ttl 1
    }}
}}
"""
CONTAINERD = """version = 2
root = "PLACE/containerd"
state = "/run/containerd"
[grpc]
address = "/run/containerd/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:test"
restrict_oom_score_adj = true
disable_apparmor = true
[plugins."io.containerd.grpc.v1.cri".containerd]
snapshotter = "native"
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "CNI"
conf_dir = "PLACE/cni"
"""
NETWORK = {"cniVersion": "0.4.0", "name": "pods", "plugins": [
    {"type": "bridge", "bridge": "pods", "isGateway": True, "hairpinMode": True,
     "ipam": {"type": "host-local", "dataDir": "/run/cni", "ranges": [[{"subnet": "10.244.0.0/24"}]],
              "routes": [{"dst": "0.0.0.0/0"}]}},
    {"type": "loopback"}]}
KUBELET = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
    "address": ADDRESS, "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"}, "cgroupDriver": "cgroupfs", "cgroupsPerQOS": False,
    "enforceNodeAllocatable": [], "failSwapOn": False, "clusterDNS": [ADDRESS], "clusterDomain": "cluster.local",
    "containerRuntimeEndpoint": f"unix://{SOCKET}", "featureGates": {"KubeletInUserNamespace": True},
    "localStorageCapacityIsolation": False, "makeIPTablesUtilChains": False, "resolvConf": "/dev/null",
    "evictionHard": {"memory.available": "1Mi", "nodefs.available": "0%", "nodefs.inodesFree": "0%",
                     "imagefs.available": "0%"},
    "imageGCHighThresholdPercent": 100, "syncFrequency": "5s",
}


def wait_for(what, condition, patience_s=PATIENCE_S):
    """Poll a condition and return its first true result."""
    end = time.monotonic() + patience_s
    while not (result := condition()):
        assert time.monotonic() < end, f"waited in vain for {what}"
        time.sleep(0.5)
    return result


def why_not():
    """Return the reason why a cluster cannot run here, if any."""
    if os.geteuid() != 0:
        return "only root may make name spaces"
    programs.require("deploy", "openssl", "runc", "containerd", "ctr", "iptables")
    return (programs.why_without("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet",
                                 package="kubernetes-server")
            or programs.why_without("etcd", package="etcd") or programs.why_without("coredns", package="coredns")
            or ("" if os.path.exists(f"{CNI}/host-local") else programs.why_without("cnitool", package="cni-plugins")))


def kubectl(*words, text=None):
    return subprocess.run(["kubectl", *words], input=text, text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          check=False)


def do(*words, text=None):
    """Run `kubectl`, check that it succeeds and return its output."""
    done = kubectl(*words, text=text)
    assert done.returncode == 0, f"kubectl {' '.join(words)}: {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout


def get(path, **query):
    """An object or a list, as in get("api/v1/nodes").  This is cheaper than a `kubectl` each time."""
    request = urllib.request.Request(f"https://{ADDRESS}/{path}?{urllib.parse.urlencode(query)}",
                                     headers={"Authorization": "Bearer admin"})
    context = ssl.create_default_context(cafile=f"{os.path.dirname(os.environ['KUBECONFIG'])}/pki/apiserver.crt")
    with urllib.request.urlopen(request, timeout=30, context=context) as answer:
        return json.load(answer)


def add_text(archive, name, text):
    entry = tarfile.TarInfo(name)
    entry.size = len(text)
    archive.addfile(entry, io.BytesIO(text.encode()))


def why_no_pods(image):
    """Try to run a pod, and return the reason if that fails."""
    wait_for("the account that pods have", lambda: kubectl("get", "serviceaccount", "default").returncode == 0)
    do("run", "trial", f"--image={image}", "--overrides", json.dumps({"spec": {"containers": [
        {"name": "trial", "image": image, "resources": {"limits": {"memory": "64Mi"}}}]}}))
    if kubectl("wait", "pod/trial", "--for=condition=Ready", f"--timeout={PATIENCE_S}s").returncode != 0:
        return f"the kubelet does not run pods here: {do('describe', 'pod', 'trial').splitlines()[-1]}"
    do("delete", "pod", "trial", "--now", "--wait=false")
    return ""


def remove_cgroups():
    """Remove the unused cgroups that containerd leaves behind after the namespaces are gone."""
    for path in glob.glob("/sys/fs/cgroup/k8s.io") + glob.glob("/sys/fs/cgroup/*/k8s.io"):
        for folder, _, _ in os.walk(path, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(folder)


class Cluster:
    """The running cluster components.  `place` is an empty directory."""

    def __init__(self, place):
        self.place = place
        self.prepare_machine()
        os.environ |= {"KUBECONFIG": f"{place}/config", "KUBECACHEDIR": f"{place}/cache"}
        self.start("containerd", "--config", f"{place}/containerd.toml")
        self.start("etcd", "--data-dir", f"{place}/etcd", "--listen-client-urls", "http://127.0.0.1:2379",
                   "--advertise-client-urls", "http://127.0.0.1:2379", "--listen-peer-urls", "http://127.0.0.1:2380")
        self.start_api()
        admin = ("--kubeconfig", f"{place}/config")
        self.start("kube-controller-manager", *admin, "--leader-elect=false", "--use-service-account-credentials",
                   "--service-account-private-key-file", f"{place}/pki/accounts.key",
                   "--root-ca-file", f"{place}/pki/apiserver.crt")
        self.start("kube-scheduler", *admin, "--leader-elect=false")
        self.start("coredns", "-conf", f"{place}/Corefile")
        self.start("kube-proxy", *admin, "--hostname-override", MACHINE, "--proxy-mode", "iptables",
                   "--cluster-cidr", "10.244.0.0/16", "--conntrack-max-per-core", "0")
        wait_for("containerd", lambda: os.path.exists(SOCKET))
        self.start("kubelet", *admin, "--config", f"{place}/kubelet.json", "--root-dir", f"{place}/kubelet",
                   "--cert-dir", f"{place}/pki", "--hostname-override", MACHINE, "--node-ip", ADDRESS)

    def start(self, name, *options):
        with open(f"{self.place}/{name}.log", "w") as log:
            subprocess.Popen([name, *options], stdout=log, stderr=log)  # Exits with the namespace.

    def write(self, name, text):
        cni = CNI if os.path.exists(f"{CNI}/host-local") else f"{os.path.dirname(shutil.which('cnitool'))}/../lib/cni"
        with open(f"{self.place}/{name}", "w") as f:
            f.write(text.replace("PLACE", self.place).replace("CNI", cni))

    def prepare_machine(self):
        """Set up a private /run, name resolution and kernel settings."""
        for command in ("mount -t tmpfs tmpfs /run", "ip link set lo up", f"ip address add {ADDRESS} dev lo",
                        f"ip route add 10.96.0.0/16 dev lo src {ADDRESS}"):
            subprocess.run(command.split(), check=True)
        with open("/run/resolv.conf", "w") as f:
            f.write(f"nameserver {ADDRESS}\n")
        subprocess.run(["mount", "--bind", "/run/resolv.conf", "/etc/resolv.conf"], check=True)
        for name in SYSCTLS:
            path = f"/run/sysctls/{name}"
            os.makedirs(os.path.dirname(path), exist_ok=True)
            shutil.copyfile(f"/proc/sys/{name}", path)
            subprocess.run(["mount", "--bind", path, f"/proc/sys/{name}"], check=True)
        for name in ("pki", "cni"):
            os.mkdir(f"{self.place}/{name}")
        subprocess.run(["openssl", "genrsa", "-out", f"{self.place}/pki/accounts.key", "2048"], check=True,
                       stderr=subprocess.DEVNULL)
        self.write("tokens.csv", 'admin,admin,admin,"system:masters"\n')
        self.write("config", KUBECONFIG)
        self.write("Corefile", COREFILE)
        self.write("containerd.toml", CONTAINERD)
        self.write("cni/pods.conflist", json.dumps(NETWORK))
        self.write("kubelet.json", json.dumps(KUBELET))

    def start_api(self):
        pki = f"{self.place}/pki"
        self.start("kube-apiserver", "--etcd-servers", "http://127.0.0.1:2379", "--advertise-address", ADDRESS,
                   "--secure-port", "443", "--cert-dir", pki, "--service-cluster-ip-range", "10.96.0.0/16",
                   "--authorization-mode", "RBAC", "--token-auth-file", f"{self.place}/tokens.csv",
                   "--service-account-issuer", "https://issuer.example/cluster",
                   "--service-account-jwks-uri", "https://issuer.example/keys",
                   "--service-account-key-file", f"{pki}/accounts.key",
                   "--service-account-signing-key-file", f"{pki}/accounts.key",
                   "--kubelet-preferred-address-types", "InternalIP", "--allow-privileged")
        wait_for("the API", lambda: kubectl("get", "--raw", "/readyz").returncode == 0)

    def load(self, layer, images):
        """Import single-layer images for the kubelet, given as {name: image configuration}."""
        with open(layer, "rb") as f:
            digest = hashlib.file_digest(f, "sha256").hexdigest()
        manifest = []
        with tarfile.open(f"{self.place}/images.tar", "w") as archive:
            archive.add(layer, "layer.tar")
            for i, (name, config) in enumerate(images.items()):
                text = json.dumps({"architecture": platform.machine().replace("x86_64", "amd64"), "os": "linux",
                                   "config": config, "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]}})
                manifest.append({"Config": f"{i}.json", "RepoTags": [name], "Layers": ["layer.tar"]})
                add_text(archive, f"{i}.json", text)
            add_text(archive, "manifest.json", json.dumps(manifest))
        subprocess.run(["ctr", "--address", SOCKET, "--namespace", "k8s.io", "images", "import", "--snapshotter",
                        "native", f"{self.place}/images.tar"], check=True, stdout=subprocess.DEVNULL)

    def logs(self):
        """Return the end of each component's log, for a failure report."""
        for name in sorted(os.listdir(self.place)):
            if name.endswith(".log"):
                with open(f"{self.place}/{name}") as f:
                    yield f"== {name}\n" + "".join(f.readlines()[-3:])

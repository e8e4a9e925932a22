"""What an operator does in several steps: follow a section of a README, install Holdfast, and look at its pods."""
import json
import os
import re
from pathlib import Path

from containers import ROOT
from kube.control_plane import attempt, get, sh, wait_for

FOLDER = Path(ROOT, "packaging/kubernetes")
OVERLAY = "packaging/kubernetes/production"
REGISTRY = "registry.example.com"  # That of the example overlay.  No other name of the image exists.
VERSION = re.search(r"newTag: (\S+)", (FOLDER / "image/kustomization.yaml").read_text())[1]


def blocks(heading, language="sh"):
    """Return the code blocks of a section of either README."""
    text = "\n".join((FOLDER / name).read_text() for name in ("README.md", "mount/README.md"))
    section, = re.findall(rf"^#+ {heading}\n(.*?)(?=^#+ |\Z)", text, re.M | re.S)
    found = re.findall(rf"^```{language}\n(.*?)^```", section, re.M | re.S)
    assert found, f"the section '{heading}' has no {language} block"
    return found


def follow(heading):
    return sh("".join(blocks(heading)))


def check_out(commit=None):
    """Copy the manifests, and derive an overlay from their example.  The cluster has no Prometheus Operator."""
    source = f"git -c 'safe.directory=*' -C '{ROOT}' archive {commit}" if commit else f"tar -C '{ROOT}' -c"
    sh(f"""rm -rf packaging; {source} packaging/kubernetes | tar -x; cp -r packaging/kubernetes/example {OVERLAY}
        sed -i '/^components:/,+1d' {OVERLAY}/kustomization.yaml""")
    os.environ |= {"overlay": OVERLAY, "image": f"{REGISTRY}/holdfast:{VERSION}"}


def holdfast(words, node=1):
    return sh(f"kubectl -n holdfast exec holdfast-{node} -- holdfast {words}")


def status():
    return json.loads(holdfast("status --json 2>>status.log"))


def pods(app="holdfast"):
    return get("namespaces/holdfast/pods", labelSelector=f"app.kubernetes.io/name={app}")["items"]


def is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and any(
        c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", []))


def ready_uids(app="holdfast"):
    return {pod["metadata"]["uid"] for pod in pods(app) if is_ready(pod)}


def settle():
    sh("kubectl -n holdfast rollout status statefulset,deployment,daemonset")
    wait_for("ready pods", lambda: all(map(is_ready, pods() + pods("holdfast-mount"))))
    wait_for("a healthy cluster",
             lambda: attempt("kubectl -n holdfast exec holdfast-1 -- holdfast status --check").returncode == 0)


def install():
    follow("Holdfast on Kubernetes")
    follow("Mount Holdfast on every Kubernetes host")
    settle()


def create_namespace(name):
    sh(f"kubectl create namespace {name}; kubectl label namespace {name} pod-security.kubernetes.io/enforce=restricted")
    wait_for("its service account", lambda: get(f"namespaces/{name}/serviceaccounts")["items"])


def in_worker(command):
    return attempt(f"kubectl -n payments exec daemonset/workers -- sh -ec '{command}'")

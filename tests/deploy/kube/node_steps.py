"""Steps that concern the nodes, the gateways and the whole installation.  Each leaves a healthy installation."""
import json
import os
import signal
import subprocess

from kube import workers
from kube.control_plane import attempt, get, sh, wait_for
from kube.mount_steps import CLAIM
from kube.operator_tasks import (VERSION, blocks, check_out, follow, holdfast, in_worker, install, pods, ready_uids,
                                 settle, status)
from released import PREVIOUS, RELEASES

NODES = "--selector app.kubernetes.io/name=holdfast"


def new_installation_is_healthy():
    check_out()
    install()
    follow("Check the cluster")


def previous_release_is_installed():
    check_out(RELEASES[PREVIOUS])
    install()
    check_out()


def nodes_have_only_their_own_key_and_no_privileges():
    seen = attempt("kubectl -n holdfast exec holdfast-2 -- sh -c 'ls -d /certificates /run/holdfast/tls/*'").stdout
    assert seen.count("/run/holdfast/tls/") == 3 and "cannot access '/certificates'" in seen, seen
    text = sh("kubectl label namespace holdfast --overwrite --dry-run=server "
              "pod-security.kubernetes.io/enforce=restricted")
    refused = [line for line in text.splitlines() if ": " in line and "existing pods" not in line]
    assert refused and all("holdfast-mount" in line or "holdfast-directory" in line for line in refused), text


def gateways_accept_only_tokens_for_their_audience():
    workers.holder("http")
    for token in "", workers.token_of("payments", "other"):
        assert workers.request(token, "acquire", lock_id="payments/a", owner_id="a", ttl=1) == {"status": 401}


def expect_status(login, directory, expected):
    def has_status():
        response = workers.request(login, "acquire", lock_id=f"{directory}/login", owner_id="a", ttl=1)
        return response.get("status", 200) == expected

    wait_for(f"status {expected} in {directory}", has_status)


def user_is_confined_and_rotated():
    def stored_login():
        return sh("kubectl -n payments get secret holdfast-login -o 'jsonpath={.data.login}' | base64 -d")

    add, change, rotate, finish = blocks("Give a team a login")
    sh(add)
    first = stored_login()
    expect_status(first, "payments", 200)
    expect_status(first, "invoices", 403)
    assert attempt(add).returncode != 0 and stored_login() == first
    sh(change + change)
    expect_status(first, "invoices", 200)
    sh(rotate)
    second = stored_login()
    for login in first, second:
        expect_status(login, "payments", 200)
    sh(finish)
    expect_status(first, "payments", 401)
    expect_status(second, "payments", 200)
    assert "hfu_" not in sh("kubectl -n holdfast logs --tail -1 --selector app.kubernetes.io/part-of=holdfast")


def user_is_added_with_renewed_certificates():
    for node in 1, 2, 3:
        login = holdfast(f"user add team{node} --path team{node} 2>>status.log", node).strip()
        expect_status(login, f"team{node}", 200)


def upgrade_and_rollback_keep_members_data_and_locks():
    with workers.keeping_all_locks():
        for section, version in ("Upgrade", VERSION), ("Roll back", PREVIOUS), ("Upgrade", VERSION):
            follow(section)
            settle()
            images = sh("kubectl -n holdfast get statefulset,deployment,daemonset -o 'jsonpath={..image}'").split()
            assert all(image.endswith(version) for image in images), images
        assert holdfast("member list").count("holdfast-nodes-") >= 3
        sh(blocks("Finish an upgrade")[0])  # The second block is for clusters from before version 0.8.0.
        settle()
        follow("Check the cluster")
    assert in_worker("cat /locks/note").stdout == "first\n"
    sh("holdfastd --inspect before-upgrade.db")


def canary_has_the_policy_of_the_overlay():
    start, remove = blocks("Try a version on one gateway")
    token = workers.token_of("payments")
    sh(start)

    def has_served():
        response = workers.request(token, "acquire", lock_id="payments/canary", owner_id="a", ttl=1)
        assert response.get("lock_acquired"), response
        # A gateway logs only the requests that it denies.
        assert workers.request(token, "acquire", lock_id="other/canary", owner_id="a", ttl=1) == {"status": 403}
        return sh("kubectl -n holdfast logs deployment/holdfast-gateway-canary").count("other/canary") >= 3

    wait_for("the canary to serve requests", has_served)
    sh(remove)
    workers.holder("http")


def drain_leaves_no_two_nodes_on_one_host():
    host = pods()[2]["spec"]["nodeName"]
    with workers.keeping_all_locks():
        sh(f"kubectl drain {host} --ignore-daemonsets --delete-emptydir-data")
        wait_for("the scheduler's decision", lambda: sum("conditions" in pod["status"] for pod in pods()) == 3)
        sh(f"kubectl uncordon {host}")
        settle()
    assert len({pod["spec"]["nodeName"] for pod in pods()}) == 3


def restarted_node_keeps_its_address():
    leader = status()["leader"]
    name = next(word for word in holdfast("member list").split() if f"-{leader}." in word).partition(":")[0]
    before = sh(f"getent hosts {name}.cluster.local").split()[0]
    with workers.keeping_all_locks():
        sh(f"kubectl -n holdfast delete pod holdfast-{leader} --grace-period=1")
        settle()
    sh(f"exec 3<>/dev/tcp/{before}/7100")  # A client with the cached address reaches the new pod.


def update_waits_for_a_node_that_is_down():
    with workers.keeping_all_locks():
        os.kill(down := int(sh("pgrep -f '^holdfastd .* --id 1 '")), signal.SIGSTOP)
        check = "kubectl -n holdfast exec holdfast-2 -- holdfast member check 3 --timeout 2s"
        wait_for("the others to miss it", lambda: attempt(check).returncode == 1)
        leader = json.loads(holdfast("status --json --timeout 2s 2>/dev/null", node=2))["leader"]
        with subprocess.Popen(f"kubectl -n holdfast logs --follow holdfast-{leader}".split(), text=True,
                              stdout=subprocess.PIPE) as log:
            sh("kubectl -n holdfast rollout restart statefulset/holdfast")
            wait_for("the update to begin", lambda: "deletionTimestamp" in pods()[2]["metadata"])
            for _ in range(5):
                workers.holder("turns")
            os.kill(down, signal.SIGCONT)
            _, stopping, rest = log.stdout.read().partition("stopping")
        settle()
    assert stopping and "role=follower" in rest, f"node {leader} did not transfer its leadership: {rest}"
    for later, earlier in zip(pods(), pods()[1:]):
        ready = next(c for c in earlier["status"]["conditions"] if c["type"] == "Ready")["lastTransitionTime"]
        assert ready <= later["metadata"]["creationTimestamp"], "a node was replaced before the previous one was ready"


def bad_update_of_the_nodes_stops_at_the_first():
    before = ready_uids()
    with workers.keeping_all_locks():
        sh("kubectl -n holdfast set image statefulset/holdfast holdfastd=localhost/holdfast:missing")
        wait_for("a node that cannot start", lambda: "ImagePull" in json.dumps([pod["status"] for pod in pods()]))
        sh("kubectl -n holdfast rollout undo statefulset/holdfast")
        settle()
    assert len(before & ready_uids()) == 2


def certificates_are_renewed_without_a_restart():
    def expiries():
        return [node["metrics"]["certificate_expires_s"] for node in status()["nodes"]]

    before, uids = expiries(), ready_uids()
    with workers.keeping_all_locks():
        follow("Renew certificates")
        wait_for("all nodes to load theirs", lambda: all(new > old for new, old in zip(expiries(), before)))
    assert ready_uids() == uids and not any(pod["status"]["containerStatuses"][0]["restartCount"] for pod in pods())


def lost_volume_is_replaced():
    with workers.keeping_all_locks():
        follow("Replace a lost volume")
        settle()
    assert {node["id"] for node in status()["nodes"]} == {1, 2, 5}


def backup_restores_a_running_cluster():
    follow("Back up")
    assert in_worker("echo second >/locks/note").returncode == 0
    uids = ready_uids()
    assert attempt("packaging/kubernetes/backup/restore config").returncode != 0 and ready_uids() == uids
    follow("Restore")
    settle()
    workers.holders()
    assert in_worker("cat /locks/note").stdout == "first\n"


def empty_volumes_bootstrap_nothing_and_are_restored():
    sh(blocks("Back up")[0])
    sh(f"""kubectl -n holdfast patch configmap holdfast-founding --patch '{{"data": {{"until": "1"}}}}'
        kubectl -n holdfast delete pvc data-holdfast-{{1,2,3}} --wait=false
        kubectl -n holdfast delete pods {NODES} --grace-period=1""")
    wait_for("nodes that wait to be added", lambda: all(
        "added" in attempt(f"kubectl -n holdfast logs holdfast-{number}").stdout for number in (1, 2, 3)))
    sh(blocks("Back up")[1])
    follow("Restore")
    settle()
    workers.holders()
    assert in_worker("cat /locks/note").stdout == "first\n"


def damaged_cluster_is_uninstalled_and_installed_on_a_single_host():
    """The new pods are given an IPv6 address to choose their listeners by.  Those accept IPv4 too."""
    sh("kubectl cordon host1 host2 host3")
    follow("Stop a node that the quorum depends on")
    follow("Uninstall")
    assert "holdfast" not in [namespace["metadata"]["name"] for namespace in get("namespaces")["items"]]
    sh("""kubectl -n payments delete daemonset workers --cascade=foreground
        kubectl delete node host2 host3; kubectl uncordon host1
        sed -i 's/valueFrom.*status.podIP.*/value: "::1"/' packaging/kubernetes/*/*.yaml""")
    install()
    follow(CLAIM)
    workers.restart()
    workers.holder("http")
    for pod, ports in ("holdfast-1", 3), ("deployment/holdfast-gateway", 1), ("daemonset/holdfast-mount", 1):
        assert sh(f"kubectl -n holdfast exec {pod} -- cat /proc/net/tcp6").count(" 0A ") == ports, f"listeners of {pod}"

"""Steps that concern the mounts and the pods that use them.  Each leaves a healthy installation."""
import re

from kube import workers
from kube.control_plane import attempt, sh, wait_for
from kube.operator_tasks import (OVERLAY, blocks, create_namespace, follow, holdfast, in_worker, pods, ready_uids,
                                 settle)

CLAIM = "Give a namespace its own directory"


def claim_outlasts_a_lock_that_was_taken_by_name():
    create_namespace("payments")
    token = int(holdfast("acquire payments/early --ttl 1h"))
    follow(CLAIM)
    holdfast(f"release payments/early --token {token}")
    workers.start()
    assert in_worker("echo first >/locks/note").returncode == 0


def cron_job_runs_in_a_namespace_that_is_created_again():
    for _ in range(2):
        create_namespace("staging")
        sh(blocks(CLAIM)[0].replace("payments", "staging"))
        sh("""kubectl apply -f -; for job in one two; do kubectl -n staging create job $job --from cronjob/report; done
            kubectl -n staging wait job/one job/two --for condition=Complete --timeout 5m
            kubectl delete namespace staging""", blocks("A CronJob", "yaml")[0].replace("payments", "staging"))
    assert len(re.findall(r" in (one|two)-", holdfast("history staging/report"))) == 4


def standby_of_a_deployment_takes_over_after_the_leader():
    sh("kubectl apply -f -; kubectl -n payments rollout status deployment/billing",
       blocks("A Deployment with a standby", "yaml")[0])
    leader = workers.holder("leader").partition("/")[0]
    assert f" in {leader} on " in (text := holdfast("show payments/leader")), text
    sh(f"kubectl -n payments delete pod {leader}")
    assert leader not in workers.holder("leader")
    sh("kubectl -n payments delete deployment billing --cascade=foreground")


def run_without_the_socket_names_the_way_with_files():
    assert "/locks/.wait=" in (text := in_worker("holdfast run --timeout 2s /locks/job -- true").stdout), text
    assert "the file /locks/job" in (text := in_worker("holdfast run job -- true").stdout), text


def bad_update_of_the_mounts_stops_at_the_first_host():
    old = ready_uids("holdfast-mount")
    with workers.keeping_all_locks():
        sh("sed -i.good s/holdfast-nodes/misspelled/g packaging/kubernetes/mount/mount.conf")
        sh(f"kubectl apply -k {OVERLAY}")
        wait_for("two refusals", lambda: attempt(
            "kubectl -n holdfast logs -l app.kubernetes.io/name=holdfast-mount").stdout.count("cannot serve") >= 2)
        assert (ready_uids("holdfast-mount"), len(pods("holdfast-mount"))) == (old, 4)
        sh(f"""mv packaging/kubernetes/mount/mount.conf{{.good,}}; kubectl apply -k {OVERLAY}
            kubectl -n holdfast rollout restart daemonset/holdfast-mount""")
        settle()
    assert not old & ready_uids("holdfast-mount")


def partitioned_pod_stops_before_its_lock_moves():
    before = workers.holders()["host2"]
    sh("iptables -I FORWARD -i host2 -j DROP")
    wait_for("another host to get the lock", lambda: workers.holder("host2") != before)
    sh("iptables -D FORWARD -i host2 -j DROP")
    settle()


def removed_mount_stops_its_jobs_and_leaves_no_plain_directory():
    before = workers.holders()["host3"]
    mount, = (pod["metadata"] for pod in pods("holdfast-mount") if pod["spec"]["nodeName"] == "host3")
    assert mount["annotations"]["cluster-autoscaler.kubernetes.io/enable-ds-eviction"] == "false"
    sh("kubectl -n holdfast delete pod " + mount["name"])
    wait_for("another host to get the lock", lambda: workers.holder("host3") != before)
    assert attempt("mkdir host3/lib/holdfast-mounts/locks/payments").returncode != 0
    settle()
    workers.restart()


def leaked_mount_key_is_replaced():
    follow("Replace a leaked key")
    settle()
    workers.restart()
    assert "kubernetes-2:" in holdfast("show payments/host1")

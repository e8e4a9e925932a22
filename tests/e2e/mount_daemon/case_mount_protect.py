#!/usr/bin/python3
"""`--check`, `status` and `doctor` report how a mount stops jobs, and a session with longer times than configured."""
# seconds: 10
import subprocess

from cluster import Cluster, Mount, Test, check, equal, run_case, wait_for
from doctor import Host


def output(t: Test, program: str, *words: str) -> str:
    return " ".join(subprocess.run([t.program(program), *words], capture_output=True, text=True).stdout.split())


def check_reports(t: Test, host: Host, mount: Mount, expected: str, is_old: bool) -> None:
    text = output(t, "holdfast", "status", "--mount", mount.dir)
    check(expected in text and ("still has session_ttl=595s,grace=5s" in text) == is_old, text)
    report = host.ask(mount=mount.dir)
    check(any(expected in line for line in report["looked_at"]), report)
    equal("mount-session" in [f["finding"] for f in report["findings"]], is_old, f"the finding in {report}")


def old_session_is_reported(t: Test, host: Host, cluster: Cluster) -> None:
    mount = cluster.mount("old", options="take_over,session_ttl=10m,timeout=60s")
    check_reports(t, host, mount, "does not stop a job", False)
    mount.options = "take_over,protect,timeout=60s"
    mount.spawn()
    wait_for("the warning", 60, lambda: "has session_ttl=600000ms" in mount.process.text())
    wait_for("the grace period", 60, lambda: mount.read(".holdfast/status")["session_grace_ms"] == "5000")
    check_reports(t, host, mount, "stops its jobs after 595s", True)


def long_session_reports_jeopardy_early(t: Test, host: Host, cluster: Cluster) -> None:
    mount = cluster.mount("new", options="protect,session_ttl=1h,timeout=60s")
    check_reports(t, host, mount, "stops its jobs after 3600s without the cluster (SIGTERM; SIGKILL 5s later); "
                  "'holdfast run' has its own --ttl", False)
    cluster.nodes[1].kill()
    wait_for("jeopardy", 60, lambda: "in jeopardy" in mount.process.text())
    cluster.nodes[1].start()
    cluster.wait_leader()


def main(t: Test) -> None:
    t.need_root()
    t.need_fuse()
    text = output(t, "mount.holdfast", "--check", "local", "-o", "grace=7s,files")
    check("grace 7s files lost TERM lost_scope renewed session_ttl 45s ttl 60s" in text, text)
    host, cluster = Host(t), t.cluster(1).start()
    old_session_is_reported(t, host, cluster)
    long_session_reports_jeopardy_early(t, host, cluster)


if __name__ == "__main__":
    run_case(main)

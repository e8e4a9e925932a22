#!/usr/bin/python3
"""Hosts with only IPv6 get stable addresses, and a restart without systemd's descriptor store stops the jobs first."""
# seconds: 25
# sanitized: no
import subprocess

from booted_fleet import booted_hosts
from cluster import check, equal, run_case, wait_for

UNIT = "holdfast-mount@locks"


def node_and_gateway_are_reachable_over_ipv6(a, b):
    for number, host in enumerate((a, b), 1):
        subprocess.run(["nsenter", "--target", host.pid, "--net", "sh", "-ec", f"""ip -4 address flush dev eth0
            cd /proc/sys/net/ipv6/conf/eth0; echo 0 >accept_dad; echo 2 >use_tempaddr
            ip address add fd99::{number}/64 dev eth0 nodad mngtmpaddr"""], check=True)
        host.write("/etc/hosts", f"127.0.0.1 localhost {host.name}\nfd99::1 locks.test\n")
    wait_for("a temporary address", 60, lambda: "src fd99::2 " not in b.run("ip route get fd99::1").stdout)
    a.run("holdfast cluster create --name fd99::1")
    b.write("/root/token", a.run("holdfast cluster invite node").stdout)
    check("[fd99::2]:7000" in (text := b.run("holdfast cluster join ./token && holdfast member list").stdout), text)
    a.run("holdfast cluster invite gateway --name locks.test | holdfast cluster join - && : </dev/tcp/127.0.0.1/8443")
    b.run(": </dev/tcp/locks.test/8443")


def service_names_the_container_of_a_holder(host):
    text = host.run("unshare --uts sh -c 'hostname web-1; flock /locks/named holdfast show named'").stdout
    check(" in web-1 on " in text, text)


def restart_keeps_the_lock_or_stops_the_job(host):
    """A store that is too small drops descriptors as silently as SELinux does."""
    for size in 4, 2, 1, 0:
        host.write(f"/etc/systemd/system/{UNIT}.service.d/store.conf", f"[Service]\nFileDescriptorStoreMax={size}\n")
        host.run(f"systemctl daemon-reload; systemd-run flock /locks/{size} sleep 100{size}")
        is_working = f"pgrep -f '^sleep 100{size}'"
        wait_for("the job", 60, lambda: host.run(is_working, status=None).returncode == 0)
        host.run(f"systemctl restart {UNIT}")
        host.run(f"! flock -n /locks/{size} true && {is_working}" if size >= 2 else
                 f"! {is_working} && flock /locks/{size} true")
    equal(host.journal(UNIT).count("systemd has not stored"), 2, "explanations in the log")


def main(t):
    with booted_hosts(t, "ab") as (a, b):
        node_and_gateway_are_reachable_over_ipv6(a, b)
        service_names_the_container_of_a_holder(a)
        restart_keeps_the_lock_or_stops_the_job(a)


if __name__ == "__main__":
    run_case(main)

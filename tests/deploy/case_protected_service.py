#!/usr/bin/python3
"""By default, a systemd service survives a short outage, restarts after a long one, and never runs on two hosts.

Host a is the only node.  Hosts b and c run the service, which appends timestamps to a file for each invocation."""
# seconds: 240
# sanitized: no
import subprocess
import time
from pathlib import Path

from booted import Booted
from cluster import Test, check, equal, run_case, wait_for
from typist import commands

LIMIT_S = 180
# The work ignores SIGTERM, so it uses the whole grace period.
WORK = """#!/usr/bin/python3
import os, signal, time
signal.signal(signal.SIGTERM, lambda *_: open("/root/signaled", "w").close())
with open("/root/runs/" + os.environ["INVOCATION_ID"], "a", buffering=1) as times:
    while True:
        print(time.monotonic(), file=times)
        time.sleep(0.05)
"""
UNIT = """[Unit]
Wants=holdfast-mount@locks.service
After=holdfast-mount@locks.service
StartLimitIntervalSec=0

[Service]
ExecStart=/bin/sh -c 'exec /root/work 9<>/locks/.wait=forever/leader'
Restart=always
RestartSec=1
"""


def runs(*hosts: Booted) -> list[tuple[float, float]]:
    """Return the first and last timestamp of each invocation that got the lock, oldest first."""
    files = [path.read_text().split("\n")[:-1] for host in hosts for path in Path(host.root, "root/runs").iterdir()]
    return sorted((float(lines[0]), float(lines[-1])) for lines in files if lines)


def wait_for_leader(node: Booted, *hosts: Booted) -> Booted:
    """Wait until one host works and the other waits for the lock, and return the former."""
    wait_for("a standby", LIMIT_S, lambda: "waiters=1" in node.read("/locks/leader"), 0.5)
    now = time.monotonic()
    wait_for("the work", LIMIT_S, lambda: any(last > now for _, last in runs(*hosts)), 0.2)
    return next(host for host in hosts if any(last > now for _, last in runs(host)))


def set_up(a: Booted, b: Booted, c: Booted) -> None:
    a.run("ip link add lan type bridge")
    for host in b, c:
        subprocess.run(["ip", "link", "add", "lan", "netns", host.pid, "type", "veth",
                        "peer", "name", f"to-{host.name}", "netns", a.pid], check=True)
        a.run(f"ip link set to-{host.name} master lan up")
    for number, host in enumerate((a, b, c), 1):
        host.write("/etc/hosts", "127.0.0.1 localhost\n10.9.0.1 a\n10.9.0.2 b\n10.9.0.3 c\n")
        host.run(f"systemd-sysusers && ip address add 10.9.0.{number}/24 dev lan && ip link set lan up")
    join = commands(a.run("holdfast cluster create").stdout)[1]
    for host in b, c:
        host.write("/root/work", WORK, 0o755)
        host.write("/etc/systemd/system/work.service", UNIT)
        host.run(f"{join} && mkdir runs && systemctl daemon-reload && systemctl start work")
        wait_for("the first leader", LIMIT_S, lambda: runs(b), 0.2)


def short_outage_signals_no_job(a: Booted, b: Booted, c: Booted) -> None:
    wait_for_leader(a, b, c)
    a.run("systemctl stop holdfastd && sleep 30 && systemctl start holdfastd")
    time.sleep(22)  # A session that was not renewed after the outage has now expired.
    equal((wait_for_leader(a, b, c).name, len(runs(b, c))), ("b", 1), "the leader and the number of invocations")
    b.run("test ! -e signaled")


def service_restarts_after_a_long_outage(a: Booted, b: Booted, c: Booted) -> None:
    began = time.monotonic()
    a.run("systemctl stop holdfastd && sleep 90")
    equal(len(runs(b, c)), 1, "the number of invocations before the cluster returns")
    worked = runs(b)[0][1] - began
    check(35 < worked < 90, f"the job worked for {worked:.1f} s of the outage")
    b.run("test -e signaled")
    a.run("systemctl start holdfastd")
    wait_for_leader(a, b, c)
    equal(len(runs(b, c)), 2, "the number of invocations")
    print(f"outage: killed after {worked:.1f} s, running again after {runs(b, c)[1][0] - began:.1f} s")


def partitioned_job_stops_before_its_lock_moves(a: Booted, b: Booted, c: Booted) -> None:
    leader = wait_for_leader(a, b, c)
    began = time.monotonic()
    a.run(f"ip link set to-{leader.name} nomaster")
    wait_for("the failover", LIMIT_S, lambda: len(runs(b, c)) == 3, 0.5)
    a.run(f"sleep 2 && ip link set to-{leader.name} master lan")
    check(wait_for_leader(a, b, c) is not leader, "the partitioned host is still the leader")
    first, second, third = runs(b, c)
    check(first[1] < second[0] and second[1] < third[0], f"invocations overlap: {first}, {second}, {third}")
    check(second[1] - began > 35, "the job did not survive 35 s of the partition")
    print(f"partition: killed after {second[1] - began:.1f} s, failover after {third[0] - began:.1f} s")


def main(t: Test) -> None:
    with Booted(t, name="a") as a, Booted(t, name="b") as b, Booted(t, name="c") as c:
        set_up(a, b, c)
        short_outage_signals_no_job(a, b, c)
        service_restarts_after_a_long_outage(a, b, c)
        partitioned_job_stops_before_its_lock_moves(a, b, c)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""No routine event on a host with systemd lets another host start a job that is still running.

Host b runs every job, while host a waits to run the same ones.  Each job appends timestamps to a local file."""
# seconds: 120
# sanitized: no
import os
import subprocess
import time
from pathlib import Path

from booted import Booted
from cluster import Missing, check, equal, run_case, wait_for

ROOT = Path(__file__).resolve().parents[2]
UNITS = r"holdfast-mount@locks 'holdfast-mount@srv-pid\x2dfiles'"
# Usage: work NAME [HOW].  After SIGTERM, the work needs another second, or never ends if /root/stubborn exists.
WORK = """#!/usr/bin/python3
import fcntl, os, signal, sys, time
name, how, stops = sys.argv[1], sys.argv[-1], []
if how == "fcntl":
    fcntl.lockf(os.open("/locks/" + name, os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)
while how == "pid-file":
    try:
        with open("/srv/pid-files/" + name, "x") as f:
            print(os.getpid(), file=f)
        break
    except FileExistsError:
        time.sleep(0.05)
signal.signal(signal.SIGTERM, lambda *_: stops.append(time.time() + 1))
stubborn = how == "fcntl" and os.path.exists("/root/stubborn")
with open("/root/times/" + name, "a", buffering=1) as times:
    while not os.path.exists("/run/enough") and (stubborn or not stops or time.time() < stops[0]):
        print(time.time(), file=times)
        time.sleep(0.05)
open("/root/clean/" + name, "w").close()
"""
JOBS = {
    "cron": "flock /locks/$1 work $1",
    "fcntl": "work $1 fcntl",
    "keep": "sh -c 'until (set -C; : >/locks/$0); do sleep 0.05; done 2>/dev/null; "
            "echo keep >/locks/$0 && exec work $0' $1",
    "pid-file": "setsid --wait work $1 pid-file",
    "run": "holdfast run --wait 10m /locks/$1 -- work $1",
}
# The bystander has opened the lock file itself.  It and the job's parent record their survival.
PARENT = """#!/bin/sh
(until [ -s /root/times/$1 ]; do sleep 0.2; done; exec 3</locks/$1
 touch /root/ready/$1; until [ -e /run/enough ]; do sleep 0.2; done; touch /root/survived/$1.bystander) &
%s
until [ -e /run/enough ]; do sleep 0.2; done; touch /root/survived/$1.parent
"""
# The programs are installed already, so tools/up gets no compiler.
UP = """mkdir -p stubs build/meson-logs; for f in tools/deps stubs/meson stubs/ninja; do ln -sf /bin/true $f; done
echo /usr/local/bin/holdfast >build/meson-logs/install-log.txt; PATH=$PWD/stubs:$PATH tools/up"""
UPGRADE = "cd /usr/local/sbin; cp mount.holdfast new && mv new mount.holdfast && sh /root/postinst configure 1.0.0"


def prepare(m):
    m.write("/etc/hosts", "127.0.0.1 localhost\n10.9.0.1 a\n10.9.0.2 b\n")
    m.write("/usr/local/bin/work", WORK, 0o755)
    for job, command in JOBS.items():
        m.write(f"/root/job-{job}", PARENT % command, 0o755)
    for name in "tools/up", "tools/down":
        m.write(f"/root/{name}", (ROOT / name).read_text(), 0o755)
    m.write("/root/postinst", (ROOT / "packaging/debian/holdfast.postinst").read_text())
    m.run(f"mkdir times ready survived clean; rm -f /etc/crontab /etc/cron.d/* /var/spool/cron/crontabs/*; {UP}")


def connect(a, b):
    subprocess.run(["ip", "link", "add", "lan", "netns", a.pid, "type", "veth", "peer", "name", "lan", "netns", b.pid],
                   check=True)
    for i, m in enumerate((a, b), 1):
        m.run(f"ip address add 10.9.0.{i}/24 dev lan && ip link set lan up")


def configure(m, options):
    m.run(f"set -e; systemctl stop {UNITS}; cd /etc/holdfast/mounts; cp -n locks.conf /root/ || true; "
          f"(cat /root/locks.conf; echo {options}) >locks.conf; "
          rf"(cat locks.conf; echo files) >'srv-pid\x2dfiles.conf'; systemctl start {UNITS} remote-fs.target")


def start_jobs(m, event):
    m.write("/etc/cron.d/job", f"PATH=/usr/local/bin:/usr/bin:/bin\n@reboot root /root/job-cron {event}-cron\n")
    m.run("rm -f /run/enough /run/crond.reboot; systemctl restart cron")
    for job in JOBS.keys() - {"cron"}:  # Like cron's jobs, these outlive their unit.
        m.run(f"systemd-run -p KillMode=process /root/job-{job} {event}-{job}")


def times(m, name):
    path = Path(m.root, "root/times", name)
    return [float(line) for line in path.read_text().split("\n")[:-1]] if path.exists() else []


def wait_for_files(m, directory, names):
    for name in names:
        wait_for(f"{directory}/{name} on {m.name}", 90, Path(m.root, "root", directory, name).exists)


def check_event(a, b, event, command, ends_jobs):
    names = [f"{event}-{job}" for job in JOBS]
    start_jobs(b, event)
    wait_for_files(b, "ready", names)
    start_jobs(a, event)
    wait_for("a waiter", 90, lambda: "waiters=1" in a.read(f"/locks/{event}-cron"))
    b.run(command, status=None if event == "reboot" else 0)
    if not ends_jobs:
        later = time.time() + 2
        for name in names:
            wait_for(f"{name} to continue", 90, lambda: times(b, name)[-1] > later)
        b.run("touch /run/enough")
    wait_for_files(a, "ready", names)
    time.sleep(0.5)  # A job that is still running on b adds timestamps meanwhile.
    for name in names:
        overlap = times(b, name)[-1] - times(a, name)[0]
        check(overlap < 0, f"{name} ran on both hosts for {overlap:.3f} s")
    for m in (a,) if event == "reboot" else (a, b):
        m.run("touch /run/enough; ip link set lan up || true")
        wait_for_files(m, "survived", [f"{name}.{role}" for name in names for role in ("parent", "bystander")])


def main(t):
    if not os.path.exists("/usr/sbin/cron"):
        raise Missing("cron", "deploy")
    with Booted(t, name="a") as a, Booted(t, name="b") as b:
        connect(a, b)
        for m in a, b:
            prepare(m)
        a.run("holdfast cluster create")
        join = a.run("holdfast cluster invite mount | grep -o 'holdfast cluster join .*'").stdout.strip()
        b.run(join)
        for m in a, b:
            configure(m, "ttl=10s")
        for unit in "holdfastd", "holdfast-mount@locks":
            equal(a.show(unit, "ControlGroup"), f"/{unit}.service", "the cgroup, which must be a peer of user.slice")
        check_event(a, b, "restart", f"systemctl restart {UNITS}", False)
        check_event(a, b, "upgrade", UPGRADE, False)
        check_event(a, b, "setup", f"{UP} && {join}", False)
        b.run("touch stubborn")
        check_event(a, b, "partition", "ip link set lan down", True)
        configure(b, "ttl=10s")
        b.run("systemd-run -p 'ExecStop=/bin/sleep 60' sleep 600")  # Delays systemd's own final signals.
        check_event(a, b, "reboot", "systemctl start --no-block reboot.target", True)
        wait_for_files(b, "clean", ["reboot-cron", "reboot-keep", "reboot-pid-file"])


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""holdfast run passes systemd's protocols on to its command, and ends its job at a shutdown."""
# seconds: 10
import json
import os
import signal
import socket
import subprocess
from pathlib import Path

from cluster import Skip, check, equal, run_case, wait_for

SECONDS = 60  # Only detects a hang.


def start(t, path, script, prefix=(), **more):
    argv = [*prefix, t.program("holdfast"), "run", "--ttl", "10m", "--timeout", "60s", path, "--", "sh", "-c", script]
    return subprocess.Popen(argv, stdout=subprocess.PIPE, text=True, **more)


def command_takes_over_the_process_ids(t, mount):
    report = 'echo $$ $WATCHDOG_PID $LISTEN_PID; cat <&3'
    for named in ("$$", "1"):
        variables = f"WATCHDOG_PID={named} LISTEN_PID={named} LISTEN_FDS=1"
        unit = ["sh", "-c", f'{variables} exec "$@" 3<<END\nsocket\nEND', "sh"]
        own, *seen = start(t, mount.path("unit"), report, unit).communicate(timeout=SECONDS)[0].split()
        equal(seen, [own if named == "$$" else named] * 2 + ["socket"], f"the command's view of variables with {named}")


def standby_extends_its_start_timeout(t, mount):
    active = start(t, mount.path("service"), "echo; read line", stdin=subprocess.PIPE)
    active.stdout.readline()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"{t.directory}/notify")
        manager.settimeout(SECONDS)
        standby = start(t, mount.path("service"), "true", ["sh", "-c", 'WATCHDOG_PID=$$ exec "$@"', "sh"],
                        env=dict(os.environ, NOTIFY_SOCKET=manager.getsockname()))
        for _ in range(2):
            names = [line.partition("=")[0] for line in manager.recv(4096).decode().splitlines()]
            equal(names, ["EXTEND_TIMEOUT_USEC", "WATCHDOG"], "the message of a waiting run")
    active.communicate("\n", timeout=SECONDS)
    equal(standby.wait(SECONDS), 0, "exit status of the standby")


def interrupted_wait_stops_the_script(t, mount):
    holder = start(t, mount.path("busy"), "echo; read line", stdin=subprocess.PIPE)
    holder.stdout.readline()
    script = start(t, mount.path("busy"), "true", ["bash", "-c", '"$@"; echo next step', "bash"], process_group=0)
    wait_for(lambda: mount.read("busy")["waiters"] == "1")
    os.killpg(script.pid, signal.SIGINT)
    equal((script.communicate(timeout=SECONDS)[0], script.returncode), ("", -signal.SIGINT), "the script's result")
    holder.communicate("\n", timeout=SECONDS)


def acquire_releases_an_unreported_lease(t, mount):
    argv = [t.program("holdfast"), "acquire", "--ttl", "2h", "--timeout", "60s", mount.path("unreported")]
    with open("/dev/full", "w") as full:
        result = subprocess.run(argv, stdout=full, stderr=subprocess.PIPE, text=True, timeout=SECONDS)
    check(result.returncode != 0 and "No space left" in result.stderr, result)
    equal(subprocess.run(argv, stdout=subprocess.DEVNULL, timeout=SECONDS).returncode, 0, "the next acquire")


def shutdown_ends_jobs_and_records_results(t, cluster):
    systemctl = Path(t.directory, "bin", "systemctl")
    systemctl.parent.mkdir()
    systemctl.write_text("#!/bin/sh\necho stopping\n")
    systemctl.chmod(0o755)
    os.environ["PATH"] = f"{systemctl.parent}:{os.environ['PATH']}"
    os.makedirs("/run/systemd/system")
    mount = cluster.mount("host", options="session_ttl=10m,timeout=60s,lost=TERM,grace=5s")
    scripts = {"willing": "trap 'exit 3' TERM; echo; sleep 600 & wait", "stubborn": "trap '' TERM; echo; sleep 600"}
    jobs = {name: start(t, mount.path(name), script) for name, script in scripts.items()}
    for job in jobs.values():
        job.stdout.readline()
    os.kill(mount.process.pid, signal.SIGTERM)
    mount.process.expected = True
    for name, status in (("willing", 3), ("stubborn", 137)):
        equal(jobs[name].wait(SECONDS), status, f"exit status of the {name} job")
        records = wait_for(lambda: json.loads(cluster.cli("history", name, "--json").stdout)["records"])
        equal([(r["end"], r["exit_status"]) for r in records], [("released", status)], f"history of the {name} job")


def main(t):
    t.need_root()
    t.need_fuse()
    if "HOLDFAST_TEST_HIDDEN" not in os.environ:
        raise Skip("needs its own mount and PID namespaces; use tests/cases")
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # A background job ignores it.
    cluster = t.cluster(1)
    cluster.start()
    mount = cluster.mount("a", options="session_ttl=10m,timeout=60s")
    for part in (command_takes_over_the_process_ids, standby_extends_its_start_timeout,
                 interrupted_wait_stops_the_script, acquire_releases_an_unreported_lease):
        part(t, mount)
    shutdown_ends_jobs_and_records_results(t, cluster)


if __name__ == "__main__":
    run_case(main)

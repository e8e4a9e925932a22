#!/usr/bin/python3
"""holdfast run with lock names: an ordinary user, a node with TLS, and no mount."""
# seconds: 10
import json
import os
import pty
import select

from case_run import SECONDS, state
from cluster import check, equal, run_case
from gateway import Gateway
from run_as_user import NameBench


def name_is_one_lock_in_all_interfaces(bench):
    """A name is the same lock for run, acquire and the HTTP API, and its directories are created."""
    cluster, name = bench.cluster, "jobs/a b/nightly"
    gateway = Gateway(cluster, options=("--no-auth", "--tls", cluster.tls("gateway/test"))).wait_ready()
    held = bench.listener(name)
    equal([h["token"] for h in bench.show(name)["holds"]], [held.token], "HOLDFAST_TOKEN")
    equal(cluster.cli("acquire", name, "--timeout", "60s", ok=False).returncode, 1, "acquire of a held lock")
    equal(gateway.acquire(name, "web").status, 409, "HTTP acquire of a held lock")
    bench.end(held)
    equal(gateway.acquire(name, "web").status, 200, "HTTP acquire of a released lock")
    bench.busy(name)
    bench.code(9, "--wait", "100ms", "-E", "9", name, "--", "true")
    waiter = bench.start(name, "--", "sh", "-c", "echo $HOLDFAST_LOCK")
    bench.wait_waiters(name, 1)
    gateway.release(name, "web")
    equal((waiter.communicate(timeout=SECONDS)[0], waiter.returncode), (name + "\n", 0), "result of the waiter")
    equal(gateway.process.end(), 0, "exit status of the gateway")
    bench.code(7, "--cluster", cluster.addresses(), "option", "--", "sh", "-c", "exit 7")
    bench.code(127, "option", "--", "/no/such/program")


def several_names_are_acquired_together(bench):
    held = bench.listener("all/b")
    bench.busy("new/a", "all/b")
    waiter = bench.start("new/a", "all/b", "--", "sh", "-c", "echo $HOLDFAST_TOKENS")
    bench.wait_waiters("all/b", 1)
    equal(bench.show("new/a")["holds"], [], "holds of a run that waits for another lock")
    bench.end(held)
    equal(len(set(waiter.communicate(timeout=SECONDS)[0].split())), 2, "number of tokens")


def any_works_with_names(bench):
    names = ["rack1/gpu", "rack2/gpu"]
    held = [bench.listener("--any", *names) for _ in names]
    bench.busy("--any", *names)
    waiter = bench.start("--any", *names, "--", "sh", "-c", "echo $HOLDFAST_LOCK")
    bench.wait_waiters(names[1], 1)
    bench.end(held[1])
    equal(waiter.communicate(timeout=SECONDS)[0].split(), names[1:], "HOLDFAST_LOCK")
    bench.end(held[0])


def lock_modes_work_with_names(bench):
    for mode, excluded in ((["--shared"], []), (["--limit", "2"], ["--limit", "2"])):
        held = [bench.listener(*mode, "modes/x") for _ in range(2)]
        bench.busy(*excluded, "modes/x")
        for p in held:
            bench.end(p)
    held = bench.listener("--tree", "tree/new/")
    bench.busy("tree/new/deep/job")
    bench.code(0, "--wait", "0", "tree/other", "--", "true")
    bench.end(held)
    held = bench.listener("tree/new/deep/job")
    bench.busy("--tree", "tree")
    bench.end(held)
    bench.code(3, "--at-least", "10m", "cron/report", "--", "sh", "-c", "exit 3")
    bench.busy("cron/report")
    check("ended with status 3" in json.dumps(bench.show("cron/report")), "the note of --at-least is missing")


def nested_deadlock_is_refused(bench):
    inner = ["--", bench.program, "run", "--timeout", "60s"]
    bench.refused(2, "would wait for itself", "outer", *inner, "outer")
    bench.refused(2, "would wait for itself", "--tree", "outers", *inner, "outers/job")
    equal(bench.output("outer", *inner, "inner", "--", "sh", "-c", "echo $HOLDFAST_LOCK"), ["inner"], "nested run")


def waiter_prints_a_message(bench):
    held = bench.listener("--note", "backup", "slow")
    master, terminal = pty.openpty()
    waiter = bench.start("slow", "--", "true", stderr=terminal)
    text = b""
    while b"\n" not in text:
        check(select.select([master], [], [], SECONDS)[0], "the waiter printed no message")
        text += os.read(master, 4096)
    check(b"waiting for slow, held by" in text and b"(backup)" in text, f"message of the waiter: {text!r}")
    bench.end(held)
    equal(waiter.wait(SECONDS), 0, "exit status of the waiter")
    os.close(master)
    os.close(terminal)


def path_on_a_missing_mount_is_refused(bench):
    """A path on a missing mount is never used as a name."""
    absent = os.path.join(bench.t.directory, "absent")
    for options in ([], ["--cluster", bench.cluster.addresses()]):
        for path in (absent + "/job", "/job", "./job", "../job", "~/job", "."):
            bench.refused(78, "not on a Holdfast mount", *options, path)
        bench.refused(78, "not on a Holdfast mount", *options, "job", "./job")
        bench.refused(78, "not on a Holdfast mount", *options, "--tree", absent)
        for name in ("a//b", "a/../b", "a/./b", ".holdfast", "x" * 256):
            bench.refused(2, "invalid lock name", *options, name)
    bench.refused(2, "empty", "")
    bench.refused(2, "use --tree", "job/")
    bench.refused(2, "one lock", "job", "job")
    bench.refused(2, "one is in the other", "--tree", "a", "a/b")
    bench.refused(2, "both a lock and a directory", "a", "a/b")
    bench.refused(2, "patterns are not expanded", "--any", "gpu/*")
    os.mkdir(os.path.join(bench.home, "mnt"))
    os.symlink(absent + "/job", os.path.join(bench.home, "dangling"))
    os.symlink("mnt", os.path.join(bench.home, "link"))
    bench.variables.append("HOLDFAST_MOUNT=" + os.path.join(bench.home, "locks"))
    for name in ("dangling", "link/job", "locks/job"):
        bench.refused(78, "pass --cluster", name)
        bench.code(0, "--cluster", bench.cluster.addresses(), name, "--", "true")
    bench.variables.pop()
    # Ordinary files do not conflict with lock names: a lock is often named after the script that it protects.
    os.symlink(bench.program, os.path.join(bench.home, "deploy"))
    bench.code(0, "deploy", "mnt/job", "--", "true")


def command_dies_with_a_killed_run(bench):
    """After kill -9 of run, its command is dead before the lock is granted again."""
    held = bench.listener("--ttl", "3s", "--grace", "1s", "killed")
    held.kill()
    bench.code(0, "killed", "--", "true")
    check(state(held.command) in ("gone", "Z"), "the lock was granted while the command was running")
    held.wait(SECONDS)


def loss_signals_the_command(bench):
    held = bench.listener("broken")
    bench.cluster.cli("break", "broken", "--token", held.token)
    equal(held.stdout.readline().split()[0], "SIGTERM", "signal after a break")
    bench.end(held, 79)
    # The command ignores SIGTERM, so only SIGKILL at the end of the grace period lets run exit.
    held = bench.listener("--ttl", "3s", "--grace", "200ms", "frozen")
    node = bench.cluster.nodes[1].process
    node.stop()
    equal(held.wait(SECONDS), 79, "exit status after the cluster stopped responding")
    check("SIGKILL" in held.stderr.read(), "the end of the grace period was not reported")
    bench.refused(69, bench.cluster.addresses(), "--timeout", "200ms", "frozen")
    node.cont()


def main(t):
    bench = NameBench(t, tls=True)
    for part in (name_is_one_lock_in_all_interfaces, several_names_are_acquired_together, any_works_with_names,
                 lock_modes_work_with_names, nested_deadlock_is_refused, waiter_prints_a_message,
                 path_on_a_missing_mount_is_refused, command_dies_with_a_killed_run, loss_signals_the_command):
        part(bench)


if __name__ == "__main__":
    run_case(main)

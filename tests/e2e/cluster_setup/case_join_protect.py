#!/usr/bin/python3
"""`cluster create` and `join` protect by default, and only --no-protect turns that off."""
# seconds: 25
# sanitized: no
import json

from advice import Operator
from cluster import Test, check, equal, run_case
from machines import Machines
from typist import commands

CONFIG = "/etc/holdfast/mounts/locks.conf"


def expect_protect(op: Operator, host: str, expected: bool) -> None:
    lines = op.type(host, f"cat {CONFIG}").splitlines()
    equal(lines.count("noprotect"), int(not expected), f"noprotect lines on {host}")
    session = op.type(host, "flock /locks/probe grep own=yes /locks/.holdfast/sessions")
    # The TTL in the cluster includes the grace period.
    check(f"ttl_ms={50000 if expected else 10000}" in session, f"the session of {host} has the wrong TTL: {session}")
    equal("noprotect" in op.type(host, "holdfast status || true"), not expected, f"noprotect in {host}'s status")


def changes(op: Operator, host: str, command: str) -> bool:
    return json.loads(op.type(host, command + " --json 2>/dev/null"))["changed"]


def every_host_protects_by_default(op: Operator) -> None:
    created = op.type("a", "holdfast cluster create")
    node, mount = commands(created)
    joined = op.type("b", node), op.type("b", "holdfast cluster invite mount | ssh web1 holdfast cluster join -")
    for output in created, *joined:
        check("a job is stopped after about 45 s" in output, output)
    for host, command in ("a", "holdfast cluster create"), ("b", node), ("web1", mount):
        for option in "", " --protect":  # A remount would be refused, because a lock is held.
            check(not changes(op, host, f"flock /locks/job {command}{option}"), f"'{command}{option}' changed {host}")
        expect_protect(op, host, True)


def conflicting_options_are_rejected(op: Operator) -> None:
    for option in "--protect", "--no-protect":
        op.refused("web2", f"{op.invite('gateway')} {option}", 2, option, "gateway")
    for command in op.invite("mount"), "holdfast cluster create":
        op.refused("web2", command + " --protect --no-protect", 2, "mutually exclusive")


def running_mount_changes_only_when_idle(op: Operator) -> None:
    join = op.invite("mount")
    op.type("web2", join)
    op.type("web2", f"printf 'protect\\nttl 2m' >>{CONFIG}")  # Version 1 wrote the first line.
    for option, protects in (" --no-protect", False), (" --protect", True):
        op.refused("web2", "flock /locks/job " + join + option, 1, option, "Stop the programs")
        op.type("web2", f"echo a:7100 /locks holdfast {'noprotect' if protects else 'defaults'} 0 0 >/etc/fstab")
        op.refused("web2", join + option, 1, option, "/etc/fstab")
        op.type("web2", ": >/etc/fstab")
        expect_protect(op, "web2", not protects)
        check(changes(op, "web2", join + option), f"{option} reports no change")
        for repeated in join + option, join:
            check(not changes(op, "web2", repeated), f"repeating '{repeated}' reports a change")
        expect_protect(op, "web2", protects)
        op.type("web2", f"grep -x 'ttl 2m' {CONFIG}")


def renewed_lease_delays_leaving(op: Operator) -> None:
    """The lease makes the mount busy, but only until it is released."""
    op.type("web2", "cd /; set -C; echo keep >/locks/kept && ! umount /locks && ! holdfast cluster leave && "
                    "rm /locks/kept && holdfast cluster leave && ! mountpoint /locks")


def other_hosts_do_not_inherit_the_opt_out(op: Operator) -> None:
    created = op.type("c", "holdfast cluster create --no-protect")
    check("keep running" in created, created)
    expect_protect(op, "c", False)
    op.type("d", commands(created)[0] + " --no-protect")
    expect_protect(op, "d", False)
    op.type("d", f"grep '^source .*d:7100' {CONFIG}")  # The option does not make the file count as edited.
    equal(["protect" in join for join in commands(created)], [False] * 2, "an option in the join commands")


def main(t: Test) -> None:
    with Machines(t, ["a", "b", "c", "d", "web1", "web2"]) as machines:
        op = Operator(t, machines)
        every_host_protects_by_default(op)
        conflicting_options_are_rejected(op)
        running_mount_changes_only_when_idle(op)
        renewed_lease_delays_leaving(op)
        other_hosts_do_not_inherit_the_opt_out(op)


if __name__ == "__main__":
    run_case(main)

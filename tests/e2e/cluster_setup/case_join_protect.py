#!/usr/bin/python3
"""`cluster create --protect` and `join --protect` configure the mount, and invitations pass the option on."""
# seconds: 20
# sanitized: no
import json

from advice import Operator
from cluster import Test, check, equal, run_case
from machines import Machines
from typist import commands

CONFIG = "/etc/holdfast/mounts/locks.conf"


def expect_protect(op: Operator, host: str, expected: bool) -> None:
    equal(op.type(host, f"cat {CONFIG}").splitlines().count("protect"), int(expected), f"protect lines on {host}")
    session = op.type(host, "flock /locks/probe grep own=yes /locks/.holdfast/sessions")
    # The TTL in the cluster includes the grace period.
    check(f"ttl_ms={50000 if expected else 10000}" in session, f"the session of {host} has the wrong TTL: {session}")


def changes(op: Operator, host: str, command: str) -> bool:
    return json.loads(op.type(host, command + " --json 2>/dev/null"))["changed"]


def printed_commands_pass_the_option_on(op: Operator) -> None:
    created = op.type("a", "holdfast cluster create --protect")
    node, mount = commands(created)
    check("--protect" in mount, mount)
    joined = op.type("b", node), op.type("b", "holdfast cluster invite mount | ssh web1 holdfast cluster join -")
    for output in created, *joined:
        check("'holdfast run' has its own --ttl" in output, output)
    for host, command in ("a", "holdfast cluster create --protect"), ("b", node), ("web1", mount):
        for repeated in command, command.replace(" --protect", ""):
            check(not changes(op, host, repeated), f"repeating '{repeated}' changed {host}")
        expect_protect(op, host, True)
    op.type("a", f"grep '^source .*b:7100' {CONFIG}")  # The option does not make the file count as edited.


def gateway_rejects_the_option(op: Operator) -> None:
    join = op.invite("gateway")
    check("--protect" not in join, join)
    op.refused("web2", join + " --protect", 2, "--protect", "gateway")


def running_mount_gets_the_option_only_when_idle(op: Operator) -> None:
    join = op.invite("mount")
    op.type("web2", f"printf '# --protect\\n%s\\n' {join.split()[-1]} | holdfast cluster join -")
    op.refused("web2", "flock /locks/job " + join, 1, "--protect", "Stop the programs")
    op.type("web2", "echo a:7100 /locks holdfast defaults 0 0 >/etc/fstab")
    op.refused("web2", join, 1, "--protect", "/etc/fstab")
    expect_protect(op, "web2", False)
    op.type("web2", f": >/etc/fstab; printf 'ttl 2m' >>{CONFIG}")
    check(changes(op, "web2", join), "adding the option reports no change")
    expect_protect(op, "web2", True)
    op.type("web2", f"grep -x 'ttl 2m' {CONFIG}")


def option_is_off_until_it_is_requested(op: Operator) -> None:
    output = op.type("c", "holdfast cluster create && holdfast cluster invite mount")
    equal(["--protect" in join for join in commands(output)], [False] * 3, "--protect in the join commands")
    expect_protect(op, "c", False)
    output = op.type("c", "holdfast cluster create --protect && holdfast cluster invite mount")
    check("join --protect" in output, output)
    expect_protect(op, "c", True)


def main(t: Test) -> None:
    with Machines(t, ["a", "b", "c", "web1", "web2"]) as machines:
        op = Operator(t, machines)
        printed_commands_pass_the_option_on(op)
        gateway_rejects_the_option(op)
        running_mount_gets_the_option_only_when_idle(op)
        option_is_off_until_it_is_requested(op)


if __name__ == "__main__":
    run_case(main)

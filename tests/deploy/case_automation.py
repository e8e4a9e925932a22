#!/usr/bin/python3
"""The playbook and the cloud-init example work, and fifty hosts that vanish do not block a CA rotation."""
# seconds: 120
# sanitized: no
import os
import re
import shutil
import subprocess
from pathlib import Path

import yaml

from advice import Operator
from cluster import Missing, check, equal, run_case, wait_for
from download import online
from machines import Machines
from playbook_control import EXAMPLES, PLAY, set_up_control
from typist import commands, roles

HOSTS = ["a", "b", "c", "web1", "web2", "gw"]
INVENTORY = "[holdfast_nodes]\na\nb\nc\n[holdfast_mounts]\nweb1\nweb2\n[holdfast_gateways]\ngw\n"


def playbook_is_idempotent_and_logs_no_token(op):
    control = op.machines["spare"]
    set_up_control(control, INVENTORY)
    for host in "a", "web1", "gw":
        control.write(f"/root/host_vars/{host}", "holdfast_protect: true\n")
    first, second = op.type("spare", PLAY), op.type("spare", PLAY)
    equal(re.findall(r" changed=(\d+) ", second), ["0"] * len(HOSTS), "the changes of the second run")
    equal(re.findall(r":7101/\w{8}", first + second), [], "tokens in the log")
    equal(roles(op, "a"), dict.fromkeys((1, 2, 3), "voter"), "the nodes")
    op.type("web1", "flock /locks/job ssh web2 flock -n -E 42 /locks/job true", 42)
    op.type("gw", "curl -fs --cacert /etc/holdfast/tls-gateway/ca.crt https://gw:8443/readyz")


def playbook_protects_only_the_selected_hosts(op: Operator) -> None:
    def protected() -> list[str]:
        return [host for host in HOSTS if op.type(host, "grep -sx protect /etc/holdfast/mounts/locks.conf || true")]

    equal(protected(), ["a", "web1"], "the protected hosts")
    op.type("spare", PLAY + " -e holdfast_protect=true --limit b,web2")
    equal(protected(), ["a", "b", "web1", "web2"], "the protected hosts after a later run")


def example_matches_the_schema(t):
    """The package is only unpacked, because an installed cloud-init would configure this host at its next boot."""
    unpack = "apt-get download -qq cloud-init && dpkg -x cloud-init_*.deb cloud-init"
    subprocess.run(online(["sh", "-c", unpack]), check=True, cwd=t.directory)
    root = Path(t.directory, "cloud-init")
    subprocess.run(["unshare", "--net", root / "usr/bin/cloud-init", "schema", "-c", EXAMPLES / "cloud-init.yaml"],
                   env={**os.environ, "PYTHONPATH": str(root / "usr/lib/python3/dist-packages")}, check=True)


def instances_join_lock_and_vanish(op, count):
    text = (EXAMPLES / "cloud-init.yaml").read_text()
    for number, node in enumerate("abc", 1):
        token = commands(op.type(node, "holdfast cluster invite mount --for 30d --uses 10000"))[0].split()[-1]
        text = text.replace(f"TOKEN-OF-NODE-{number}", token)
    config = yaml.safe_load(text)
    for i in range(count):
        op.machines["spare"].write("/var/lib/cloud/data/instance-id", f"i-{i}\n")
        for file in config["write_files"]:
            check(file.get("defer") or not file["path"].startswith("/run/"), "a reboot would remove the tokens")
            op.type("spare", f"echo '{file['content']}' >{file['path']}")
        op.type("spare", "\n".join(config["runcmd"]))
        op.type("spare", f"flock /locks/job grep -x host=i-{i} /locks/job && "
                "systemctl stop holdfast-renew holdfast-mount@locks && rm -r /etc/holdfast")


def one_command_lets_the_rotation_finish(op, count):
    def renew_all():
        for host in HOSTS:
            op.type(host, "holdfast cert renew")

    revoke = "holdfast cert revoke --unseen 2s"
    op.type("a", "holdfast cert rotate")
    renew_all()
    op.refused("a", "holdfast cert rotate", 1, "mount/i-0", "--unseen")
    wait_for("the unseen hosts", 60, lambda: op.type("a", revoke + " --dry-run").count("would") >= count, 0.5)
    equal(op.ask("cert revoke", "a", revoke)["revoked"], [f"mount/i-{i}" for i in range(count)], "the revoked hosts")
    op.type("a", "holdfast cert rotate")
    renew_all()
    check(op.ask("cert rotate", "a", "holdfast cert rotate")["done"], "the rotation has not finished")
    op.type("web1", "flock /locks/job true")


def main(t):
    if not shutil.which("ansible-playbook"):
        raise Missing("ansible-core", "deploy")
    example_matches_the_schema(t)
    with Machines(t, [*HOSTS, "spare"]) as machines:
        op = Operator(t, machines)
        playbook_is_idempotent_and_logs_no_token(op)
        playbook_protects_only_the_selected_hosts(op)
        instances_join_lock_and_vanish(op, 50)
        one_command_lets_the_rotation_finish(op, 50)


if __name__ == "__main__":
    run_case(main)

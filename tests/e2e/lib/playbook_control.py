"""Makes a host from lib/machines.py the control host of the shipped playbook."""
from pathlib import Path

EXAMPLES = Path(__file__).resolve().parents[3] / "packaging/automation"
PLAY = "LC_ALL=C.UTF-8 ansible-playbook -vvv -i inventory /root/playbook.yml"
CONFIG = """[defaults]
interpreter_python = /usr/bin/python3
remote_user = root
[ssh_connection]
ssh_executable = /root/ssh
pipelining = true
"""
SSH = '#!/bin/bash\nexec ssh "${@: -2}"\n'  # The machines' ssh takes no options.


def set_up_control(machine, inventory):
    machine.write("/root/inventory", inventory)
    machine.write("/root/ansible.cfg", CONFIG)
    machine.write("/root/ssh", SSH, 0o755)
    machine.copy(EXAMPLES / "playbook.yml", "/root")

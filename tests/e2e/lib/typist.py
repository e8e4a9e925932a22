"""Types commands on machines (lib/machines.py), as users do."""
import json
import re
import tempfile

from cluster import Failed, check
from json_shapes import judge_object

LIMIT_S = 120


class Typist:
    """Types commands on machines, and reads what they print."""

    def __init__(self, t, machines):
        self.directory = t.directory
        self.machines = machines

    def type(self, host, text, status=0):
        with tempfile.TemporaryFile("w+", dir=self.directory) as output:
            code = self.machines[host].run(text, output).wait(LIMIT_S)
            output.seek(0)
            said = output.read()
        if code != status:
            raise Failed(f"{host}$ {text}\n{said}exit status {code}, not {status}")
        return said

    def refused(self, host, text, status, *words):
        said = self.type(host, text, status)
        for word in words:
            check(word in said, f"{host}$ {text}\n{said}does not say '{word}'")
        return said

    def ask(self, shape, host, text):
        """Return a command's JSON output, after checking its fields against holdfast-json(5)."""
        value = json.loads(self.type(host, text + " --json"))
        judge_object(value, shape, text)
        return value


def commands(said):
    """Extract the commands that the output tells the user to run on other machines."""
    return re.findall(r"^    (holdfast cluster join (?:--protect )?\S+(?: --standby)?)$", said, re.M)


def roles(typist, host):
    members = json.loads(typist.type(host, "holdfast member list --json"))["members"]
    return {m["id"]: m["role"] for m in members}

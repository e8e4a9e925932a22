"""Runs the commands that `holdfast doctor` and error messages recommend, exactly as they are printed."""
import json
import re
import shlex

from cluster import Failed, check, wait_for
from typist import Typist, commands


def scripts(text):
    """Return each block of recommended commands in a message."""
    return re.findall(r"(?:^ {8}\S.*\n?)+", text, re.M)


class Operator(Typist):
    def paste(self, host, script):
        return self.type(host, "sh -ec " + shlex.quote(script))

    def wait_for_findings(self, host, description, condition):
        """Run doctor until the list of its finding types meets the condition.  Return the findings."""
        found = []

        def matches():
            report = json.loads(self.type(host, "holdfast doctor --json || true"))
            found[:] = [f for f in report["findings"] if f["finding"] != "disk"]  # The disk is the test host's.
            return condition([f["finding"] for f in found])

        try:
            wait_for(f"{description} on {host}", 60, matches, 0.3)
        except Failed as error:
            raise Failed(f"{error}: {json.dumps(found, indent=1)}") from None
        return found

    def expect_first(self, host, name):
        """Wait until doctor's first finding has this type.  Return all findings."""
        return self.wait_for_findings(host, f"the first finding {name}", lambda names: names[:1] == [name])

    def expect(self, host, *types):
        """Wait until doctor reports exactly these types of finding.  Return the remedy of each type."""
        found = self.wait_for_findings(host, f"the findings {types}", lambda names: sorted(names) == sorted(types))
        return {f["finding"]: f["remedy"] for f in found}

    def repair(self, host, *types):
        """Run the first recommendation of each finding, after which doctor must find nothing."""
        remedies = self.expect(host, *types)
        for name in types:
            check(scripts(remedies[name]), f"no command for {name}: {remedies[name]}")
            self.paste(host, scripts(remedies[name])[0])
        self.expect(host)

    def wait_for_port(self, host, port):
        self.type(host, f"until ss -Hltn sport = {port} | grep -q .; do sleep 0.1; done")

    def set_up(self, host, command, status=0):
        """Run a setup command.  Without systemd, start the node as it advises, and repeat it."""
        if self.type(host, "test -d /run/systemd/system || echo no"):
            self.paste(host, scripts(self.refused(host, command, 1, "Start the node"))[0])
            self.wait_for_port(host, 7100)
        return self.type(host, command, status)

    def invite(self, kind):
        return commands(self.type("a", f"holdfast cluster invite {kind}"))[0]

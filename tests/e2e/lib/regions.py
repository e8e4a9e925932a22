"""Two regions: the voters a, b and c, and the remote standbys w1 and w2."""
import json
import re

from cluster import check, equal, wait_for
from typist import Typist, commands

FIRST, SECOND = ["a", "b", "c"], ["w1", "w2"]
FAR = {"delay_us": 100000, "jitter_us": 10000, "loss": 5000}  # A round trip of 200 ms and 0.5% packet loss.


class Regions(Typist):
    def links(self, **what):
        """Configure the links between the regions in both directions."""
        for a in FIRST:
            for w in SECOND:
                one, other = self.machines[a].host, self.machines[w].host
                one.network.link(one, other, **what)
                one.network.link(other, one, **what)

    def found(self):
        """Bootstrap the cluster.  The standbys join while it is short of voters, and must not be promoted."""
        self.type("a", "holdfast cluster create")
        word = commands(self.type("a", "holdfast cluster invite node --uses 9"))[0]
        self.type("b", word)
        for host in SECOND:
            check("standby" in self.type(host, word + " --standby"), "the output does not name the role")
        self.type("c", word)
        equal({host: member["role"] for host, member in self.members("a").items()},
              {**dict.fromkeys(FIRST, "voter"), **dict.fromkeys(SECOND, "standby")}, "roles")

    def members(self, host):
        """Return the members, keyed by host name."""
        listed = json.loads(self.type(host, "holdfast member list --json"))["members"]
        return {m["raft_address"].split(":")[0]: m for m in listed}

    def token(self, host, path):
        return int(re.search(r"^token=(\d+)$", self.type(host, f"cat /locks/{path}"), re.M)[1])

    def lock(self, host, path):
        """Take a lease that outlasts the test."""
        self.type(host, f"set -C; echo mine >/locks/{path} && echo renew 10m >>/locks/{path}")

    def wait_replicated(self):
        """Wait until the standbys have the leader's whole log."""
        def has_everything():
            members = self.members("a")
            last = max(m["match_index"] for m in members.values())
            return all(members[w]["match_index"] == last and members[w]["behind_ms"] == 0 for w in SECOND)
        wait_for("the standbys to have everything", 60, has_everything, 0.2)

    def kill_nodes(self, hosts):
        """Kill the leader last.  A short-lived successor could leave the standbys with different logs."""
        if len(hosts) > 1:
            self.wait_replicated()
            leader = json.loads(self.type("a", "holdfast status --json"))["leader"]
            members = self.members("a")
            hosts = sorted(hosts, key=lambda host: members[host]["id"] == leader)
        for host in hosts:
            self.type(host, "kill -9 $(cat /run/holdfastd.pid)")

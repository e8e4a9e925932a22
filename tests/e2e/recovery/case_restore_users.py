#!/usr/bin/python3
"""Users survive a CA rotation, a take-over and a restore, and a restore keeps every removal that a host knows."""
# seconds: 45
# sanitized: no
import hashlib
import json

from cluster import check, equal, run_case
from host_backups import COPY, DATA, REINSTALL, RESTORE, STOP
from host_users import acquire, expect_status, new_login, users_of
from machines import Machines
from typist import Typist, commands, roles

HOSTS = ["a", "b", "gw"]
ENDED_PASSWORDS_MAX = 20000  # The registry deletes older ones.
AT_BACKUP = {name: (1, [name]) for name in ("kept", "moved", "removed", "reused", "rotated", "rotating")}
LATEST = {"added": (1, ["added"]), "back": (1, ["back"]), "kept": (1, ["kept"]), "moved": (1, ["elsewhere"]),
          "reused": (1, ["new"]), "rotated": (1, ["rotated"]), "rotating": (2, ["rotating"])}


class Scenario(Typist):
    """A cluster with a backup, after which every kind of change to a user happened."""

    def build(self):
        self.type("a", "holdfast cluster create")
        self.old = {name: new_login(self, "a", f"add {name} --path {name}") for name in [*AT_BACKUP, "back"]}
        self.type("b", commands(self.type("a", "holdfast cluster invite node"))[0] + " --standby")
        equal(sorted(roles(self, "a")), [1, 2], "the ids after a node joined a cluster with users")
        self.type("gw", commands(self.type("a", "holdfast cluster invite gateway gw"))[0])
        self.type("a", "holdfast user remove back && holdfast backup save backup")
        self.type("a", "holdfast user set moved --path elsewhere && holdfast user remove reused")
        self.new = {arguments.split()[1]: new_login(self, "a", arguments) for arguments in (
            "add added --path added", "add back --path back", "add reused --path new", "rotate rotating",
            "rotate rotated")}
        for change, name in ("rotate rotated --finish", "rotated"), ("remove removed", "removed"):
            self.type("a", f"holdfast user {change}")
            states = {row["key"]: row["state"] for row in json.loads(self.type("a", f"cat {COPY}"))}
            equal(states.get(digest(self.old[name])), "revoked", f"the state in {COPY} after 'user {change}'")
        self.refused("a", f"runuser -u nobody -- cat {COPY}", 1, "Permission denied")

    def check_users(self, expected):
        """Check the list, and every login that was ever issued.  The valid ones wait for the gateway."""
        equal(users_of(self, "a"), expected, "the users")
        ended = [self.old[name] for name in ("back", "removed", "reused", "rotated")]
        for login in [*self.old.values(), *self.new.values()]:
            name = login.split(":")[0]
            if login not in ended and name in expected and (login in self.old.values() or name != "rotating"
                                                            or expected[name][0] == 2):
                expect_status(self, "gw", login, expected[name][1][0], 200)
                expect_status(self, "gw", login, "other", 403)
            else:
                expect_status(self, "gw", login, name, 401)

    def check_output(self, output, *words):
        check(all(word in output for word in words), f"the output lacks one of {words}: {output}")
        for login in [*self.old.values(), *self.new.values()]:
            check(digest(login)[:12] not in output, f"the output shows a digest: {output}")


def digest(login):
    return hashlib.sha256(login.split(":")[1].encode()).hexdigest()


def certificate_commands_ignore_users(s):
    output = s.type("a", "holdfast cert list && holdfast cert list --json")
    s.refused("a", "holdfast cert revoke user/kept --force", 2, "holdfast user remove kept")
    for _ in range(3):
        output += s.type("a", "holdfast cert rotate")
        for host in HOSTS:
            output += s.type(host, "holdfast cert renew")
    output += s.type("a", "holdfast backup save backup2 && holdfast backup check backup2")
    check("user" not in output, f"a user appears among the certificates: {output}")
    s.check_output(output)
    s.check_users(LATEST)


def take_over_keeps_the_users(s):
    s.type("a", STOP)
    s.check_output(s.type("b", "holdfast cluster take-over --yes --wait 0"))
    s.type("a", "holdfast cluster join b:7100")
    s.check_users(LATEST)


def old_data_keeps_every_change(s):
    s.type("b", STOP)
    s.check_output(s.type("a", f"{STOP}; rm {COPY}; {RESTORE} backup"), "holdfast user list", "users=7")
    s.check_users(LATEST)
    equal(acquire(s, "gw", s.old["moved"], "moved"), 403, "status on the former path")


def revoked_file_keeps_the_changes_to_known_users(s):
    s.type("a", f"holdfast cert renew; {STOP}; rm -r {DATA}/*; {RESTORE} backup")
    s.type("gw", "systemctl restart holdfast-gateway")  # holdfastd(8), TAKE-OVER: the host has lost its data.
    s.check_users({name: user for name, user in LATEST.items() if name != "added"})


def returning_node_repeats_the_removals(s):
    s.type("a", f"{STOP}; rm -r {DATA}/* {COPY}")
    s.check_output(s.type("a", f"{RESTORE} backup"), "later changes to users are undone", "users=6")
    equal(users_of(s, "a"), AT_BACKUP, "the users of the backup alone")
    s.check_output(s.type("b", f"rm -f {COPY}; holdfast cluster join a:7100 --standby"), "of the user 'removed' again")
    s.type("gw", "systemctl restart holdfast-gateway")
    s.check_users({name: AT_BACKUP[name] for name in ("kept", "moved", "rotating")})


def repeated_removal_spares_a_later_user_of_that_name(s):
    login = new_login(s, "a", "add removed --path again")
    for host in "a", "b":
        check("again" not in s.type(host, "holdfast cert renew"), f"{host} repeats a removal twice")
    output = s.type("a", "holdfast member remove 2")
    check("user/" not in output, f"member remove treats a user as a certificate: {output}")
    s.type("b", REINSTALL)
    expect_status(s, "gw", login, "again", 200)
    equal(acquire(s, "gw", s.old["removed"], "again"), 401, "status of the ended password")


def full_registry_repeats_only_removals_that_matter(s):
    def write_copy(rows):
        s.machines["a"].write("/root/copy", json.dumps(
            [{"name": f"user/{name}", "key": key, "certificate": "", "node": 1, "state": "revoked"}
             for name, key in rows]))
        s.type("a", f"cat /root/copy >{COPY}")

    s.type("a", STOP)
    write_copy((f"u{i}", f"{i:064x}") for i in range(ENDED_PASSWORDS_MAX))
    s.type("a", f"{RESTORE} backup && systemctl stop holdfast-renew")
    write_copy([("deleted", "f" * 64), ("kept", digest(s.old["kept"]))])
    output = s.type("a", "holdfast cert renew")
    check("'kept' again" in output and "'deleted'" not in output, output)
    check("kept" not in users_of(s, "a"), "the user is still listed")


def main(t):
    with Machines(t, HOSTS) as machines:
        s = Scenario(t, machines)
        s.build()
        certificate_commands_ignore_users(s)
        take_over_keeps_the_users(s)
        old_data_keeps_every_change(s)
        revoked_file_keeps_the_changes_to_known_users(s)
        returning_node_repeats_the_removals(s)
        repeated_removal_spares_a_later_user_of_that_name(s)
        full_registry_repeats_only_removals_that_matter(s)


run_case(main)

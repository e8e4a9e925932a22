"""The kernel retries a path walk once after ESTALE, and fstat(2) never.  No race makes a program see that ESTALE."""
import os

from cluster import wait_for
from gate import COMMAND
from mountlib import fails
from other_users import OTHER_USER, USER, as_user
from race_steps import before_each_command
from races import EXCL, SHOW, check_all, outcome, racing

OPTIONS = None


def test_rename_in_a_sticky_directory_depends_on_the_current_owner_of_the_target():
    def check(race, make, owner, expected):
        a, b = race.hosts()
        os.chmod(a.path(), 0o1777)

        def replace_target():
            as_user(owner, make, b, "next")
            b.rename("next", "target")

        as_user(USER, make, a, "source")
        rename = race.gate.start_held(as_user, USER, a.rename, "source", "target")
        before_each_command(race, rename, replace_target)
        result = outcome(rename)
        assert result == expected, f"rename returned {result}"
        assert b.names() == (["target"] if result == "ok" else ["source", "target"])
        assert os.stat(b.path("target")).st_uid == owner

    def file(host, name):
        host.write(name, b"text")

    def directory(host, name):
        host.mkdir(name)

    for options in "", "files":
        with racing(options) as race:
            check_all(check, [(race, make, *case) for make in (file, directory)
                              for case in ((USER, "ok"), (OTHER_USER, "EPERM"))])


def test_fstat_of_a_broken_lease_succeeds_after_a_lookup_of_its_name():
    with racing() as race:
        a, _ = race.hosts()
        os.mkdir(a.path("job.lock"))
        for name, flags in ("job", EXCL), ("job.lock", os.O_RDONLY):
            fd = a.open(name, flags)
            with fails("EEXIST"):  # No GETATTR follows this LOOKUP.
                os.mkdir(a.path(name))
            race.break_lock(a, name)
            os.fstat(fd)


def test_create_fails_with_eagain_only_if_a_symlink_takes_the_name_twice():
    def step(kind):
        race.gate.deliver(kind)
        wait_for(race.gate.held_requests)

    with racing("files,dircache=0") as race:
        a, b = race.hosts()
        create = race.gate.start_held(a.open, "once", os.O_CREAT | os.O_WRONLY)
        os.symlink("target", b.path("once"))
        race.gate.deliver()
        assert outcome(create) == "ok" and b.names() == ["once", "target"]

        create = race.gate.start_held(a.open, "twice", os.O_CREAT | os.O_WRONLY)
        os.symlink("target", b.path("twice"))
        lookup = SHOW, a.lock_name("twice").encode()
        step(lookup)  # The create finds that the name exists.
        step(lookup)  # The mount finds the link, and the kernel starts its retry.
        b.unlink("twice")
        step(COMMAND)
        os.symlink("target", b.path("twice"))
        race.gate.deliver()
        assert outcome(create) == "EAGAIN"

"""Wait directories apply the permission rules of `holdfast run` to ordinary users."""
import itertools
import os
import re
import shutil
import subprocess

from cluster import wait_for
from mountlib import in_child, program
from races import check_all, racing
from wait_dirs import n_waiters, take, wait_name

# seconds: 10
OPTIONS = None
USER, OTHER, GROUP = 60001, 60002, 60003
# The owner and group that put USER into each permission class, and the position of that class in a mode.
CLASSES = {"owner": (USER, OTHER, 6), "group": (OTHER, GROUP, 3), "other": (OTHER, OTHER, 0)}


def start(host, *argv):
    process = subprocess.Popen(argv, user=USER, group=USER, extra_groups=[GROUP], cwd="/", text=True,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env={**os.environ, "LC_ALL": "C"})
    host.processes.append(process)
    return process


def start_open(host):
    return start(host, "sh", "-c", 'exec 9<>"$0"', host.path(wait_name("job")))


def is_allowed(process):
    output = process.communicate(timeout=60)[0]
    assert process.returncode == 0 or re.search("Permission denied|not writable|neither read nor write", output), output
    return process.returncode == 0


def grant(path, user_class, bits):
    """Give USER these permission bits, and give all bits to the other classes."""
    uid, gid, shift = CLASSES[user_class]
    os.chown(path, uid, gid)
    os.chmod(path, 0o777 & ~(7 << shift) | bits << shift)


def test_modes_allow_the_same_users_as_holdfast_run():
    def check(directory, file):
        a, b = race.hosts()
        if file:
            b.write("job", b"text")
            grant(b.path("job"), *file)
        grant(b.path(), *directory)
        by_open = is_allowed(start_open(a))
        by_run = is_allowed(start(a, cli, "run", "--timeout=60s", "--ttl=10m", a.path("job"), "--", "true"))
        results.add(by_open)
        # The cluster does not apply a file's mode to its owner, who can change the mode.
        assert by_open == by_run or (by_open and file == ("owner", 0)), f"open: {by_open}, holdfast run: {by_run}"

    results = set()
    directories = itertools.product(CLASSES, (0, 1, 3, 5, 6, 7))
    files = itertools.product(CLASSES, (0, 2, 4, 6))
    with racing() as race:
        cli = shutil.copy(program("holdfast"), race.mounts[0].base)
        check_all(check, [*itertools.product(directories, (None, ("other", 6))),
                          *itertools.product((("other", 5), ("other", 7)), files)])
    assert results == {False, True}


def test_user_waits_behind_a_private_lock_of_another_user():
    holds = {"lease": 'set -C; : >job; echo; read _; rm job', "flock": "exec 9<>job; flock 9; echo; read _",
             "wait": "exec 9<>.wait=0/job; echo; read _"}

    def check(kind, mode, side):
        a, b = hosts = race.hosts()
        os.chmod(b.path(), mode)
        with subprocess.Popen(["sh", "-c", holds[kind]], cwd=hosts[side].path(), user=OTHER, group=OTHER, umask=0o77,
                              extra_groups=[], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
            assert holder.stdout.readline()
            waiter = start_open(a)
            wait_for(lambda: waiter.poll() is not None or n_waiters(b, "job") == 1)
            assert waiter.poll() is None, waiter.stdout.read()
        assert is_allowed(waiter)

    with racing() as race:
        check_all(check, itertools.product(holds, (0o777, 0o1777), (0, 1)))


def test_user_without_write_permission_cannot_queue_behind_a_private_lock():
    with racing() as race:
        a, b = race.hosts()
        in_child(lambda: (os.umask(0o77), b.create("job")))
        assert not is_allowed(start_open(a)) and not is_allowed(start_open(b))


def test_chmod_on_another_host_applies_to_a_cached_name():
    with racing() as race:
        a, b = race.hosts()
        take(a, "job", flags=os.O_PATH)
        for mode, is_expected in (0o777, True), (0o755, False), (0o777, True), (0o766, False):
            os.chmod(b.path(), mode)
            wait_for(f"the mode {mode:o} to apply", 60, lambda: is_allowed(start_open(a)) == is_expected, 0.2)

"""Containers: the callers, the mount or one of its subdirectories are in separate namespaces."""
import fcntl
import os
import subprocess
import unittest

from mountlib import NOBODY, Mount, acquire, fails, in_child, program, say, show, take

OPTIONS = "ttl=10m"


def contained(script, *words, **options):
    """Run a script as PID 1 of a container whose processes the daemon can see."""
    argv = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", script, "script", *words]
    if subprocess.run(["unshare", "--pid", "--fork", "true"], check=False, capture_output=True).returncode:
        raise unittest.SkipTest("no pid name spaces here")
    return subprocess.run(argv, check=False, capture_output=True, text=True, **options)


def ok(done):
    assert done.returncode == 0, done


def test_pid_1_acquires_renews_and_releases(m):
    """As in `docker run IMAGE job.sh`, PID 1 acquires, renews and releases, directly and through child processes."""
    p = m.path("first.lock")
    ok(contained("(set -C; echo $$ > \"$1\") && touch \"$1\" && echo renew > \"$1\" && rm \"$1\"; exit $?", p))
    ok(contained("mkdir \"$1\" && touch \"$1\" && rmdir \"$1\"; exit $?", p))
    ok(contained("set -C; : > \"$1\"; set +C; touch \"$1\" && rm \"$1\"; exit $?", p))
    ok(contained("bash -c '(set -C; : > \"$1\") && touch \"$1\" && rm \"$1\"' sh \"$1\"; exit $?", p))


class ContainedMount(Mount):
    """A mount whose daemon runs in a container, while the test runs outside."""

    def argv(self):
        return ["unshare", "--pid", "--fork", "--kill-child", *super().argv()]

    def close(self):
        subprocess.run(["umount", self.dir], check=False)  # unshare(1) passes no signal on.
        self.process.wait(60)
        super().close()


def release_of_others(p):
    """Attempt the operations that other users are denied."""
    def other():
        for change in (os.unlink, os.utime):
            with fails("EPERM", "EACCES"):
                change(p)

    in_child(other, NOBODY)


def test_invisible_callers_are_authorized_by_uid(_):
    """In a DaemonSet or CSI driver the mount cannot see the calling process, so it authorizes by uid."""
    with ContainedMount("ttl=10m,autorenew") as m:
        with open(os.path.join(m.base, "mount.log"), encoding="utf-8") as f:
            warnings = [line for line in f if "unseen=uid" in line]
        assert len(warnings) == 1 and "level=warn" in warnings[0], warnings
        p = m.path("unseen")
        in_child(lambda: take(p))
        release_of_others(p)
        os.utime(p)
        say(p, "renew 5m")
        assert show(p)["ttl_ms"] == "300000"
        with fails("EPERM"):
            say(p, "keep")
        os.unlink(p)
        with open(p, "w", encoding="utf-8") as f:
            fcntl.flock(f, fcntl.LOCK_EX)
            release_of_others(p)
            os.unlink(p)


def test_option_denies_invisible_callers(_):
    """With this option, the same uid in another container is not trusted."""
    with ContainedMount("ttl=10m,unseen=token") as m:
        p = m.path("unseen")
        fd = acquire(p)
        for change in (os.unlink, os.utime):
            with fails("EPERM"):
                change(p)
        os.write(fd, b"renew 5m")
        say(p, "release " + show(p)["token"])
        os.close(fd)


def test_script_locks_through_a_mount_in_its_container(m):
    """The mount and the script share a container, in which the script is PID 1."""
    where = os.path.join(m.base, "inside")
    os.mkdir(where)
    ok(contained("\"$1\" local \"$2\" -o \"timeout=60s,data=$3,log=$3.log\" && (set -C; : > \"$2/x\") && "
                 "touch \"$2/x\" && rm \"$2/x\"; status=$?; umount \"$2\"; exit $status",
                 program("mount.holdfast"), where, where + ".data"))


def test_script_keeps_its_lock_if_its_session_began_outside_the_container(m):
    """The mount shares the container, and sees no session or process group.  mkdir(1) exits before its script."""
    where = os.path.join(m.base, "sandbox")
    os.mkdir(where)
    script = 'mkdir "$0/job.lock" && sleep 0.5 && test -d "$0/job.lock" && rmdir "$0/job.lock"'
    ok(contained('"$1" local "$2" -o "files,ttl=10m,timeout=60s,data=$3,log=$3.log" && bash -c "$4" "$2"; '
                 'status=$?; umount "$2"; exit $status', program("mount.holdfast"), where, where + ".data", script))


def test_pid_1_inherits_no_lock_from_orphans(m):
    """PID 1 adopts orphans of other sessions but does not inherit their leases."""
    p = m.path("orphan")
    done = contained("setsid -w bash -c '(set -C; : > \"$1\")' sh \"$1\"; rm -f \"$1\"; exit $?", p)
    assert done.returncode != 0 and "not permitted" in done.stderr, done
    with fails("EPERM"):
        os.unlink(p)
    say(p, "release " + show(p)["token"])


def test_container_parent_has_no_rights_over_its_locks(m):
    """The process that started a container has no rights over the locks acquired in it."""
    p = m.path("beside")
    ok(contained("exec setsid bash -c '(set -C; : > \"$1\"); exit $?' sh \"$1\"", p))
    with fails("EPERM"):
        os.unlink(p)
    say(p, "release " + show(p)["token"])


def test_cli_resolves_names_in_a_bind_mounted_subdirectory(m):
    """The CLI resolves lock names under `docker run -v /locks/team:/locks` or a Kubernetes subPath."""
    whole, part = m.path("team"), os.path.join(m.base, "part")
    os.makedirs(os.path.join(whole, "sub"))
    os.mkdir(part)

    def inside(command, directory="/"):
        argv = ["unshare", "--mount", "bash", "-c", f"mount --bind '{whole}' '{part}' && cd '{directory}' && {command}",
                program("holdfast")]
        return subprocess.run(argv, check=False, capture_output=True, text=True)

    for name, directory, lock in ((f"{part}/job", "/", "team/job"), ("job", part, "team/job"),
                                  ("sub/job", part, "team/sub/job"), (f"{part}/sub/job", "/", "team/sub/job")):
        done = inside(f"$0 run --wait 0 '{name}' -- $0 ls '{m.dir}'", directory)
        ok(done)
        assert lock in done.stdout.split(), done
    for command, words in ((f"run '{part}' -- true", (part, "mount")),
                           (f"run '{part}/job' '{whole}/job' -- true", (f"{part}/job", f"{whole}/job", "lock"))):
        done = inside(f"$0 {command}")
        assert done.returncode == 2 and all(word in done.stderr for word in words), done
    ok(inside(f"( exec 9>'{part}/script'; flock 9 )"))  # Locks the name without creating a file.
    assert os.listdir(whole) == ["sub"], os.listdir(whole)
    take(os.path.join(whole, "job"))
    for command, words in ((f"show '{part}/job'", "exclusive"), (f"ls '{part}'", "team/job")):
        done = inside(f"$0 {command}")
        assert done.returncode == 0 and words in done.stdout, done
    os.unlink(os.path.join(whole, "job"))
    os.removedirs(os.path.join(whole, "sub"))

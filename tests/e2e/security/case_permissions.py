#!/usr/bin/python3
"""Users share locks and keep files private as on a local disk, also through free names, the CLI and HTTP."""
# seconds: 8
import contextlib
import errno
import fcntl
import os
import shutil
import stat
import subprocess
import sys

from cluster import Failed, check, equal, expect_errno, run_case, wait_for
from gateway import Gateway
from two_hosts import LIMITS, run_checks, try_lock, wait_level

ALICE, BOB, CAROL, OUTSIDER, TEAM = 5001, 5002, 5003, 5004, 5000
CREATE = os.O_CREAT | os.O_RDWR
EXIT_NOT_ALLOWED = 77


def groups_of(uid):
    return [] if uid == OUTSIDER else [TEAM]


@contextlib.contextmanager
def user(uid, umask=0o002):
    previous = os.umask(umask)
    os.setgroups(groups_of(uid))
    os.setegid(uid)
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(0)
        os.umask(previous)


def start(host, uid, *argv):
    process = subprocess.Popen(argv, user=uid, group=uid, extra_groups=groups_of(uid), umask=0o002, cwd=host.path(),
                               stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    host.processes.append(process)
    return process


def start_cli(host, uid, *arguments):
    return start(host, uid, os.path.join(host.mount.cluster.test.directory, "holdfast"), *arguments)


def share(host, mode=0o2775, owner=0):
    os.chown(host.path(), owner, TEAM)
    os.chmod(host.path(), mode)


def ownership(path):
    st = os.lstat(path)
    return st.st_uid, st.st_gid, oct(stat.S_IMODE(st.st_mode))


def expect_refused(calls, errnos=(errno.EACCES, errno.EPERM)):
    for what, call in calls.items():
        try:
            call()
        except OSError as e:
            check(e.errno in errnos, f"{what}: {e}")
        else:
            raise Failed(f"{what} was permitted")


def name_descriptor_cannot_reach_private_file(a, b):
    share(a, 0o1777)
    for name, host, restarts in (("remote", b, False), ("local", a, False), ("restored", b, True)):
        with user(BOB):
            early = a.open(name, CREATE)
        if restarts:
            check(a.mount.kill_daemon(), "the mount has no daemon")
        with user(ALICE, 0o077):
            host.write(name, b"secret")
        with user(BOB):
            again = f"/proc/self/fd/{early}"
            expect_refused({
                "fchmod": lambda: os.fchmod(early, 0o666), "fchown": lambda: os.fchown(early, BOB, TEAM),
                "futimens": lambda: os.utime(early), "truncate": lambda: os.truncate(again, 1),
                "link": lambda: os.link(again, a.path("link"), src_dir_fd=early),
                "read": lambda: os.pread(early, 99, 0), "write": lambda: os.pwrite(early, b"x", 0),
                "ftruncate": lambda: os.ftruncate(early, 1), "flock": lambda: fcntl.flock(early, fcntl.LOCK_EX),
                "lockf": lambda: fcntl.lockf(early, fcntl.LOCK_EX | fcntl.LOCK_NB),
                "reopening": lambda: os.read(a.open(again, dir_fd=early), 99),
            })
        with open(os.devnull, "wb") as null:
            equal(os.sendfile(null.fileno(), a.open(name), 0, 99), 6, "bytes that root has sent")
            with contextlib.suppress(PermissionError):
                equal(os.sendfile(null.fileno(), early, 0, 99), 0, "bytes sent from the page cache")
        equal((b.read(name), ownership(b.path(name))), (b"secret", (ALICE, ALICE, "0o600")), name)


def fstat_shows_the_private_file_that_a_lookup_has_found(a, b):
    share(a, 0o1777)
    for name in map(str, range(20)):  # A slow round cannot show stale attributes, which expire after 10 ms.
        with user(BOB):
            early = a.open(name, CREATE)
        with user(ALICE, 0o077):
            b.write(name, b"secret")
        os.fstat(early)
        os.stat(a.path(name))
        equal(os.fstat(early).st_uid, ALICE, f"the owner of {name}")


def waiter_needs_the_directory_to_store_a_file(a, b):
    share(a, 0o775, ALICE)
    for uid in (OUTSIDER, BOB):
        name = f"job-{uid}"
        with user(ALICE):
            held = a.flock(name)
        with user(uid):
            fd = b.open(name, os.O_RDONLY)
            fcntl.flock(held, fcntl.LOCK_UN)
            try_lock(fd)
            if uid == BOB:
                b.write(name, b"text")
            else:
                expect_refused({
                    "write": lambda: b.write(name, b"text"), "chmod": lambda: os.chmod(b.path(name), 0o600),
                    "touch": lambda: os.utime(b.path(name)), "truncate": lambda: os.truncate(b.path(name), 1),
                })
            fcntl.flock(fd, fcntl.LOCK_UN)
    equal(a.names(), [f"job-{BOB}"], "the directory")


def creator_keeps_its_access_after_chown(a, _):
    share(a)
    code = f"""import fcntl, os
fd = os.open("job", os.O_CREAT | os.O_RDWR, 0o600)
os.fchown(fd, {BOB}, {BOB})
os.fchmod(fd, 0o640)
fcntl.flock(fd, fcntl.LOCK_EX)
os.write(fd, b"text")
os.pread(fd, 4, 0)"""
    process = start(a, 0, "setpriv", f"--reuid={ALICE}", "--inh-caps=+chown,+fowner", "--ambient-caps=+chown,+fowner",
                    sys.executable, "-c", code)
    equal((process.communicate(timeout=60)[0], process.returncode), (b"", 0), "the creator's output and exit status")
    equal(ownership(a.path("job")), (BOB, BOB, "0o640"), "the file")


def name_descriptor_cannot_reach_private_lease(a, b):
    share(a, 0o1777)
    for name, host in (("remote", b), ("local", a)):
        with user(BOB):
            early = a.open(name, CREATE)
        with user(ALICE, 0o077):
            lease = host.open(name, CREATE | os.O_EXCL)
        token = b.token(name)
        with user(BOB):
            expect_refused({
                "read": lambda: os.pread(early, 999, 0), "note": lambda: os.write(early, b"text"),
                "getxattr": lambda: os.getxattr(early, "user.holdfast.report"),
                "flock": lambda: fcntl.flock(early, fcntl.LOCK_EX),
                "release": lambda: os.write(early, b"release %d" % token),
                "renew": lambda: os.write(early, b"renew 10ms %d" % token),
            })
        os.write(lease, b"renew")


def name_descriptor_gets_the_access_of_its_opener(a, b):
    share(a)
    with user(BOB):
        shared, readable = a.open("shared", CREATE), a.open("readable", CREATE)
    with user(ALICE, 0o007):
        b.write("shared", b"one")
    with user(ALICE, 0o022):
        b.write("readable", b"one")
    with user(BOB):
        os.utime(shared)
        equal(os.pread(readable, 9, 0), b"one", "the readable file")
        expect_refused({"fchmod": lambda: os.fchmod(readable, 0o666), "write": lambda: os.write(readable, b"x")})
        try_lock(readable)
    equal(ownership(b.path("shared")), (ALICE, TEAM, "0o660"), "the file after futimens")
    with user(OUTSIDER):
        os.pwrite(shared, b"two", 0)
    os.chmod(b.path("shared"), 0o600)
    os.pwrite(shared, b"six", 0)
    equal(b.read("shared"), b"six", "the file after chmod")
    try_lock(shared)


def file_belongs_to_its_writer(a, b):
    share(a, 0o1777)
    with user(ALICE, 0o077):
        fd = a.open("job", CREATE)
    with user(BOB):
        a.open("job", CREATE)
    os.write(fd, b"secret")
    equal(ownership(b.path("job")), (ALICE, ALICE, "0o600"), "the new file")


def former_owner_cannot_change_the_mode(a, b):
    share(a)
    with user(ALICE):
        a.write("file", b"text")
        a.mkdir("directory")
    for name in ("file", "directory"):
        fd = a.open(name, os.O_RDONLY)
        os.chown(b.path(name), BOB, -1)
        with user(ALICE):
            expect_refused({f"fchmod of the {name}": lambda: os.fchmod(fd, 0o777),
                            f"fchown of the {name}": lambda: os.fchown(fd, ALICE, -1)})


def cli_needs_the_permission_of_flock(a, _):
    share(a, 0o1777)
    for mode, uid, status in ((0o600, BOB, EXIT_NOT_ALLOWED), (0o660, OUTSIDER, EXIT_NOT_ALLOWED), (0o600, ALICE, 0),
                              (0o640, BOB, 0), (0o602, OUTSIDER, 0)):
        name = f"{mode:o}-{uid}"
        a.write(name, b"text")
        os.chown(a.path(name), ALICE, TEAM)
        os.chmod(a.path(name), mode)
        equal(start_cli(a, uid, "run", a.path("free"), a.path(name), "--", "true").wait(60), status, f"run {name}")
        equal(start_cli(a, uid, "acquire", a.path(name)).wait(60), status, f"acquire {name}")


def new_entries_inherit_the_group(a, b):
    share(a)
    with user(ALICE):
        for name in ("directory", "directory/inner", "job.lock"):
            os.mkdir(a.path(name))
            equal(ownership(b.path(name)), (ALICE, TEAM, "0o2775"), name)
        a.write("job.lock/pid", b"1")
        a.create("lease")
        a.flock("directory/flock")
        os.symlink("text", a.path("symlink"))
        os.chmod(a.path("job.lock"), 0o2770)
    equal(a.mount.cluster.gateway.acquire(a.lock_name("implicit/http"), "ci").status, 200, "acquire")
    for name in ("job.lock/pid", "lease", "directory/flock", "symlink", "implicit", "implicit/http"):
        equal(os.lstat(b.path(name)).st_gid, TEAM, f"the group of {name}")
    equal(ownership(b.path("job.lock")), (ALICE, TEAM, "0o2770"), "the lock directory after chmod")


def check_waiter(a, b, release):
    """BOB may wait for the held lock "job" but not change it.  CAROL may then wait for BOB."""
    path, before = b.path("job"), a.report("job")
    token = int(before["token"])
    with user(OUTSIDER):
        expect_refused({"an outsider's open": lambda: b.open("job"), "an outsider's touch": lambda: os.utime(path)})
    with user(BOB):
        fd = b.open("job", CREATE | os.O_TRUNC)
        expect_errno(errno.EAGAIN, lambda: try_lock(fd), "flock")
        for text in (b"text", b"release", b"renew", b"release %d" % token, b"renew 1s %d" % token, b"keep %d" % token):
            expect_refused({f"writing {text}": lambda: os.write(fd, text)})
        expect_refused({
            "touch": lambda: os.utime(path), "truncate": lambda: os.truncate(path, 1),
            "ftruncate": lambda: os.ftruncate(fd, 1), "chmod": lambda: os.chmod(path, 0o600),
            "link": lambda: b.link("job", "other"), "rename": lambda: b.rename("job", "other"),
            "unlink": lambda: b.unlink("job"), "setxattr": lambda: os.setxattr(path, "user.holdfast.ttl_ms", b"10"),
        }, (errno.EACCES, errno.EPERM, errno.EBUSY, errno.EOPNOTSUPP))
        b.close(fd)
    for field in ("token", "ttl_ms", "note"):
        equal(a.report("job").get(field), before.get(field), field)
    first = start(b, BOB, "sh", "-ec", "exec 9>job; flock 9; echo locked; cat; echo bob >&9")
    wait_for("the first waiter", 60, lambda: a.report("job")["waiters"] == "1" or first.poll() is not None)
    release()
    equal(first.stdout.readline(), b"locked\n", "the first waiter's output")
    second = start(a, CAROL, "sh", "-ec", "exec 9>>job; flock 9; echo carol >&9")
    wait_for("the second waiter", 60, lambda: a.report("job")["waiters"] == "1" or second.poll() is not None)
    first.stdin.close()
    equal((first.wait(60), second.wait(60)), (0, 0), "the waiters' exit statuses")
    a.wait_free("job")
    equal((a.read("job"), ownership(path)), (b"bob\ncarol\n", (BOB, TEAM, "0o664")), "the file")


def user_waits_for_http_holder(a, b):
    share(a)
    gateway = a.mount.cluster.gateway
    equal(gateway.acquire(a.lock_name("job"), "ci").status, 200, "acquire")
    check_waiter(a, b, lambda: equal(gateway.release(a.lock_name("job"), "ci").status, 200, "release"))


def user_waits_for_run(a, b):
    share(a)
    job = start_cli(a, ALICE, "run", a.path("job"), "--", "sh", "-c", "echo locked; cat")
    equal(job.stdout.readline(), b"locked\n", "the job's output")
    check_waiter(a, b, job.stdin.close)
    equal(job.wait(60), 0, "the job's exit status")


def shared_holder_cannot_release_run(a, b):
    share(a, 0o1777)
    job = start_cli(a, ALICE, "run", "--shared", a.path("job"), "--", "sh", "-c", "echo locked; cat")
    equal(job.stdout.readline(), b"locked\n", "the job's output")
    token = a.token("job")
    with user(BOB):
        fd = b.open("job")
        fcntl.flock(fd, fcntl.LOCK_SH)
        os.write(fd, b"text")
        expect_refused({"release": lambda: os.write(b.open("job"), b"release %d" % token)})


def directory_owner_waits_for_http_holder(a, b):
    share(a, 0o700, ALICE)
    equal(a.mount.cluster.gateway.acquire(a.lock_name("job"), "ci").status, 200, "acquire")
    with user(ALICE):
        expect_errno(errno.EAGAIN, lambda: b.flock("job"), "flock")


def implicit_directory_stays_after_chmod_or_chown(a, b):
    gateway = a.mount.cluster.gateway
    for name, change in (("mode/inner", lambda path: os.chmod(path, 0o750)), ("touched", os.utime),
                         ("owner", lambda path: os.chown(path, ALICE, -1))):
        equal(gateway.acquire(a.lock_name(f"{name}/job"), "ci").status, 200, "acquire")
        change(a.path(name))
        equal(gateway.release(a.lock_name(f"{name}/job"), "ci").status, 200, "release")
    equal(b.names(), ["mode", "owner"], "the remaining directories")
    equal([ownership(b.path(name)) for name in ("mode/inner", "owner")], [(0, 0, "0o750"), (ALICE, 0, "0o755")],
          "their attributes")


def link_rename_and_unlink_change_ctime_but_not_mtime(a, b):
    a.write("file", b"text")
    a.mkdir("directory")
    a.write("directory/entry", b"text")
    for old, new, change in (("file", "link", a.link), ("link", "moved", a.rename), ("directory", "other", a.rename),
                             ("moved", "file", lambda name, _: a.unlink(name))):
        before = os.stat(b.path(old))
        change(old, new)
        after = os.stat(b.path(new))
        check(after.st_ctime_ns > before.st_ctime_ns, f"the ctime of {new} has not advanced")
        equal(after.st_mtime_ns, before.st_mtime_ns, f"the mtime of {new}")


def mount_pair(cluster, option="defaults"):
    return [cluster.mount(f"{option}-{side}", options=f"{LIMITS},{option}") for side in "ab"]


def main(t):
    t.need_root()
    t.need_fuse()
    os.chmod(t.directory, 0o755)
    shutil.copy(t.program("holdfast"), t.directory)  # The users may be unable to reach the build directory.
    c = t.cluster(1, tls=True).start()  # A mount's socket checks permissions only with TLS.
    wait_level(c, 8)
    c.gateway = Gateway(c, options=("--no-auth", "--tls", c.tls("client/gateway"))).wait_ready()
    common = [cli_needs_the_permission_of_flock, new_entries_inherit_the_group, user_waits_for_http_holder,
              user_waits_for_run, directory_owner_waits_for_http_holder, implicit_directory_stays_after_chmod_or_chown,
              link_rename_and_unlink_change_ctime_but_not_mtime, former_owner_cannot_change_the_mode]
    names = [name_descriptor_cannot_reach_private_file, name_descriptor_cannot_reach_private_lease,
             name_descriptor_gets_the_access_of_its_opener, file_belongs_to_its_writer,
             shared_holder_cannot_release_run, waiter_needs_the_directory_to_store_a_file,
             creator_keeps_its_access_after_chown, fstat_shows_the_private_file_that_a_lookup_has_found]
    run_checks((mount_pair(c), common + names), (mount_pair(c, "files"), common), (mount_pair(c, "persist"), common))


if __name__ == "__main__":
    run_case(main)

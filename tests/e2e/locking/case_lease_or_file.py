"""On a default mount, the calls and the name decide whether O_EXCL leaves a lease, a lock file or a small file."""
# seconds: 6
import errno
import fcntl
import os
import subprocess
import tempfile

from cluster import check, equal, expect_errno, run_case
from host_scripts import expect_file, expect_report, shell, wait_removed
from lock_files import CREATE
from mountlib import expire_soon
from races import EXCL
from two_hosts import expect_locked, mount_pair, run_checks, start_cluster

NOTE_MAX = 256
FILE_MAX = 16384
LOCK_FILE_NAMES = ("job.lock", "job.lck", "job.pid", ".lock")
OTHER_NAMES = ("job", "job.txt", "job.lock.tmp", "LOCK")


def expire(a, b, name):
    """Take a lease on the first host, and let it expire."""
    fd = a.open(name, EXCL)
    token = a.token(name)
    expire_soon(fd)
    a.close(fd)
    wait_removed(b, name)
    return token


def every_name_can_be_a_renewed_lease(a, b):
    """O_EXCL acquires, `renew` extends, a read then shows the owner and the expiry, and the lease expires."""
    for name in *OTHER_NAMES, *LOCK_FILE_NAMES:
        for note in b"", b"4242\n":
            a.create(name, note)
            expect_errno(errno.EEXIST, lambda: b.create(name), f"O_EXCL of the held lease {name}")
            a.write(name, b"renew 20m\n")
            for host in a, b:
                report = expect_report(host, name)
                equal((report["host"], report["ttl_ms"], report.get("note", "")),
                      (a.mount.name, "1200000", note.decode().strip()), f"host, TTL and note of {name}")
                check("expires" in report and int(report["remaining_ms"]) > 600000, f"{name} is not renewed: {report}")
            fd = a.open(name)
            expire_soon(fd)
            a.close(fd)
            wait_removed(b, name)


def plain_lease_reads_as_its_report(a, b):
    for name in OTHER_NAMES:
        a.create(name, b"pid=1\nhost=a\n")  # A note can have several lines.
        for host in a, b:
            equal(int(expect_report(host, name)["token"]), a.token(name), f"the token of {name}")
        expect_locked(b.open(name), f"flock of the lease {name}")


def lock_file_reads_as_its_text(a, b):
    for name in LOCK_FILE_NAMES:
        a.create(name)
        expect_report(b, name)
        for script, text in (("echo 100 >$F", b"100\n"), ("echo 2 >$F; echo 3 >>$F", b"2\n3\n"),
                             ("truncate -s 1 $F", b"2"), ("printf %0999d 0 >$F", b"0" * 999)):
            shell(a, b, f"F=$A/{name}; {script}")
            for host in a, b:
                equal((host.read(name), os.stat(host.path(name)).st_size), (text, len(text)), f"{name} after {script}")
            equal(int(b.report(name)["token"]), a.token(name), f"the token of {name} after {script}")
        a.unlink(name)
        b.create(name)


def script_finds_its_pid_in_its_lock_file(a, b):
    shell(a, b, '(set -C; echo $$ >$A/job.pid); kill -0 "$(cat $A/job.pid)"; [ "$(cat $B/job.pid)" = $$ ]; '
                'rm $A/job.pid')
    b.create("job.pid")


def other_host_cannot_change_a_lock_file(a, b):
    a.create("job.lock", b"1\n")
    expect_errno(errno.EPERM, lambda: b.write("job.lock", b"2\n"), "a write from the other host")
    expect_errno(errno.EPERM, lambda: b.unlink("job.lock"), "unlink from the other host")
    equal((a.read("job.lock"), b.read("job.lock")), (b"1\n", b"1\n"), "the lock file")


def linked_lease_is_a_lock_file(a, b):
    a.create("temporary", b"7\n")
    a.link("temporary", "job")
    equal(os.stat(a.path("temporary")).st_nlink, 2, "the number of links")
    a.unlink("temporary")
    equal((b.read("job"), b.has_token("job")), (b"7\n", True), "the text, and whether the name is a lease")


def only_symlinks_with_lock_names_are_locks(a, b):
    for name in *OTHER_NAMES, *LOCK_FILE_NAMES:
        os.symlink("target", a.path(name))
        equal(os.readlink(b.path(name)), "target", f"the target of {name}")
        equal("token" in b.report(name), name in LOCK_FILE_NAMES, f"whether {name} is a lock")
        expect_errno(errno.EEXIST, lambda: os.symlink("other", b.path(name)), f"a second symlink {name}")
    for name in OTHER_NAMES:
        b.unlink(name)
    for name in LOCK_FILE_NAMES:
        expect_errno(errno.EPERM, lambda: b.unlink(name), f"unlink of {name} from the other host")


def ordinary_symlink_cannot_be_locked_by_name(a, b):
    """flock follows the link, so a lock of the link itself would not conflict with it."""
    early = b.open("link", CREATE)
    a.write("target", b"data\n")
    os.symlink("target", a.path("link"))
    for spec in "0", "5s", "forever,shared":
        expect_errno(errno.ELOOP, lambda: b.open(f".wait={spec}/link", os.O_RDWR), f"an open in .wait={spec}")
    expect_errno(errno.ELOOP, lambda: fcntl.flock(early, fcntl.LOCK_EX), "flock of a descriptor of the free name")
    b.open(".wait=0/target", os.O_RDWR)
    expect_locked(a.open("link", os.O_RDWR), "flock through the link")


def lock_turns_a_lease_into_a_file(a, b):
    for name in "job", "job.lock":
        fd = a.open(name, EXCL)
        os.write(fd, b"1\n")
        os.write(fd, b"2\n")
        fcntl.flock(fd, fcntl.LOCK_EX)
        os.write(fd, b"3\n")
        expect_locked(b.open(name), f"flock of {name}")
        a.close(fd)
        expect_file(b, name, b"1\n2\n3\n")


def mode_turns_an_open_lease_into_a_file(a, b):
    fd = a.open("copy", EXCL)
    os.write(fd, b"text\n")
    os.fchmod(fd, 0o640)
    a.close(fd)
    expect_file(b, "copy", b"text\n")


def chmod_by_a_child_keeps_the_lease(a, b):
    a.create("job", b"hello\n")
    subprocess.run(["chmod", "666", a.path("job")], timeout=60, check=True)
    equal(expect_report(b, "job")["note"], "hello", "the note")


def save_by_rename_leaves_a_file(a, b):
    for size in 0, 5, NOTE_MAX, NOTE_MAX + 1, 9000, FILE_MAX:
        data = (b"ab\r\n" * FILE_MAX)[:size]
        fd, temporary = tempfile.mkstemp(dir=a.path())
        for start in range(0, size, 5000):
            os.write(fd, data[start:start + 5000])
        os.close(fd)
        os.replace(temporary, a.path("saved"))
        expect_file(b, "saved", data)
    equal(b.names(), ["saved"], "the names")
    shell(a, b, "t=$(mktemp $A/XXXXXX); for i in $(seq 120); do echo $i; done >$t; mv $t $A/lines")
    expect_file(b, "lines", b"".join(b"%d\n" % i for i in range(1, 121)))


def temporary_name_of_a_save_takes_text_again(a, b):
    a.create("draft")
    os.replace(a.path("draft"), a.path("saved"))
    expect_errno((errno.ESTALE, errno.ENOENT), lambda: a.write("saved", b"renew\n"), "a renewal of the saved file")
    expect_errno(errno.ENOENT, lambda: a.write("draft", b"renew\n"), "a renewal of the free name")
    b.write("draft", b"data\n")
    a.write("draft", b"release\n")
    expect_file(b, "draft", b"release\n")


def rename_to_a_lock_name_takes_a_lock(a, b):
    for host in a, b:
        host.create(host.mount.name, host.mount.name.encode())
    a.rename(a.mount.name, "job.lock")
    expect_errno(errno.EEXIST, lambda: b.rename(b.mount.name, "job.lock"), "the rival's rename")
    equal((b.read("job.lock"), b.has_token("job.lock")), (a.mount.name.encode(), True), "the text and the lease")


def holder_replaces_its_lock_file(a, b):
    a.create("job.lock", b"1\n")
    a.create("temporary", b"2\n")
    a.rename("temporary", "job.lock")
    equal(b.read("job.lock"), b"2\n", "the new text")
    expect_locked(b.open("job.lock"), "flock of the lock file")


def renewed_lease_stays_a_lease(a, b):
    fd = a.open("job", EXCL)
    os.write(fd, b"renew\n")
    os.fchmod(fd, 0o666)
    expect_errno(errno.EFBIG, lambda: os.write(fd, b"x" * (NOTE_MAX + 1)), "a long write")
    fcntl.flock(fd, fcntl.LOCK_EX)
    fcntl.flock(fd, fcntl.LOCK_UN)
    a.rename("job", "moved")
    equal(expect_report(b, "moved")["ttl_ms"], "600000", "the TTL")
    b.create("other", b"renew\n")
    expect_errno(errno.EEXIST, lambda: b.rename("other", "moved"), "rename onto a held lease")


def only_a_long_write_turns_a_lease_into_a_file(a, b):
    a.create("note", b"x" * NOTE_MAX)
    equal(expect_report(b, "note")["note"], "x" * NOTE_MAX, "the longest note")
    a.create("data", b"x" * (NOTE_MAX + 1))
    expect_file(b, "data", b"x" * (NOTE_MAX + 1))
    expect_errno(errno.EFBIG, lambda: a.create("renewed", b"x\n" * NOTE_MAX + b"renew\n"), "a long write with renew")
    expect_report(b, "renewed")


def copies_keep_their_data(a, b):
    short, long = b"db2\n", b"port 5432\n" * 30
    for data, commands in ((short, ("cp -p $S $D", "cat $S >$D", "install -m 644 $S $D", "cp $S $D.new; mv $D.new $D",
                                    "echo db1 >$D; sed -i s/1/2/ $D")), (long, ("cp $S $D",))):
        with tempfile.NamedTemporaryFile() as source:
            source.write(data)
            source.flush()
            for command in commands:
                shell(a, b, f"S={source.name} D=$A/copy; {command}")
                expect_file(b, "copy", data)
                b.unlink("copy")


def short_copy_is_a_lease(a, b):
    """cp(1) makes the same calls as a program that takes a lease and writes a note."""
    a.write("source", b"db2\n")
    shell(a, b, "cp $A/source $A/copy")
    equal(expect_report(b, "copy")["note"], "db2", "the note")


def late_command_leaves_no_file(a, b):
    token = expire(a, b, "job")
    for command in b"renew\n", b"renew 90s %d\n" % token, b"release %d\n" % token:
        for host in a, b:
            expect_errno((errno.ESTALE, errno.ENOENT), lambda: host.write("job", command), f"a late {command!r}")
    b.create("job")


def command_with_a_token_is_not_text(a, b):
    token = expire(a, b, "job")
    b.write("job", b"data\n")
    fd = b.open("job", CREATE | os.O_APPEND)
    expect_errno((errno.ESTALE, errno.ENOENT), lambda: os.write(fd, b"renew %d\n" % token), "a late renewal")
    expect_file(a, "job", b"data\n")


def late_touch_leaves_no_file(a, b):
    expire(a, b, "job")
    for _ in range(2):
        done = subprocess.run(["touch", a.path("job")], capture_output=True, timeout=60, check=False)
        equal(done.returncode, 1, "exit status of touch")
    b.create("job")


def main(t):
    run_checks((mount_pair(start_cluster(t)), (
        every_name_can_be_a_renewed_lease, plain_lease_reads_as_its_report, lock_file_reads_as_its_text,
        script_finds_its_pid_in_its_lock_file, other_host_cannot_change_a_lock_file, linked_lease_is_a_lock_file,
        only_symlinks_with_lock_names_are_locks, lock_turns_a_lease_into_a_file, mode_turns_an_open_lease_into_a_file,
        chmod_by_a_child_keeps_the_lease, save_by_rename_leaves_a_file, rename_to_a_lock_name_takes_a_lock,
        holder_replaces_its_lock_file, renewed_lease_stays_a_lease, only_a_long_write_turns_a_lease_into_a_file,
        copies_keep_their_data, short_copy_is_a_lease, late_command_leaves_no_file, command_with_a_token_is_not_text,
        late_touch_leaves_no_file, temporary_name_of_a_save_takes_text_again,
        ordinary_symlink_cannot_be_locked_by_name)))


if __name__ == "__main__":
    run_case(main)

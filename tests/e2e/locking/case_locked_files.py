"""On a default mount, a file under flock or fcntl keeps its contents, and only a lock without contents has a report."""
# seconds: 6
import contextlib
import errno
import fcntl
import os
import struct
from pathlib import Path

from cluster import check, equal, expect_errno, run_case, wait_for
from host_scripts import expect_file, expect_report, shell, wait_removed
from lock_files import CREATE
from two_hosts import expect_locked, finish, mount_pair, run_checks, start_cluster

LOCKS = (fcntl.flock, fcntl.lockf)


def locked_file_reads_as_its_contents(a, b):
    for lock in LOCKS:
        for mode in fcntl.LOCK_EX, fcntl.LOCK_SH:
            name = f"{lock.__name__}-{mode}"
            a.write(name, b"first\n")
            fd = a.open(name)
            lock(fd, mode)
            equal((os.pread(fd, 999, 0), os.fstat(fd).st_size), (b"first\n", 6), "the holder's view")
            equal((b.read(name), os.stat(b.path(name)).st_size), (b"first\n", 6), "the other host's view")
            equal(int(b.report(name)["token"]), a.token(name), "the token in .holdfast/locks")


def seek_to_the_end_appends(a, b):
    for lock in LOCKS:
        for turn, host in enumerate((a, b, a)):
            fd = host.open(lock.__name__, CREATE)
            lock(fd, fcntl.LOCK_EX)
            equal(os.lseek(fd, 0, os.SEEK_END), 2 * turn, "the end of the locked file")
            os.write(fd, b"%d\n" % turn)
            host.close(fd)
        expect_file(b, lock.__name__, b"0\n1\n2\n")


def descriptor_of_a_free_name_sees_a_later_file(a, b):
    seeker, watcher = a.open("seek", CREATE), a.open("stat", CREATE)
    for name in "seek", "stat":
        b.write(name, b"first\n")
    equal((os.lseek(seeker, 0, os.SEEK_END), os.fstat(watcher).st_size), (6, 6), "the end and the size")
    os.write(seeker, b"second\n")
    expect_file(b, "seek", b"first\nsecond\n")


def counter_starts_without_a_file(a, b):
    shell(a, b, 'for d in $A $B $A; do (flock 9; n=$(cat $d/n); echo $((n + 1)) >$d/n) 9>>$d/n; done')
    expect_file(b, "n", b"3\n")


def sed_edits_a_locked_queue(a, b):
    a.write("queue", b"first\nsecond\n")
    shell(a, b, "flock $B/queue sed -i 1d $B/queue")
    expect_file(a, "queue", b"second\n")
    shell(a, b, "for d in $A $B; do flock $d/queue sed -i 1d $d/queue; done")  # The second run finds it empty.
    expect_file(a, "queue", b"")


def empty_lock_reads_as_empty_only_for_its_holder(a, b):
    a.write("stored", b"")
    for name in "stored", "new":
        fd = a.flock(name)
        equal((os.pread(fd, 999, 0), a.read(name)), (b"", b""), f"the holder's reads of {name}")
        equal(shell(a, b, f"cat $A/{name}"), "", f"the output of the holder's child for {name}")
        token = str(a.token(name))
        equal((expect_report(b, name)["token"], a.report(name)["token"]), (token, token), "the reported tokens")
        check(f"token={token}\n".encode() in os.getxattr(fd, "user.holdfast.report"), "the attribute has no report")


def other_process_on_the_host_reads_the_report(a, b):
    a.start("fcntl.flock(os.open('job', os.O_CREAT | os.O_RDWR), fcntl.LOCK_EX)")
    equal(int(expect_report(a, "job")["token"]), b.token("job"), "the token in the report")


def read_only_holder_without_a_file_reads_its_token(a, b):
    fd = a.open("job", os.O_CREAT | os.O_RDONLY)
    fcntl.flock(fd, fcntl.LOCK_EX)
    check(b"token=%d\n" % b.token("job") in os.read(fd, 999), "the holder has not read its token")


def holder_through_a_removed_file_reads_no_report(a, b):
    removed = a.open("job", CREATE)
    os.write(removed, b"old")
    b.unlink("job")
    fcntl.flock(removed, fcntl.LOCK_EX)
    equal(os.pread(a.open("job", CREATE), 999, 0), b"", "the holder's read through another descriptor")


def report_of_a_reader_does_not_move_the_end(a, _):
    """The kernel takes the length of a report that it has read for the size of the file."""
    holder = a.start("""
fd = os.open('job', os.O_CREAT | os.O_RDWR)
fcntl.flock(fd, fcntl.LOCK_EX)
print('ready', flush=True)
sys.stdin.read()
sys.exit(1 if os.lseek(fd, 0, os.SEEK_END) or os.fstat(fd).st_size else 0)""")
    reader = a.open("job", os.O_RDONLY)
    with open(os.devnull, "wb") as sink, contextlib.suppress(OSError):  # The mount may refuse to splice.
        os.sendfile(sink.fileno(), reader, 0, 999)
    check(os.pread(reader, 999, 0).startswith(b"owner="), "the reader has not received the report")
    finish(holder)


def report_from_before_the_lock_is_not_read_under_it(a, b):
    held = a.flock("job")
    fd = b.open("job", os.O_RDONLY)
    equal(os.read(fd, 2), b"ow", "the start of the report")
    os.write(held, b"1\n2\n")
    a.close(held)
    fcntl.flock(fd, fcntl.LOCK_EX)
    equal(os.read(fd, 999), b"2\n", "the rest, which is read under the lock")


def later_read_sees_appended_text(a, b):
    a.write("log", b"1\n")
    fd = b.open("log", os.O_RDONLY)
    equal(os.read(fd, 999), b"1\n", "the first read")
    os.write(a.open("log", os.O_WRONLY | os.O_APPEND), b"2\n")
    fcntl.flock(fd, fcntl.LOCK_EX)
    equal(os.read(fd, 999), b"2\n", "the read under the lock")


def locking_leaves_no_file(a, b):
    shell(a, b, "flock $A/command true; (flock 9) 9>>$A/append; (flock 9) 9>$A/truncate")
    held, refused = a.flock("contended"), b.open("contended", CREATE)
    expect_locked(refused, "flock of a held name")
    probe = a.open("probed", CREATE)
    fcntl.fcntl(probe, fcntl.F_GETLK, struct.pack("hhqqi", fcntl.F_WRLCK, os.SEEK_SET, 0, 0, 0))
    b.close(refused)
    for fd in held, probe:
        a.close(fd)
    for name in "command", "append", "truncate", "contended", "probed":
        wait_removed(b, name)
        b.create(name)


def closing_without_a_lock_leaves_a_file(a, b):
    shell(a, b, ": >>$A/append; : <>$A/both")
    Path(a.path("touched")).touch()
    a.close(a.open("read-only", os.O_CREAT | os.O_RDONLY))
    wait_for("the files", 60, lambda: b.names() == ["append", "both", "read-only", "touched"])
    for name in b.names():
        expect_file(b, name, b"")
        expect_errno(errno.EEXIST, lambda: b.create(name), f"O_EXCL of {name}")


def text_never_releases_a_lock(a, b):
    for lock in LOCKS:
        name = lock.__name__
        fd, rival = a.open(name, CREATE | os.O_APPEND), b.open(name, CREATE)
        lock(fd, fcntl.LOCK_EX)
        for line in b"release\n", b"renew\n", b"keep\n", b"release\n":
            os.write(fd, line)
            expect_locked(rival, f"{name} after {line!r}", lock)
        equal(b.read(name), b"release\nrenew\nkeep\nrelease\n", "the locked file")
    equal(shell(a, b, "flock $A/job sh -c 'echo release >$A/job; flock -n $B/job true || cat $B/job'"), "release\n",
          "what the refused rival reads")


def commands_are_text_in_a_file(a, b):
    a.write("notes", b"0\n")
    shell(a, b, "echo release 1.4.2 >$A/notes; echo keep out >>$B/notes; echo renew >>$A/notes")
    expect_file(b, "notes", b"release 1.4.2\nkeep out\nrenew\n")


def renew_checks_a_lock_without_a_file(a, b):
    fd = a.flock("job")
    os.write(fd, b"renew\n")
    shell(a, b, "echo renew >$A/job")
    expect_report(b, "job")
    a.close(fd)
    wait_removed(b, "job")


def lost_lock_is_not_reported_as_busy(a, b):
    """A loop that retries on one descriptor would otherwise never stop."""
    fd = a.flock("job")
    a.mount.cluster.cli("break", "--now", a.lock_name("job"), "--token", b.token("job"))

    def is_lost():
        try:
            os.fsync(fd)
        except OSError as e:
            return e.errno == errno.ESTALE
        return False

    wait_for("the loss", 60, is_lost)
    expect_errno(errno.ESTALE, lambda: fcntl.flock(fd, fcntl.LOCK_EX | fcntl.LOCK_NB), "flock after the loss")


def main(t):
    run_checks((mount_pair(start_cluster(t)), (
        locked_file_reads_as_its_contents, seek_to_the_end_appends,
        descriptor_of_a_free_name_sees_a_later_file, counter_starts_without_a_file,
        sed_edits_a_locked_queue, empty_lock_reads_as_empty_only_for_its_holder,
        other_process_on_the_host_reads_the_report, read_only_holder_without_a_file_reads_its_token,
        holder_through_a_removed_file_reads_no_report, report_of_a_reader_does_not_move_the_end,
        report_from_before_the_lock_is_not_read_under_it, later_read_sees_appended_text, locking_leaves_no_file,
        closing_without_a_lock_leaves_a_file, text_never_releases_a_lock, commands_are_text_in_a_file,
        renew_checks_a_lock_without_a_file, lost_lock_is_not_reported_as_busy)))


if __name__ == "__main__":
    run_case(main)

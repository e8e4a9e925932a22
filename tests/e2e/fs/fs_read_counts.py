"""Inspecting a lock costs one read for each system call that needs one, and still shows the latest change."""
import fcntl
import os
import re
import subprocess
import time
from pathlib import Path

from directory_queries import queries_during
from file_readers import by_read, by_sendfile, opened
from gate import gated
from lock_files import CREATE
from mountlib import NOBODY, acquire, fails, in_child, say, take

OPTIONS = None
QUIET = "dircache=1h,allow_other"  # Directories then cause no reads of their own.
ROUNDS = 30  # A stale result needs a change within 10 ms of a lookup, so each check is repeated.


def check_reads(gate, action, wanted):
    """A caller that is descheduled for 10 ms costs another read, so the best attempt counts."""
    deadline, counts = time.monotonic() + 60, [len(queries_during(gate, action))]
    while counts[-1] > wanted and time.monotonic() < deadline:
        counts.append(len(queries_during(gate, action)))
    assert counts[-1] == wanted, f"{min(counts)} reads instead of {wanted}"


def shows_report(*command, user=None):
    def run():
        assert b"token=" in subprocess.check_output(command, user=user, group=user, timeout=60)
    return run


def test_cat_and_grep_of_a_lease_cost_two_reads():
    with gated(QUIET) as (m, other, gate):
        take(other.path("remote"))
        take(m.path("own"))
        for path in m.path("remote"), m.path("own"), m.path(".holdfast", "locks", "remote"):
            for user in None, NOBODY:
                check_reads(gate, shows_report("cat", path, user=user), 2)
                check_reads(gate, shows_report("grep", "token=", path, user=user), 2)


def test_cat_of_a_locked_name_costs_a_third_read_for_fstat():
    """The holder can write to the file between the reader's open, fstat and read."""
    with gated(QUIET) as (m, other, gate), opened(other.path("job"), CREATE) as holder:
        fcntl.flock(holder, fcntl.LOCK_EX)
        for user in None, NOBODY:
            check_reads(gate, shows_report("cat", m.path("job"), user=user), 3)


def test_stat_and_listxattr_cost_one_read():
    with gated(QUIET) as (m, other, gate):
        take(other.path("job"))
        for call in os.stat, os.listxattr:
            # This user sees another mode than root, so the kernel may no longer cache the attributes.
            check_reads(gate, lambda: in_child(lambda: call(m.path("job")), NOBODY), 1)
            check_reads(gate, lambda: call(m.path("job")), 1)


def test_long_listing_looks_up_each_lock_once():
    def n_listxattr():
        metrics = Path(m.path(".holdfast", "metrics")).read_text("utf-8")
        return sum(map(int, re.findall(r'(?mi)^holdfast_mount_operations_total\{\w+="listxattr".* (\d+)$', metrics)))

    def list_locks():
        assert len(subprocess.check_output(["ls", "-l"], cwd=m.dir, timeout=60).splitlines()) == 1 + n_locks

    n_locks = 30
    with gated(QUIET) as (m, other, gate):
        for i in range(n_locks):
            take(other.path(f"job{i}"))
        list_locks()
        # Newer versions of ls call listxattr(2) for every file.  Older ones request two attributes of the first.
        n_further = n_listxattr() or 2
        deadline = time.monotonic() + 60
        while (n_reads := sum(map(bool, queries_during(gate, list_locks)))) > n_locks + n_further:
            assert time.monotonic() < deadline, f"{n_reads} reads for {n_locks} locks"


def test_eviction_during_a_long_listing_costs_no_reads():
    """The kernel discards the attributes of a LOOKUP if it evicts any inode of the mount meanwhile."""
    def stat_all():
        for name in names:
            os.stat(m.path(name))

    names = [f"job{i}" for i in range(500)]
    with gated(QUIET) as (m, other, gate):
        for name in names:
            take(other.path(name))
        # A delay of 10 ms costs another read, so the best attempt counts.
        deadline = time.monotonic() + 60
        while (n_reads := sum(map(bool, queries_during(gate, stat_all)))) > 1.04 * len(names):
            assert time.monotonic() < deadline, f"{n_reads} reads for {len(names)} locks"


def test_open_and_read_see_the_latest_note():
    with gated(QUIET) as (m, other, _):
        take(other.path("job"))
        for path in m.path("job"), m.path(".holdfast", "locks", "job"):
            for i in range(ROUNDS):
                os.stat(path)
                say(other.path("job"), f"before {i}")
                with opened(path) as fd:
                    assert by_sendfile(fd).endswith(b"note=before %d\n" % i)
                with opened(path) as fd:
                    say(other.path("job"), f"after {i}")
                    with opened(f"/proc/self/fd/{fd}") as reopened:
                        assert by_sendfile(reopened).endswith(b"note=after %d\n" % i)
                    assert by_read(fd).endswith(b"note=after %d\n" % i)


def test_fstat_sees_a_release_that_the_mount_knows_of():
    with gated(QUIET) as (m, other, _):
        for _ in range(ROUNDS):
            take(m.path("own"))
            with opened(m.path("own")) as fd:
                say(m.path("own"), "release")
                assert os.fstat(fd).st_nlink == 0
            take(other.path("remote"))
            with opened(m.path("remote")) as fd:
                os.unlink(other.path("remote"))
                with fails("ENOENT"):
                    os.read(fd, 4096)
                assert os.fstat(fd).st_nlink == 0


def test_fstat_sees_what_a_holder_has_just_written():
    with gated(QUIET) as (m, other, _):
        for i in range(ROUNDS):
            with opened(other.path(f"job{i}"), CREATE) as locked, \
                    opened(other.path(f"job{i}.pid"), CREATE | os.O_EXCL) as lock_file:
                fcntl.flock(locked, fcntl.LOCK_EX)
                for name, holder in (f"job{i}", locked), (f"job{i}.pid", lock_file):
                    with opened(m.path(name)) as fd:
                        os.write(holder, b"1234\n")
                        assert os.fstat(fd).st_size == 5, name


def test_listxattr_sees_the_latest_lock():
    with gated(QUIET) as (m, other, _):
        Path(other.path("file")).write_bytes(b"text")
        with opened(other.path("file")) as holder:
            for _ in range(ROUNDS):
                assert not os.listxattr(m.path("file"))
                fcntl.flock(holder, fcntl.LOCK_EX)
                assert os.listxattr(m.path("file"))
                with opened(m.path("file")) as fd:
                    fcntl.flock(holder, fcntl.LOCK_UN)
                    assert not os.listxattr(fd)


def test_private_report_stays_private():
    def read_all():
        for path in m.path("private"), m.path(".holdfast", "locks", "private"):
            for method in by_read, by_sendfile:
                with fails("EACCES", "EINVAL"), opened(path) as fd:
                    assert method(fd) == b"", "another user has read the report"
                    by_read(fd)

    with gated(QUIET) as (m, other, _):
        os.chmod(other.dir, 0o777)  # Every user may then open the lease, in order to wait for it.
        os.close(acquire(other.path("private"), 0o600))
        os.stat(m.path("private"))
        for _ in range(ROUNDS):
            shows_report("cat", m.path("private"))()
            in_child(read_all, NOBODY)

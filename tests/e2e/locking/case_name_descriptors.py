#!/usr/bin/python3
"""On a default mount, a descriptor of a name keeps its lock, its inode number and its writes to its own file."""
# seconds: 3
import errno
import fcntl
import itertools
import os
import subprocess

from cluster import check, equal, expect_errno, run_case
from two_hosts import expect_locked, mount_pair, run_checks, start_cluster, try_lock, wait_level


def lock_stays_with_the_remaining_name(a, b):
    def rename(name):
        a.rename(name, name + ".moved")

    def replace(name):
        a.write("new", b"new")
        a.rename("new", name)

    for lock, remove, gone in itertools.product((fcntl.flock, fcntl.lockf), (a.unlink, rename, replace), (0, 1)):
        names = [f"{lock.__name__}-{remove.__name__}-{gone}{suffix}" for suffix in ("", ".bak")]
        held = a.open(names[0], os.O_CREAT | os.O_RDWR)
        try_lock(held, lock)
        number = os.fstat(held).st_ino
        os.write(held, b"one")
        a.link(*names)
        remove(names[gone])
        kept = names[1 - gone]
        other = b.open(kept)
        expect_locked(other, f"lock of {kept}", lock)
        os.fsync(held)
        os.write(held, b"two")
        equal((os.fstat(held).st_ino, os.stat(a.path(kept)).st_ino), (number, number), f"st_ino of {kept}")
        b.flock(names[gone])
        lock(held, fcntl.LOCK_UN)
        equal(b.read(kept), b"onetwo", kept)
        try_lock(other, lock)


def waiter_follows_the_remaining_name(a, b):
    held = a.flock("job")
    waiter = b.queue("job", b.open("job"))
    a.link("job", "kept")
    a.unlink("job")
    equal(b.report("kept")["waiters"], "1", "waiters under the remaining name")
    a.close(held)
    waiter.result(60)
    expect_locked(a.open("kept"), "flock after the handoff")


def vacated_name_is_independent_of_the_lock(a, _):
    a.flock("temporary")
    a.link("temporary", "first")
    a.unlink("temporary")
    a.write("temporary", b"text")
    a.rename("temporary", "second")


def name_that_another_mount_holds_stays(a, b):
    fcntl.flock(b.flock("job"), fcntl.LOCK_SH)
    expect_errno(errno.EBUSY, lambda: a.rename("job", "other"), "rename")
    fcntl.flock(a.open("job"), fcntl.LOCK_SH)
    a.link("job", "link")
    expect_errno(errno.EBUSY, lambda: a.unlink("job"), "unlink")
    a.unlink("link")
    equal(b.report("job")["holders"], "2", "holders")


def removed_name_does_not_reach_its_successor(a, b):
    for host, text, n_others in itertools.product((a, b), (b"", b"old"), (0, 1)):
        name = f"{host.mount.name}-{len(text)}-{n_others}"
        old = [a.flock(name), *(a.open(name) for _ in range(n_others))]
        os.write(old[0], text)
        a.unlink(name)
        expect_errno(errno.ESTALE, lambda: os.write(old[0], b"A"), f"write to the removed {name}")
        new = host.flock(name)
        os.write(new, b"BBBB")
        expect_errno(errno.ESTALE, lambda: os.fsync(old[0]), f"fsync of {name}")
        for fd in old[1:]:
            os.fsync(fd)
        for fd in old:
            expect_errno(errno.ESTALE, lambda: os.write(fd, b"A"), f"write to {name}")
            expect_errno(errno.ESTALE, lambda: os.ftruncate(fd, 1), f"ftruncate of {name}")
        fcntl.flock(old[0], fcntl.LOCK_UN)
        fcntl.flock(new, fcntl.LOCK_UN)
        equal(b.read(name), b"BBBB", name)


def removed_name_can_be_locked_again(a, b):
    fd = a.flock("job")
    a.unlink("job")
    check(a.mount.kill_daemon(), "the mount has no daemon")
    equal(os.fstat(fd).st_nlink, 0, "the link count")
    expect_errno(errno.ESTALE, lambda: os.write(fd, b"text"), "write")
    expect_errno(errno.ESTALE, lambda: os.fchmod(fd, 0o600), "fchmod")
    try_lock(fd)
    check(os.path.samestat(os.fstat(fd), os.stat(a.path("job"))), "fstat and stat differ")
    os.write(fd, b"text")
    os.fsync(fd)
    expect_locked(b.open("job"), "flock on the other mount")


def holder_removes_the_name_after_its_file_is_gone(a, b):
    fd = a.flock("job")
    os.write(fd, b"old")
    a.write("new", b"new")
    a.rename("new", "job")
    a.unlink("job")
    try_lock(fd)
    a.unlink("job")
    equal(b.names(), [], "the directory")


def process_locks_the_successor_of_its_removed_name(a, b):
    try_lock(a.open("job", os.O_CREAT | os.O_RDWR), fcntl.lockf)
    a.unlink("job")
    try_lock(a.open("job", os.O_CREAT | os.O_RDWR), fcntl.lockf)
    a.link("job", "link")
    a.unlink("link")
    expect_locked(b.open("job"), "flock on the other mount")


def descriptor_of_a_lease_does_not_reach_the_next_lease(a, b):
    a.create("job")
    old = a.open("job")
    a.unlink("job")
    a.create("job", b"second")
    for text in (b"first", b"release"):
        expect_errno(errno.ESTALE, lambda: os.write(old, text), f"write of {text!r}")
    equal(b.report("job")["note"], "second", "the note")


def truncation_reaches_a_file_of_another_mount(a, b):
    fd = a.open("job", os.O_CREAT | os.O_RDWR)
    os.ftruncate(fd, 0)
    equal(b.names(), [], "the directory")
    b.write("job", b"text")
    os.ftruncate(fd, 0)
    equal(b.read("job"), b"", "the contents")


def holder_removes_a_link_of_another_mount(a, b):
    a.flock("job")
    b.link("job", "link")
    a.unlink("link")
    expect_locked(b.open("job"), "flock on the other mount")


def waiter_of_a_renamed_lease_writes_to_the_old_name(a, b):
    a.create("job", b"renew\n")  # The rename would otherwise turn the lease into a file.
    fd = b.open("job")
    waiter = b.queue("job", fd)
    a.rename("job", "moved")
    waiter.result(60)
    b.open("moved")
    a.unlink("moved")
    os.write(fd, b"text")
    fcntl.flock(fd, fcntl.LOCK_UN)
    equal((a.names(), a.read("job")), (["job"], b"text"), "the directory and the contents")


def waiter_of_a_renamed_lease_locks_the_old_name_again(a, b):
    a.create("job", b"renew\n")
    fd = b.open("job")
    waiter = b.queue("job", fd)
    a.rename("job", "moved")
    waiter.result(60)
    os.write(fd, b"text")
    os.stat(b.path("moved"))
    b.unlink("job")
    try_lock(fd)
    expect_locked(a.open("job"), "flock on the other mount")


def waiter_can_write_after_the_holder_removes_the_name(a, _):
    a.flock("job")
    fd = a.open("job")
    waiter = a.queue("job", fd)
    a.unlink("job")
    waiter.result(60)
    check(os.path.samestat(os.fstat(fd), os.stat(a.path("job"))), "fstat and stat differ")
    os.write(fd, b"text")
    os.fchmod(fd, 0o600)
    os.fsync(fd)


def waiter_behind_a_lease_keeps_its_inode_number(a, b):
    def expect_number(when):
        equal((os.fstat(fd).st_ino, os.fstat(a.open("job")).st_ino), (number, number), f"st_ino {when}")

    token = b.acquire_by_name("job")
    fd = a.open("job")
    number = os.fstat(fd).st_ino
    waiter = a.queue("job", fd)
    b.release_by_name("job", token)
    waiter.result(60)
    expect_number("after the grant")
    a.write("job", b"text")
    check(a.mount.kill_daemon(), "the mount has no daemon")
    expect_number("after a write and a restart")
    a.link("job", "kept")
    a.unlink("job")
    expect_locked(b.open("kept"), "flock of the remaining name")


def holder_that_waited_behind_a_lease_sets_attributes(a, b):
    for field, change in (("st_mode", os.fchmod), ("st_mtime", lambda fd, value: os.utime(fd, (value, value)))):
        token = b.acquire_by_name(field)
        fd = a.open(field)
        waiter = a.queue(field, fd)
        b.release_by_name(field, token)
        waiter.result(60)
        change(fd, 0o100640)
        expect_locked(b.open(field), f"flock after the change of {field}")
        fcntl.flock(fd, fcntl.LOCK_UN)
        equal(getattr(os.stat(b.path(field)), field), 0o100640, field)


def holder_that_shares_a_lease_can_write(a, b):
    b.mount.cluster.cli("acquire", b.lock_name("job"), "--shared", "--ttl", "10m")
    fd = a.open("job")
    fcntl.flock(fd, fcntl.LOCK_SH)
    os.write(fd, b"text")
    check(b"note=text" in b.read("job"), "the report lacks the holder's note")


def holder_removes_a_name_that_has_lost_its_file(a, b):
    token = b.acquire_by_name("job")
    fd = a.open("job")
    waiter = a.queue("job", fd)
    b.release_by_name("job", token)
    waiter.result(60)
    os.write(fd, b"text")
    b.unlink("job")
    a.unlink("job")
    b.create("job")


def attributes_of_a_removed_name_do_not_reach_its_successor(a, b):
    for host, text in itertools.product((a, b), (b"", b"new")):
        name = f"{host.mount.name}-{len(text)}"
        old = [a.flock(name), a.open(name)]
        a.unlink(name)
        os.write(host.flock(name), text)
        os.stat(a.path(name))
        for fd in old:
            expect_errno(errno.ESTALE, lambda: os.fchmod(fd, 0o600), f"fchmod of {name}")
            expect_errno(errno.ESTALE, lambda: os.utime(fd, (1, 1)), f"futimens of {name}")
        os.chmod(a.path(name), 0o640)
        os.utime(a.open(name))


def close_under_a_new_name_releases_the_fcntl_lock(a, b):
    for give_name in (a.link, a.rename):
        name = give_name.__name__
        try_lock(a.open(name + ".old", os.O_CREAT | os.O_RDWR), fcntl.lockf)
        fd = a.open(name, os.O_CREAT | os.O_RDWR)
        give_name(name + ".old", name)
        a.close(fd)
        try_lock(b.open(name))


def unlink_releases_all_of_the_callers_locks_of_the_name(a, b):
    fds = []
    for _ in range(2):
        fds.append(a.open("job", os.O_CREAT | os.O_RDWR))
        os.write(fds[-1], b"text")
        a.unlink("job")
    for fd in (*fds, a.open("job", os.O_CREAT | os.O_RDWR)):
        fcntl.flock(fd, fcntl.LOCK_SH)
    a.unlink("job")
    try_lock(b.open("job", os.O_CREAT | os.O_RDWR))


def lock_of_a_renamed_file_does_not_pin_its_old_name(a, b):
    fd = a.open("job", os.O_CREAT | os.O_RDWR)
    os.write(fd, b"text")
    b.rename("job", "moved")
    try_lock(fd)
    b.write("job", b"other")
    a.rename("job", "other")
    expect_locked(b.open("moved"), "flock of the renamed file")


def waiter_pins_a_name_only_while_it_is_there(a, b):
    held, fd = b.flock("job"), a.open("job")
    os.write(held, b"text")
    os.stat(a.path("job"))
    waiter = a.queue("job", fd)
    b.rename("job", "moved")
    b.write("job", b"other")
    a.rename("job", "while-waiting")
    a.flock("job")
    a.link("job", "linked-while-waiting")
    a.unlink("job")
    b.close(held)
    waiter.result(60)
    b.write("job", b"other")
    a.rename("job", "while-holding")
    expect_locked(b.open("moved"), "flock of the renamed file")

    removed = a.open("pinned", os.O_CREAT | os.O_RDWR)
    os.write(removed, b"text")
    a.unlink("pinned")
    a.write("pinned", b"other")
    held = a.flock("pinned")
    waiter = a.queue("pinned", removed)
    expect_errno(errno.EBUSY, lambda: a.rename("pinned", "free"), "rename of an awaited name")
    a.link("pinned", "link")
    expect_errno(errno.EBUSY, lambda: a.unlink("pinned"), "unlink of an awaited name")
    a.close(held)
    waiter.result(60)


def waiters_keep_their_order_when_the_file_is_removed(a, b):
    held, fd = a.flock("job"), b.open("job")
    first = b.queue("job", fd)
    os.write(held, b"pid")
    later = b.open("job")  # The lookup binds the first waiter's descriptor.
    second = b.queue("job", later, position=2)
    a.unlink("job")
    first.result(60)
    check(not second.done(), "both waiters have the lock")
    b.close(fd)
    second.result(60)


def truncation_reaches_a_lease_that_has_become_a_file(a, b):
    lease = b.open("job", os.O_CREAT | os.O_EXCL | os.O_RDWR)
    os.write(lease, b"text")
    fd = a.open("job")
    expect_errno(errno.EPERM, lambda: os.ftruncate(fd, 2), "ftruncate of the lease")
    try_lock(lease)
    fcntl.flock(lease, fcntl.LOCK_UN)
    os.ftruncate(fd, 2)
    equal(b.read("job"), b"te", "the contents")


def fstat_shows_a_file_that_was_stored_through_another_inode(a, _):
    for store, n_links in (a.link, 2), (a.rename, 1):
        name = store.__name__
        a.flock(name)
        fd = a.open(name)
        a.unlink(name)  # Later lookups of the name find another inode.
        try_lock(fd)
        os.fstat(fd)  # The kernel caches the attributes of the name.
        store(name, name + ".new")
        os.chmod(a.path(name + ".new"), 0o604)
        equal((os.fstat(fd).st_nlink, os.fstat(fd).st_mode & 0o777), (n_links, 0o604), f"links and mode after {name}")


def fstat_shows_a_link_that_a_lookup_has_found(a, b):
    a.write("data", b"text")
    fd = a.open("job", os.O_CREAT | os.O_RDWR)
    os.fstat(fd)
    b.link("data", "job")
    os.stat(a.path("job"))
    equal(os.fstat(fd).st_nlink, 2, "the link count")


def waiter_of_a_removed_name_does_not_pin_a_later_link(a, b):
    first, fd = a.flock("job"), a.open("job")
    held = b.open("job")
    remote = b.queue("job", held)
    a.unlink("job")
    remote.result(60)
    a.close(first)
    second = a.open("job")
    holder = a.queue("job", second)
    waiter = a.queue("job", fd, position=2)
    b.close(held)
    holder.result(60)
    os.write(second, b"text")
    a.link("job", "kept")
    a.unlink("job")
    expect_locked(b.open("kept"), "flock of the remaining name")
    a.close(second)
    waiter.result(60)
    name = "job" if "job" in b.names() else "kept"
    expect_locked(b.open(name), "flock after the handoff")
    os.write(fd, b"next")
    fcntl.flock(fd, fcntl.LOCK_UN)
    equal(b.read(name), b"next", "the file that the waiter has locked")


def descriptor_does_not_lock_a_link_of_its_removed_file(a, b):
    held, fd = a.flock("job"), b.open("job")
    os.write(held, b"text")
    a.link("job", "link")
    for name in "job", "link":
        os.stat(b.path(name))
    a.unlink("link")
    a.unlink("job")
    a.flock("job")
    expect_errno(errno.ESTALE, lambda: fcntl.flock(fd, fcntl.LOCK_EX), "flock beside the holder of the opened name")


def holder_that_waited_behind_a_lease_keeps_its_mode(a, b):
    b.create("job")
    fd = a.open("job")
    mode = os.fstat(fd).st_mode
    waiter = a.queue("job", fd)
    b.unlink("job")
    waiter.result(60)
    shown = subprocess.check_output(["stat", "--cached=never", "--format=%f", "-"], stdin=fd)
    equal(int(shown, 16), mode, "st_mode after the grant")


def main(t):
    c = start_cluster(t)
    wait_level(c, 8)
    both = [lock_stays_with_the_remaining_name, waiter_behind_a_lease_keeps_its_inode_number,
            holder_that_waited_behind_a_lease_sets_attributes]
    names = [waiter_follows_the_remaining_name, vacated_name_is_independent_of_the_lock,
             name_that_another_mount_holds_stays, removed_name_does_not_reach_its_successor,
             removed_name_can_be_locked_again, waiter_can_write_after_the_holder_removes_the_name,
             holder_removes_the_name_after_its_file_is_gone, process_locks_the_successor_of_its_removed_name,
             descriptor_of_a_lease_does_not_reach_the_next_lease, truncation_reaches_a_file_of_another_mount,
             holder_removes_a_link_of_another_mount, waiter_of_a_renamed_lease_writes_to_the_old_name,
             waiter_of_a_renamed_lease_locks_the_old_name_again,
             attributes_of_a_removed_name_do_not_reach_its_successor, close_under_a_new_name_releases_the_fcntl_lock,
             unlink_releases_all_of_the_callers_locks_of_the_name, lock_of_a_renamed_file_does_not_pin_its_old_name,
             truncation_reaches_a_lease_that_has_become_a_file, holder_that_shares_a_lease_can_write,
             waiter_pins_a_name_only_while_it_is_there, waiters_keep_their_order_when_the_file_is_removed,
             fstat_shows_a_file_that_was_stored_through_another_inode, fstat_shows_a_link_that_a_lookup_has_found,
             waiter_of_a_removed_name_does_not_pin_a_later_link, descriptor_does_not_lock_a_link_of_its_removed_file,
             holder_that_waited_behind_a_lease_keeps_its_mode]
    files = [holder_removes_a_name_that_has_lost_its_file]
    run_checks((mount_pair(c), both + names), (mount_pair(c, "files"), both + files))


if __name__ == "__main__":
    run_case(main)

"""A reader of a lock that is renamed before the first read gets the whole report or ENOENT, never an empty text."""
import itertools
import os

from races import check_all, racing

OPTIONS = None


def test_first_read_after_a_rename_returns_a_report_or_enoent():
    def check(is_remote):
        a, b = race.hosts()
        holder = b if is_remote else a
        holder.create("job", b"renew\n")  # Otherwise the rename turns the lease into a file.
        fd = a.open("job", os.O_RDONLY)
        os.rename(holder.path("job"), holder.path("moved"))
        race.settle()
        try:
            assert b"token=" in os.read(fd, 4096)
        except FileNotFoundError:
            assert is_remote, "the reader's own mount has renamed the lock"

    with racing("ttl=10m") as race:
        check_all(check, itertools.product((False, True)))

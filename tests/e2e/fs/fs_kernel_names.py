"""The kernel repeats every LOOKUP that overlaps a CREATE in its directory and gets ENOENT.

The mount relies on this rule (fs/report/cache/absent_name.h).  These tests check the running kernel, without
Holdfast."""
import contextlib
import errno
import os

from blocking_calls import Call, start_until_locked_out
from cluster import wait_for
from free_names import CALLS, create
from races import attempt, check_all
from raw_fuse import RawFuse

OPTIONS = None


def overlaps_of(fs, call, is_cached):
    """Reply ENOENT to each LOOKUP of a call.  Return for each one whether a CREATE arrived before that reply."""
    overlaps, creators = [], []
    if is_cached:
        create(fs.path("job"))
    fs.held_name = "job"
    caller = Call(attempt, call, fs.path("job"))
    while wait_for(lambda: fs.held or not caller.is_alive()) and fs.held:
        lookup = fs.held.pop()
        assert lookup.thread == caller.native_id
        other = f"other{len(overlaps)}"
        creators.append(start_until_locked_out(create, fs.path(other)))
        overlaps.append(other in fs.created)
        fs.reply(lookup.unique, errno.ENOENT)
    for thread in caller, *creators:
        thread.returned()
    return overlaps


def test_last_lookup_of_a_call_excludes_a_create():
    def check(name, is_cached):
        with contextlib.closing(RawFuse()) as fs:
            overlaps = overlaps_of(fs, CALLS[name].function, is_cached)
        assert overlaps and not overlaps[-1], overlaps
        assert is_cached or not any(overlaps), overlaps

    check_all(check, [(name, is_cached) for name in CALLS if not CALLS[name].needs_source
                      for is_cached in (False, True)])


def test_revalidation_admits_a_create_and_is_repeated():
    with contextlib.closing(RawFuse()) as fs:
        create(fs.path("job"))
        fs.held_name = "job"
        caller = Call(attempt, os.stat, fs.path("job"))
        wait_for(lambda: fs.held)
        Call(create, fs.path("other")).returned()
        fs.reply(fs.held.pop().unique, errno.ENOENT)
        wait_for(lambda: fs.held)
        assert fs.held[0].thread == caller.native_id
        fs.reply(fs.held.pop().unique, errno.ENOENT)
        assert caller.returned() == "ENOENT"

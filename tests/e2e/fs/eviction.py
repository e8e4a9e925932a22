"""The two ways in which a mount evicts an unused name from the kernel's cache (fs/report/watch/inotify.h)."""
import os

from cluster import wait_for
from mountlib import BUILD, Mount
from remembered_names import saved_records


class ProbingMount(Mount):
    """A mount whose kernel refuses FUSE_NOTIFY_PRUNE, so that a thread of the daemon looks up each name instead."""

    def argv(self):
        asan = os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"
        return ["env", f"LD_PRELOAD={BUILD}/tests/e2e/no_prune.so", f"ASAN_OPTIONS={asan}", *super().argv()]

    def n_refusals(self):
        return self.process.text().count("no_prune: refused")


def is_remembered(mount, name):
    return any(name.encode() in record for record in saved_records(mount))


def wait_forgotten(mount, name):
    """Look up an existing name, and wait until its eviction has made the daemon forget it."""
    os.stat(mount.path(name))
    wait_for(lambda: not is_remembered(mount, name))

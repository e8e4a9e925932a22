"""The name of a busy directory never resolves to a directory that has lost it."""
import os

from directory_queries import keep_using, queries_during, use
from gate import gated
from mountlib import fails

OPTIONS = None
DIRCACHE = "dircache=1h"


def inode(m, *names):
    return os.stat(m.path(*names)).st_ino


def test_changes_on_another_host_are_visible():
    with gated(DIRCACHE) as (m, other, _):
        os.makedirs(other.path("a", "b"))
        keep_using(m, 0.3, "a", "b")
        os.rmdir(other.path("a", "b"))
        with fails("ENOENT"):
            inode(m, "a", "b")

        keep_using(m, 0.3, "a")
        os.rename(other.path("a"), other.path("moved"))
        with fails("ENOENT"):
            inode(m, "a")

        os.mkdir(other.path("new"))
        replacement = inode(other, "new")
        keep_using(m, 0.3, "moved")
        os.rename(other.path("new"), other.path("moved"))
        assert inode(m, "moved") == replacement


def test_changes_on_this_host_are_visible():
    with gated(DIRCACHE) as (m, _, _):
        os.makedirs(m.path("a", "b"))
        keep_using(m, 0.3, "a", "b")
        os.rename(m.path("a"), m.path("moved"))
        with fails("ENOENT"):
            inode(m, "a")
        keep_using(m, 0.3, "moved", "b")
        os.rmdir(m.path("moved", "b"))
        with fails("ENOENT"):
            inode(m, "moved", "b")


def test_each_component_is_looked_up_in_the_cluster():
    with gated(DIRCACHE) as (m, other, gate):
        os.makedirs(other.path("a", "b"))
        keep_using(m, 0.6, "a", "b")
        assert {"a", "a/b"} <= set(queries_during(gate, lambda: use(m, "a", "b")))

"""Busy directories are refreshed in the background."""
import os
import time

from cluster import wait_for
from directory_queries import keep_using, queries_during, use
from gate import gated
from mountlib import fails, in_child

OPTIONS = None
PERIOD_S = 0.2
DIRCACHE = "dircache=200ms"


def test_busy_root_is_refreshed_until_idle():
    with gated(DIRCACHE) as (m, _other, gate):
        def is_refreshed():
            keep_using(m, 2 * PERIOD_S)
            time.sleep(1.2 * PERIOD_S)
            return queries_during(gate, lambda: use(m)) == ["absent"]

        wait_for(is_refreshed)
        wait_for(lambda: not queries_during(gate, lambda: time.sleep(2 * PERIOD_S)))


def test_no_refresh_without_a_cache_or_after_a_short_use():
    for options in ("dircache=0", "dircache=1h"):
        with gated(options) as (m, _other, gate):
            keep_using(m, 0.1)
            assert not queries_during(gate, lambda: time.sleep(0.3))


def test_remote_chmod_of_a_busy_directory():
    with gated(DIRCACHE + ",allow_other") as (m, other, _gate):
        def is_denied():
            with fails("EACCES"):
                os.stat(m.path("d", "absent"))

        os.mkdir(other.path("d"), 0o755)
        keep_using(m, 2 * PERIOD_S, "d")
        os.chmod(other.path("d"), 0o700)
        keep_using(m, PERIOD_S + 0.05, "d")  # The kernel rounds its timeout up to clock ticks.
        in_child(is_denied, uid=65534)

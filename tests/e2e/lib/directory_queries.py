"""Use a directory, and observe the queries that this causes."""
import os
import time


def use(m, *directory):
    assert not os.path.exists(m.path(*directory, "absent"))


def keep_using(m, seconds, *directory):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        use(m, *directory)
        time.sleep(0.01)


def queries_during(gate, action):
    before = len(gate.queried)
    action()
    return gate.queried[before:]

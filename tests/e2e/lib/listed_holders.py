"""Read how the CLI shows a lock's holder."""
import contextlib
import json

from cluster import equal, wait_for
from screen import Screen


def listed(c, name, what="holds"):
    """Wait until the lock has a holder or waiter, and return the first."""
    return wait_for(f"{what} of {name}", 60,
                    lambda: json.loads(c.cli("show", name, "--json", ok=False).stdout or "{}").get(what))[0]


def on_terminal(t, c, width, *words):
    with contextlib.closing(Screen([t.program("holdfast"), *words, "--cluster", c.addresses()], width=width)) as s:
        equal(s.end(words[0]), 0, f"exit status of {words[0]}")
        return s.text().strip().splitlines()

#!/usr/bin/python3
"""One process of a team in the soak test.  It calls one mount or gateway with new names until it is terminated.

    team_client.py --team NAME --uid N --forms FORM,... --rate N --log FILE
                   (--mount DIR --program FILE | --gateway HOST:PORT --login FILE)

A form is a method in team_calls.py.  The log has a line of JSON for each call: a Record of team_outcomes.py."""
import argparse
import itertools
import json
import os
import time
from pathlib import Path

from team_calls import LIMITED, GatewayCalls, MountCalls, outcome_of

LIMITED_PAUSE_S = 0.25  # A leak reaches its limit quickly, and then retries without using much CPU time.


def main() -> None:
    parser = argparse.ArgumentParser(usage=__doc__)
    for name in ("team", "forms", "log"):
        parser.add_argument("--" + name, required=True)
    for name in ("mount", "program", "gateway", "login"):
        parser.add_argument("--" + name)
    parser.add_argument("--uid", type=int, required=True)
    parser.add_argument("--rate", type=float, required=True)
    options = parser.parse_args()
    calls = (MountCalls(options.mount, options.team, options.program) if options.mount else
             GatewayCalls(options.gateway, options.team, Path(options.login).read_text().strip()))
    with open(options.log, "ab", buffering=0) as log:
        os.setgroups([])
        os.setgid(options.uid)
        os.setuid(options.uid)
        due = time.monotonic()
        for number, form in enumerate(itertools.cycle(options.forms.split(","))):
            outcome = outcome_of(getattr(calls, form), f"order-{os.getpid()}-{number}")
            now = time.monotonic()
            log.write(json.dumps([now, form, outcome, calls.holds]).encode() + b"\n")
            calls.holds.clear()
            # After a fault, the client catches up by at most a second.
            due = max(due + (LIMITED_PAUSE_S if outcome == LIMITED else 1 / options.rate), now - 1)
            time.sleep(max(0, due - now))


if __name__ == "__main__":
    main()

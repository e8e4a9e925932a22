"""Checks the history of the cluster's users that user_client.py records.

No rule depends on a duration.  A gateway that is cut off keeps its copy of the users, so the checker demands the
refusal of an ended password only where the gateway has shown that its copy is newer than the end.
"""
import collections
import json
import os
from dataclasses import dataclass

FILE_NAME = "users.jsonl"
FOREVER = 1 << 62
ACCEPTED = (200, 403, 409)  # Statuses that only an authenticated caller gets.


@dataclass(eq=False)
class Change:
    """One `holdfast user` command.  With an unknown outcome, it can take effect at any later time."""
    verb: str  # add, set, rotate, finish or remove.
    user: str
    outcome: str  # ok, refused or unknown.
    begin: int
    end: int
    login: int = 0  # The number of the password that the command printed.

    def __post_init__(self):
        if self.outcome == "unknown":
            self.end = FOREVER


@dataclass(eq=False)
class Probe:
    """One request to a gateway."""
    login: int
    gateway: str
    status: int
    begin: int
    end: int
    is_outside: bool = False  # The lock is outside the user's paths.
    is_final: bool = False  # The faults and changes are over, and the gateway's copy is current.


def possible_end(birth, changes):
    """Return the earliest time at which a command can have ended the password of `birth`."""
    later = [c for c in changes if c is not birth and c.outcome != "refused" and c.end >= birth.begin]
    rotations = [c for c in later if c.verb == "rotate"]
    times = [c.begin for c in later if c.verb == "remove"]
    times += [max(c.begin, r.begin) for c in later if c.verb == "finish" for r in rotations if c.end >= r.begin]
    return min(times, default=FOREVER)


def certain_end(birth, changes):
    """Return the time by which the password of `birth` has certainly ended."""
    done = [c for c in changes if c.outcome == "ok"]
    adds = [c for c in changes if c.verb == "add" and c.outcome != "refused"]

    def ends_it(removal):
        # A rotation needs an existing user, so it precedes the removal unless an add can lie between them.
        return removal.begin >= birth.end or birth.verb == "rotate" and not any(
            add.end >= removal.begin and add.begin <= birth.end for add in adds)

    rotations = [c for c in done if c.verb == "rotate" and c.begin >= birth.end]
    times = [max(c.end, birth.end) for c in done if c.verb == "remove" and ends_it(c)]
    times += [c.end for c in done if c.verb == "finish" and any(r.end <= c.begin for r in rotations)]
    return min(times, default=FOREVER)


def find_violations(changes, probes):
    """Return a message for each probe with a wrong status."""
    by_user = collections.defaultdict(list)
    for change in changes:
        by_user[change.user].append(change)
    births = {c.login: c for c in changes if c.login}
    earliest = {login: possible_end(c, by_user[c.user]) for login, c in births.items()}
    latest = {login: certain_end(c, by_user[c.user]) for login, c in births.items()}
    known_until = collections.defaultdict(int)  # By gateway: it knows every change that had ended by this time.
    rejected = set()
    wrong = []
    events = sorted([(p.begin, 0, i) for i, p in enumerate(probes)] + [(p.end, 1, i) for i, p in enumerate(probes)])
    for _, is_response, i in events:
        p = probes[i]
        if is_response:
            if p.status == 401:
                rejected.add((p.gateway, p.login))
            if p.status in ACCEPTED:
                known_until[p.gateway] = max(known_until[p.gateway], births[p.login].begin)
            continue
        has_ended = latest[p.login] < (FOREVER if p.is_final else known_until[p.gateway])
        if p.status == 401 and p.end < earliest[p.login]:
            fault = "a valid login got 401"
        elif p.status in ACCEPTED and (has_ended or (p.gateway, p.login) in rejected):
            fault = "an ended login worked"
        elif p.status in (200, 409) and p.is_outside:
            fault = "a login reached a lock outside its paths"
        elif p.status == 403 and not p.is_outside and p.end < earliest[p.login]:
            fault = "a login was denied its own path"
        else:
            continue
        wrong.append(f"{fault}: {p}; the user's changes: {by_user[births[p.login].user]}")
    return wrong


def check_directory(directory):
    """Return the lines of a summary and the violations.  Both are empty for a run without users."""
    path = os.path.join(directory, FILE_NAME)
    if not os.path.exists(path):
        return [], []
    with open(path, encoding="ascii") as f:
        rows = [json.loads(line) for line in f if line.endswith("\n")]
    changes = [Change(**row) for row in rows if "verb" in row]
    probes = [Probe(**row) for row in rows if "status" in row]

    def counts(values):
        return ", ".join(f"{value}: {n}" for value, n in sorted(collections.Counter(values).items()))

    summary = [f"changes of users: {counts(f'{c.verb} {c.outcome}' for c in changes)}",
               f"statuses of logins (0 is no response): {counts(p.status for p in probes)}"]
    return summary, find_violations(changes, probes)

"""Checks the calls of the soak test's teams: locks exclude, healthy clients succeed, and leaks stay at a limit."""
import itertools
from collections.abc import Collection, Sequence
from typing import NamedTuple

from team_calls import HELD, LIMITED, OK, UNAVAILABLE, Hold

GAP_S_MAX = 120  # Enough for several attempts of the rarest form, each of which can meet a fault.
SUCCESS_SHARE_MIN = 0.95
OVERLAPS_SHOWN = 5


class Record(NamedTuple):
    time: float
    form: str
    outcome: str
    holds: Sequence[Hold] = ()


def unexpected(records: Sequence[Record], allowed: Collection[str]) -> list[str]:
    bad = [record for record in records if record.outcome not in allowed]
    return [f"{len(bad)} calls failed for a reason other than a fault, first {bad[0].form}: {bad[0].outcome}"] \
        if bad else []


def gaps(records: Sequence[Record], forms: Collection[str], outcome: str, begin: float, end: float) -> list[str]:
    """Report each form that never has this outcome, or lacks it for too long."""
    problems = []
    for form in sorted(set(forms)):
        times = [record.time for record in records if (record.form, record.outcome) == (form, outcome)]
        gap = max(later - earlier for earlier, later in itertools.pairwise([begin, *times, end]))
        if not times or gap > GAP_S_MAX:
            problems.append(f"no call of {form} had the outcome '{outcome}' for {gap:.0f} s")
    return problems


def check_healthy(records: Sequence[Record], forms: Collection[str], begin: float, end: float) -> list[str]:
    # Try-locks are not fair: a process can find the batch lock held many times in a row, and is still being served.
    records = [record._replace(outcome=OK) if record.outcome == HELD else record for record in records]
    problems = unexpected(records, (OK, UNAVAILABLE)) + gaps(records, forms, OK, begin, end)
    n_succeeded = sum(record.outcome == OK for record in records)
    if n_succeeded < SUCCESS_SHARE_MIN * len(records):
        problems.append(f"only {n_succeeded} of {len(records)} calls succeeded")
    return problems


def check_exclusion(records: Sequence[Record]) -> list[str]:
    """Check the records of all processes of one team.  Without contention, the check would prove nothing."""
    holds = sorted(Hold(*hold) for record in records for hold in record.holds)
    problems = [f"two processes held {later.name} at {later.begin:.3f} s" for earlier, later in
                itertools.pairwise(holds) if earlier.name == later.name and later.begin < earlier.end][:OVERLAPS_SHOWN]
    if not holds or all(record.outcome != HELD for record in records):
        problems.append("the processes never competed for a batch lock")
    return problems


def check_buggy(records: Sequence[Record], forms: Collection[str], begin: float, end: float) -> list[str]:
    # The machine's speed decides when the leaks first reach a limit, so only later gaps count.
    begin = next((record.time for record in records if record.outcome == LIMITED), begin)
    problems = unexpected(records, (OK, UNAVAILABLE, LIMITED)) + gaps(records, forms, LIMITED, begin, end)
    leaked = {record.form for record in records if record.outcome == OK}
    return problems + [f"no call of {form} leaked anything" for form in sorted(set(forms) - leaked)]

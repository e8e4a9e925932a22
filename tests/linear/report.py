"""What a run shows at its end: the table, and of a failure the smallest part of a history that fails."""
import collections
import time

import linearize
import run_jobs
import safety
import small_files
from history import FOREVER, MS

KINDS = ("acquire", "renew", "release", "rename", "read", "check", "write", "look", "remove", "make", "unmake")
OUTCOMES = ("ok", "refused", "unknown")


def count_table(history):
    lines = ["| operation | " + " | ".join(OUTCOMES) + " |", "|---|--:|--:|--:|"]
    for kind in KINDS:
        of_kind = [op for op in history.ops if op.kind == kind]
        if of_kind:
            counts = [sum(op.outcome == o for op in of_kind) for o in OUTCOMES]
            lines.append(f"| {kind} | " + " | ".join(map(str, counts)) + " |")
    return lines


def times(counts):
    return ", ".join(f"{name} {number(n)}" for name, n in sorted(counts.items())) or "none"


def number(n):
    return f"{n:,}".replace(",", " ")


def summary(history, wrong, kinds, title):
    """A table of what happened, as Markdown.  `kinds`: the faults that were wanted."""
    styles = collections.Counter(op.by for op in history.ops)
    faults = collections.Counter(f.name for f in history.faults)
    begin, end = span(history)
    return [f"| {title}{(end - begin) / 60e9:.1f} minutes | |",
            "|---|---|",
            f"| operations judged: {number(len(history.ops))} | {times(styles)} |",
            f"| faults: {number(len(history.faults))} | {times(faults)} |",
            f"| faults that never happened | {', '.join(k for k in kinds if k not in faults) or 'none'} |",
            f"| lines of what is wrong | {len(wrong) or 'none'} |"]


def span(history):
    """From the first call to the last; in ns."""
    return (min((op.inv for op in history.ops), default=0), max((op.inv for op in history.ops), default=0))


def judge_all(history, groups):
    return {name: linearize.judge(ops, history.ends, history.drift)
            for name, ops in sorted(groups.items())}


def smallest(ops, history, verdict, seconds=30):
    """Few operations that still fail at the same answer: parts are left out, large ones first, as long
    as that is so (A. Zeller, R. Hildebrandt, Simplifying failure-inducing input, 2002)."""
    end = time.monotonic() + seconds
    part = [op for op in ops if op.inv <= verdict.at]
    # A token is always inexplicable without the acquire that may have got it.
    tokens = {verdict.op.token, *(t for t, _ in verdict.op.tokens)} - {0}
    clients = {verdict.op.client, verdict.op.owner, *(c for _, c in verdict.op.tokens)}
    needed = {op.id for op in part if op.token in tokens or op.client in clients and (
        op.kind == "acquire" and op.outcome != "refused" and not op.token or
        op.kind == "rename" and op.outcome == "unknown")}

    def fails(some):
        v = linearize.judge(some, history.ends, history.drift)
        return not v.good and v.op is verdict.op

    # All that belongs to one hold goes together, or what is left fails for another reason.
    holds = {}
    for op in part:
        if op.id not in needed and op is not verdict.op:
            n = op.n if op.kind in ("acquire", "read") else op.of or op.token
            holds.setdefault((op.client, n), []).append(op)
    units = list(holds.values())
    fixed = [op for op in part if op.id in needed or op is verdict.op]

    def together(some):
        return sorted(fixed + [op for unit in some for op in unit], key=lambda op: op.inv)

    size = max(1, len(units) // 2)
    while time.monotonic() < end:
        at, before = 0, len(units)
        while at < len(units) and time.monotonic() < end:
            rest = units[:at] + units[at + size:]
            if fails(together(rest)):
                units = rest
            else:
                at += size
        if size == 1 and len(units) == before:
            break
        size = max(1, size // 2)
    part = together(units)
    return part


def failure(name, ops, history, verdict):
    """The readable story of a lock that failed."""
    part = smallest(ops, history, verdict)
    origin = min(op.inv for op in part)
    lines = [f"{name}: NOT linearizable{'' if verdict.certain else ' (search cut: not proven)'}; "
             f"nothing explains the answer marked >, at {origin / 1e9:.6f} s + "
             f"{(verdict.at - origin) / MS:.3f} ms",
             "  the fewest operations that show it (the others left out):"]
    for op in part:
        lines.append(("> " if op is verdict.op else "  ") + op.text(origin))
    lines.append("  before it the lock was, as far as could be told: " + "; or ".join(verdict.states))
    for f in history.faults:
        if f.begin <= verdict.at and f.end >= origin:
            end = "-" if f.end == FOREVER else f"{(f.end - origin) / 1e6:.3f}"
            lines.append(f"  fault {(f.begin - origin) / 1e6:11.3f} .. {end:>11s} ms  {f.name} {f.text}")
    return lines


def judge(history):
    """(lines of the table, lines of what is wrong)"""
    groups = history.locks()
    wrong = safety.judge(history, groups) + small_files.judge(history) + run_jobs.judge(history)
    for name, v in judge_all(history, groups).items():
        if not v.good:
            wrong += failure(name, groups[name], history, v)
    begin, end = span(history)
    gap, at = safety.longest_gap(history.ops, begin, end)
    return count_table(history) + [
        "", f"longest time without a grant: {gap / 1e9:.2f} s (at {(at - begin) / 1e9:.1f} s "
        f"of {(end - begin) / 1e9:.0f} s)"], wrong

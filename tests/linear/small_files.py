"""Check the history of each small file, using the results that its clients recorded (small_files.c):

- A read returns text that was written, and not overwritten between the end of that write and the read.
- A missing name was removed or never written.
- O_EXCL succeeds only for a missing name and fails only for an existing one.  No other client writes or
  creates that name while its creator holds it.

Each result needs an earlier operation that explains it, with no conflicting operation definitely in between.  This can
miss a violation that depends on the order of several operations, but unique texts make that rare.
"""
from history import FOREVER, MS

STYLE = "file"
FREE, HELD, ANY = "", "(held)", "(anything)"


class Step:
    """The state after an operation: a text, FREE or HELD."""

    def __init__(self, op, value):
        self.op, self.value, self.inv, self.resp = op, value, op.inv, op.resp


def left_by(op):
    if op.outcome == "refused":
        return None
    value = {"write": op.keys.get("text"), "remove": FREE, "unmake": FREE, "make": HELD}.get(op.kind)
    return None if value is None else Step(op, value)


def seen_by(op):
    """Return the file state that an operation's result implies, or None."""
    if op.kind == "look" and op.outcome == "ok":
        return FREE if "free" in op.keys else HELD if "held" in op.keys else op.keys.get("text")
    if op.kind == "make" and op.outcome != "unknown":
        return FREE if op.outcome == "ok" else ANY
    if op.kind == "remove" and op.why == "gone":
        return FREE
    return None


def fits(step, seen):
    # A lease can also expire, and a held file can also have contents.
    if seen == FREE:
        return step.value in (FREE, HELD)
    return step.value != FREE if seen in (ANY, HELD) else step.value == seen


def judge_name(ops):
    steps = [s for s in map(left_by, ops) if s]
    sure = [s for s in steps if s.value != HELD and s.op.outcome == "ok" and s.op.kind != "unmake"]
    for op in ops:
        seen = seen_by(op)
        if seen is None:
            continue
        last = max((s.inv for s in sure if s.resp < op.inv), default=-1)
        if seen == FREE and last < 0:
            continue
        if not any(s.op is not op and fits(s, seen) and s.inv <= op.resp and s.resp >= last for s in steps):
            yield f"{op.lock}: nothing explains: {op.text()}"


def judge_makers(ops):
    """Check that a creator holds its file until it requests the removal or the lease expires by its own clock."""
    ends = {(op.client, op.of): op.inv for op in ops if op.kind == "unmake"}
    for made in ops:
        if made.kind != "make" or made.outcome != "ok":
            continue
        end = min(ends.get((made.client, made.n), FOREVER), made.inv + made.ttl - made.ttl // 128 - 5 * MS)
        for op in ops:
            if op is not made and op.kind in ("make", "write") and op.outcome == "ok" and \
                    op.inv > made.resp and op.resp < end:
                yield f"{op.lock}: {made.client} has made it and has it still: {op.text()}"


def judge(history):
    """Return a message for each violation."""
    names = {}
    for op in history.ops:
        if op.by == STYLE:
            names.setdefault(op.lock, []).append(op)
    return [line for ops in names.values() for judge_one in (judge_name, judge_makers) for line in judge_one(ops)]

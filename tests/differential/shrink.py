"""Reduce a failing sequence to a short one that fails in the same way."""
from collections.abc import Callable, Iterator
from dataclasses import replace

from steps import Sequence, Step


def simpler_steps(step: Step) -> Iterator[Step]:
    if step.op == "open":
        label, path, flags, *mode = step.args
        words = flags.split("|")
        for word in words[1:]:
            yield step._replace(args=(label, path, "|".join(other for other in words if other != word), *mode))
    elif step.args[-1:] in (("wait",), ("RENAME_NOREPLACE",)):
        yield step._replace(args=step.args[:-1])


def candidates(steps: list[Step]) -> Iterator[list[Step]]:
    size = len(steps) // 2
    while size > 0:
        for start in reversed(range(0, len(steps), size)):
            yield steps[:start] + steps[start + size:]
        size //= 2
    for index, step in enumerate(steps):
        for simpler in simpler_steps(step):
            yield [*steps[:index], simpler, *steps[index + 1:]]


def shrink(sequence: Sequence, still_fails: Callable[[Sequence], bool]) -> Sequence:
    """Return a sequence from which no single step, flag or user can be removed."""
    for index in reversed(range(len(sequence.steps))):  # One pass removes most steps with few trials.
        if still_fails(shorter := replace(sequence, steps=sequence.steps[:index] + sequence.steps[index + 1:])):
            sequence = shorter
    while True:
        smaller = [replace(sequence, steps=steps) for steps in candidates(sequence.steps)]
        smaller += [replace(sequence, users={name: user for name, user in sequence.users.items() if name != omitted})
                    for omitted in sequence.users]
        failing = next(filter(still_fails, smaller), None)
        if failing is None:
            return sequence
        sequence = failing

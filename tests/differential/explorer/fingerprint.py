"""Decide which states the explorer treats as equal.

A fingerprint has all fields of the predicted state, except those that differ between two runs of one sequence.  A new
field of the model therefore distinguishes states without a change here.  Merging too many states hides faults, so the
fingerprint also has a History.
"""
import dataclasses
import itertools
import os
from collections.abc import Iterator
from typing import NamedTuple

import state as disk
from call import LOCKING
from default import objects as model
from default.disk import Ownership
from default.model import Model
from explorer.scenes import NAMES, WITH_LOCK_FILE, Scene
from steps import INITIAL_PROCESSES, Step

Prediction = Model | disk.State  # For default mounts and for `files` mounts.
IGNORED_FIELDS = {"number", "serial", "inode", "path", "pin", "note_end"}


def descriptions(state: Prediction, process: str) -> dict[str, object]:
    """Return the open file descriptions of a process by their labels."""
    descriptors = state.processes[process].descriptors if process in state.processes else {}
    return {label: d.description if isinstance(d, disk.Descriptor) else d for label, d in descriptors.items()}


class History:
    """What a mount can remember although it must not affect a result.

    Without it, a renamed lease would equal a lease that was created under the other name, and a descriptor that has
    locked and unlocked would equal a new one."""

    def __init__(self) -> None:
        self.names: dict[object, list[str]] = {}  # A description's name at its open and at its first lock request.
        self.requests: dict[object, set[str]] = {}  # The kinds of locks that a description has requested.
        self.seen: dict[tuple[str, str], object] = {}  # The file that a process has last found at a name.

    def record(self, state: Prediction, step: Step) -> None:
        if step.op != "break":
            for name in {*NAMES, *WITH_LOCK_FILE} & set(step.args):
                self.seen[step.process, name] = state.names.get(name)
        if (d := descriptions(state, step.process).get(step.args[0])) is None:
            return
        if step.op == "open":
            self.names[d] = [step.args[1]]
        elif step.op in LOCKING and step.args[1] != "unlock":
            if d not in self.requests and isinstance(d, model.Description):
                self.names[d].append(d.name)
            self.requests.setdefault(d, set()).add(step.op)


class Order(NamedTuple):
    """The order in which a fingerprint lists names, processes and each process's descriptors."""
    names: tuple[str, ...]
    processes: tuple[str, ...]
    direction: int = 1


class Encoder:
    """Converts a state to nested lists, in which positions in an Order replace names and identities."""

    def __init__(self, scene: Scene, state: Prediction, history: History, order: Order) -> None:
        self.scene, self.state, self.history, self.order = scene, state, history, order
        self.open = [list(descriptions(state, name).values())[::order.direction] for name in order.processes]
        # The open descriptions get their numbers first, so that the order of a set of locks does not matter.
        self.objects = list(itertools.chain(*self.open))
        self.numbers = {d: number for number, d in enumerate(self.objects)}

    def encode_state(self) -> str:
        state, names = self.state, self.order.names
        roots = [[state.names.get(name) for name in names], self.open]
        for process, opened in zip(self.order.processes, self.open):
            roots.append([self.history.seen.get((process, name)) for name in names] if opened else None)
        if isinstance(state, Model):
            roots += [state.lost, state.ended, state.expired]
            # This set affects only the command words, and would multiply the states of the other scenes.
            roots.append(state.commanded if self.scene.has_move("renew", "keep", "release") else None)
        encoded = [self.encode(roots)]
        for each in self.objects:  # The list grows while its members are encoded.
            encoded.append(self.encode(list(self.fields(each).values())))
        return repr(encoded)

    def encode(self, value: object) -> object:
        if value is None or isinstance(value, int):
            return value
        if isinstance(value, str):
            return self.order.names.index(value) if value in self.order.names else value
        if isinstance(value, (list, tuple)):
            return [self.encode(member) for member in value]
        if isinstance(value, set):
            return sorted(repr(self.encode(member)) for member in value)
        if isinstance(value, (model.Process, disk.Process)):
            return self.order.processes.index(value.name)
        assert dataclasses.is_dataclass(value), value
        if value not in self.numbers:
            self.numbers[value] = len(self.objects)
            self.objects.append(value)
        return self.numbers[value]

    def mounts(self, mounts: set[int]) -> list[bool]:
        return [INITIAL_PROCESSES[process] in mounts for process in self.order.processes]

    def fields(self, x: object) -> dict[str, object]:
        fields = {key: value for key, value in vars(x).items() if key not in IGNORED_FIELDS}
        if isinstance(x, (model.Description, disk.Description)):
            fields |= {"names": self.history.names.get(x), "requests": self.history.requests.get(x)}
        elif isinstance(x, model.File):
            fields |= {"relocked_by": self.mounts(x.relocked_by), "ownership": Ownership.of(x.path),
                       "size": os.stat(x.path).st_size}
        elif isinstance(x, disk.File):
            fields |= {"moved_by": self.mounts(x.moved_by), "attributes": x.attributes._replace(inode=0)}
        elif isinstance(x, model.Lock):
            fields |= {"descriptions": list(dict.fromkeys(x.descriptions)), "bytes": sorted(x.bytes.items())}
        return fields


def equivalent_orders(scene: Scene) -> Iterator[Order]:
    """Yield the orders that swap only names, descriptors or processes that have the same role in the scene."""
    def roles(processes: tuple[str, ...]) -> list[object]:
        return [(scene.moves[process], scene.users.get(process)) for process in processes]

    for processes in itertools.permutations(scene.moves):
        if roles(processes) == roles(tuple(scene.moves)):
            for names in itertools.permutations(NAMES) if scene.names == NAMES else (scene.pair,):
                for direction in (1, -1)[:scene.descriptors_max]:
                    yield Order(names, processes, direction)


def fingerprint(scene: Scene, state: Prediction, history: History) -> str:
    """Return a text that changes whenever the state does."""
    return Encoder(scene, state, history, Order(scene.pair, tuple(scene.moves))).encode_state()


def canonical_fingerprint(scene: Scene, state: Prediction, history: History) -> str:
    """Return the same text for all states that differ only by a swap of names, descriptors or processes."""
    return min(Encoder(scene, state, history, order).encode_state() for order in equivalent_orders(scene))

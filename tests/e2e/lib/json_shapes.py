"""Check the CLI's JSON output against holdfast-json(5)."""
import os
import re
import shlex

from cluster import check, equal

E2E = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
PAGE = os.path.join(E2E, "..", "..", "packaging", "man", "holdfast-json.5")
PLAIN = {"integer": int, "string": str, "boolean": bool, "time": str}


def read_page():
    """{shape: {field: type}}; "member list, add" are two shapes."""
    shapes, names = {}, []
    with open(PAGE, encoding="utf-8") as f:
        lines = f.read().split(".SH COMMANDS")[1].replace("\\-", "-").splitlines()
    for before, line in zip(lines, lines[1:]):
        if line.startswith(".SS "):
            first, *others = line[4:].split(", ")
            group = first.rsplit(" ", 1)[0] + " " if " " in first else ""
            names = [first, *(group + other for other in others)]
            shapes.update({name: {} for name in names})
        elif before == ".TP":
            fields, kind = shlex.split(line)[1:]
            for name in names:
                shapes[name].update(dict.fromkeys(fields.strip().split(", "), kind))
    return shapes


SHAPES = read_page()
SEEN = set()


def judge(value, kind, where):
    """Check a value against its documented type."""
    if kind.endswith(" or null"):
        if value is None:
            return
        kind = kind[:-len(" or null")]
    if kind.startswith("array of "):
        check(isinstance(value, list), f"{where}: {value!r} is not an array")
        for i, item in enumerate(value):
            judge(item, kind[len("array of "):], f"{where}[{i}]")
    elif kind.startswith("object of "):
        for name, item in value.items():
            judge(item, kind[len("object of "):], f"{where}.{name}")
    elif kind in PLAIN:
        check(type(value) is PLAIN[kind], f"{where}: {value!r} is no {kind}")
        if kind == "time":
            pattern = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d" + (r"\.\d{3}Z" if where.startswith("history") else "Z|-")
            check(re.fullmatch(pattern, value), f"{where}: {value!r} is not a timestamp")
    else:
        judge_object(value, kind, where)


def judge_object(value, shape, where):
    check(isinstance(value, dict), f"{where}: {value!r} is not an object")
    for name, kind in SHAPES[shape].items():
        if name in value:
            judge(value[name], kind.removeprefix("optional "), f"{where}.{name}")
            SEEN.add((shape, name))
        else:
            check(kind.startswith("optional "), f"{where} has no {name}")
    unknown = sorted(value.keys() - SHAPES[shape].keys() - {"format"})
    equal(unknown, [], f"{where}: fields that {os.path.basename(PAGE)} does not describe")

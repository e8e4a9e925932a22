#!/usr/bin/python3
"""Check that a man page describes exactly the options of its program.

    test_man_options.py PROGRAM PAGE

PROGRAM --help has the options in its left column, made from the table that the program parses by; of
`holdfast`, `help --json` has those of all commands.  PAGE must describe each of them once, in the section
OPTIONS, with the same argument.

Exit status: 0 if the options match, or 1 with each difference on standard output.
"""
import json
import os
import re
import shlex
import subprocess
import sys

from cross_build import runnable

WIDTH = 80  # The terminal width that --help must fit.


def read_help(text):
    """Return the options that --help lists."""
    options, is_list = set(), False
    for line in text.splitlines():
        is_list = is_list or line.startswith(("Options", "  -"))
        row = re.match(r" {2}(\S+(?: \S+)*)(?:  |$)", line)
        if row and is_list:
            options.update(row[1].split(", "))
    return options


def read_table(table):
    """Return the options that `holdfast help --json` lists."""
    options = set()
    for option in [*table["options"], *(o for c in table["commands"] for o in c["options"])]:
        argument = " " + option["argument"] if option["argument"] else ""
        options.update(option[name] + argument for name in ("option", "short") if name in option)
    return options


def output(*argv):
    return subprocess.run(argv, check=True, capture_output=True, text=True, timeout=60).stdout


def plain(line):
    """Return the text of a line of roff."""
    line = re.sub(r"\\f.", "", line).replace(r"\-", "-")
    macro = re.match(r"\.([BIR]{1,2}) ", line)
    if macro is None:
        return line
    return (" " if len(macro[1]) == 1 else "").join(shlex.split(line[macro.end():]))


def read_page(text):
    """Return a list of the options that a man page describes."""
    options, section, lines = [], "", text.splitlines()
    for before, line in zip(lines, lines[1:]):
        if before.startswith(".SH "):
            section = before[4:]
        if section == "OPTIONS" and re.match(r"\.T[PQ]\b", before):
            options += plain(line).split(", ")
    return options


def compare(program, page):
    """Yield a message for each difference."""
    text = output(program, "--help")
    with open(page, encoding="utf-8") as f:
        described = read_page(f.read())
    options = read_help(text)
    if os.path.basename(program) == "holdfast":
        table = json.loads(output(program, "help", "--json"))
        options = read_table(table)
        text += "".join(output(program, "help", *command["command"].split()) for command in table["commands"])
    program, page = os.path.basename(program), os.path.basename(page)
    if not options:
        yield f"{program} --help lists no options."
    for option in sorted(options - set(described)):
        yield f"{page} does not describe '{option}', which {program} has."
    for option in sorted(set(described) - options):
        yield f"{page} describes '{option}', which {program} does not have."
    for option in sorted({option for option in described if described.count(option) > 1}):
        yield f"{page} describes '{option}' more than once."
    for line in text.splitlines():
        if len(line) > WIDTH:
            yield f"the help of {program} has a line of more than {WIDTH} columns: {line.strip()}"


def main():
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    differences = list(compare(runnable(sys.argv[1]), sys.argv[2]))
    for sentence in differences:
        print(sentence)
    return 1 if differences else 0


if __name__ == "__main__":
    sys.exit(main())

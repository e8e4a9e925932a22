"""Rows of example_table.py for the one-line examples of all pages, which this module finds by itself.

A line keeps its options.  Its first lock becomes `job`, and its command ./work.  Lines that are then equal share a row.
"""
import re
import shlex

from example_table import EVERY_EVENT, ROOT, SCRIPT, Example, blocks, only

PAGES = ["README.md", *(path for path in sorted(ROOT.glob("docs/**/*.md")) if path.parent.name != "internals")]
OPTIONS_WITH_VALUE = ("--wait", "--at-least", "--at-most", "--limit", "--count", "--grace", "--ttl", "--note")
# The minimum hold time must outlast a check, and the others must pass during one.
DURATIONS = {"--at-least": "10m", "--grace": "5s", "--wait": "$WAIT_S"}


def run_row(arguments):
    words, options, n_locks = iter(shlex.split(arguments)), {}, 0
    for word in words:
        if word.startswith("--"):
            options[word] = next(words) if word in OPTIONS_WITH_VALUE else ""
        else:
            n_locks += 1
    if "--note" in options:  # The page takes it from an argument of its script.
        options["--note"] = "v42"
    if "--any" in options:  # The pool has no spare lock, so a busy `job` blocks the command.
        n_locks = int(options.get("--count", 1))
    options |= {name: value for name, value in DURATIONS.items() if options.get(name, "0") != "0"}
    locks = ["./locks"] if "--tree" in options else [f"./locks/job{number or ''}" for number in range(n_locks)]
    code = " ".join(["exec holdfast run", *(f"{name} {value}" for name, value in options.items()), *locks, "-- ./work"])
    return {"code": code, "lock": ".holdfast" if "--tree" in options else "job", "waits": options.get("--wait") != "0",
            "lingers": "--at-least" in options, "stops_work": True, "tier": "interop" if options else "e2e"}


def flock_row(options):
    return {"code": f"flock {options}locks/job ./work", "waits": "-n" not in options}


def lease_row(text):
    return {"code": f"(set -C; echo {text} >locks/job) && ./work && echo release >locks/job", "waits": False,
            "expires": EVERY_EVENT, "notices_loss": True, "tier": "interop"}


def wait_row(directory):
    return {"code": f"./work 9<>/locks/{directory}/job"}


PATTERNS = {"run": (r"holdfast run (.*?) -- ", run_row), "flock": (r"\bflock ((?:-\w (?:\d+ )?)*)\w*/", flock_row),
            "lease": (r"\( ?set -C; echo (.*?) ?>", lease_row), "wait": (r"\w 9<>\S*/(\.wait=\w+)/", wait_row)}


def examples():
    code = "".join(block for page in PAGES for block in blocks(page))
    for name, (pattern, to_row) in PATTERNS.items():
        rows = {row["code"]: row for row in map(to_row, re.findall(pattern, code))}
        for number, row in enumerate(rows.values(), 1):
            yield Example(f"{name}-line-{number}", SCRIPT, **row)

    code = only(blocks("docs/guides/containers.md"), "holdfast acquire").replace("./job.sh", "./work")
    code = code.replace(" job ", ' "$LOCK" ').replace("a:7100 --tls /certs", '"$NODES"')
    yield Example("acquire", SCRIPT, code, "interop", waits=False, expires=("SIGINT", "SIGTERM", "SIGKILL"),
                  notices_loss=True, hides_failure=True)

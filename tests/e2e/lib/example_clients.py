"""Rows of example_table.py for the manual's programs that use a client library.

The statement that runs under the lock becomes a call of work().  The lock's name and the time to wait come from the
environment variables LOCK and WAIT_S.
"""
import re

from cluster import equal
from example_table import CLIENT, DRIVERS, ELECTION, Example, blocks, only

GUIDE = "docs/guides/client-libraries.md"
NAME = r'"(jobs|api|deploy|service)/\w+"'
SUBSTITUTIONS = {
    "py": {NAME: "LOCK", r'wait=(60|float\("inf"\))': "wait=WAIT_S", r'print\("skipped"\)': "raise SystemExit(1)",
           r"\bprint\(": "work(", r"\bwhile not": "if not",
           r"lock_any\(gpus, count=2": "lock_any([LOCK, LOCK + '2'], count=2", r"lock_any\(gpus": "lock_any([LOCK]"},
    "cjs": {NAME: "process.env.LOCK", "wait: 60": "wait: Number(process.env.WAIT_S)", r"console\.log": "await work"},
    "go": {NAME: "lockName", r"time\.Minute": "waitSeconds() * time.Second",
           r"fmt\.Println\((.*)\)": r"work(fmt.Sprint(\1))"},
}


def row(name, code, **fields):
    suffix = name.rpartition(".")[2]
    for pattern, replacement in SUBSTITUTIONS[suffix].items():
        code = re.sub(pattern, replacement, code)
    if suffix != "go":
        code = (DRIVERS / f"client_work.{suffix}").read_text() + code
    # Only Python turns SIGINT into an exception.
    expires = ("SIGTERM", "SIGKILL") if suffix == "py" else ("SIGINT", "SIGTERM", "SIGKILL")
    return Example(name, CLIENT, code, "interop", expires=expires, notices_loss=True, **fields)


def examples():
    programs = [block for page in ("README.md", GUIDE, ELECTION) for block in blocks(page)
                if re.search(r"Client\(|holdfast\.New\(", block) and ".watch(" not in block]
    pool = only(programs, "lock_any")
    head, *uses = re.split(r"^(?=with )", pool, flags=re.M)
    equal(len(uses), 2, "the number of examples of pools")
    for number, code in enumerate([*(code for code in programs if code != pool), *(head + use for use in uses)], 1):
        suffix = "go" if "package main" in code else "cjs" if "require(" in code else "py"
        yield row(f"client{number}.{suffix}", code, waits="wait" in code.lower(), lingers="at_least" in code)

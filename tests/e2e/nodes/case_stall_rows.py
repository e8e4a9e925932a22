#!/usr/bin/python3
"""Each operation and route has a row in tools/bench/stalls, and each row gets its expected result."""
# seconds: 90
# sanitized: no
import re
import subprocess
from pathlib import Path

from cluster import check, equal, run_case

ROOT = Path(__file__).resolve().parents[3]
STALLS = ROOT / "tools/bench/stalls"


def names(path, begin, end, pattern):
    """Return the matches of `pattern` in a source file, between the first `begin` and the next `end`."""
    found = re.findall(pattern, (ROOT / path).read_text().split(begin)[1].split(end)[0])
    check(found, f"{path} has no match for {pattern} after {begin!r}")
    return found


def operations():
    proto = "raftstore/wire/holdfast.proto"
    bodies = names(proto, "\nmessage ClientFrame {", "}", r"\n    \w+ (\w+) = ")
    listener = "raftstore/listener/listener_admin.c"
    endpoints = names("tools/gateway/core/metrics.h", "enum endpoint_kind {", "}", r"\bENDPOINT_(\w+)")
    groups = {
        "frame": bodies,
        "socket": bodies,
        "query": names(proto, "\nmessage Query {", "}", r"\n    (\w+) = "),
        # The listener treats these specially, because they need no admin right.
        "admin": names(listener, "static bool needs_no_admin_right", "conn_may_admin", r"HF__ADMIN__WHAT__(\w+)"),
        "command": names("raftstore/base/protocol.c", " ops[] = {", "};",
                         r'\{\s*"([\w-]+)",\s*\w+,\s*LOCK_RIGHT_(?!NODE)'),
        "route": map(str.lower, endpoints),
        # The kernel sends INIT once, when the file system is mounted.
        "fuse": set(names("fs/calls/ops/table.c", "struct fuse_lowlevel_ops", "};", r"\.(\w+) = ")) - {"init"},
    }
    return {f"{group}:{name}" for group, members in groups.items() for name in members}


def stalls(t, *options):
    done = subprocess.run([STALLS, t.build, *options], capture_output=True, text=True,
                          timeout=1200, check=False)
    equal(done.returncode, 0, f"the exit status of stalls {' '.join(options)}:\n{done.stderr[-3000:]}")
    return done.stdout.splitlines()


def main(t):
    t.need_fuse()
    rows = [line.split("\t") for line in stalls(t, "--list")]
    covered = {operation for row in rows for operation in row[1:]}
    equal(sorted(operations() - covered), [], "operations without a row in tools/bench/stalls_bench")
    equal(sorted(covered - operations() - {"fuse:init"}), [], "unknown operations in tools/bench/stalls_bench")
    measured = {line.split(" | ")[0][2:] for line in stalls(t, "--small", "--nodes", "1") if line.startswith("| ")}
    equal([row[0] for row in rows if row[0] not in measured], [], "rows that did not run")


if __name__ == "__main__":
    run_case(main)

"""A detector is a test, or one seed of a random test, that fails with a mutation and passes without it.

Its text is a kind followed by arguments, such as "unit lock_lapsed", "explore leases" or "sim --mounts --seed 7".
"""
import os
import re
from pathlib import Path

RECORD = Path(__file__).with_name("detected-by")
HEADER = "# The test or seed that detects each mutation.  `tests/sim/mutations --record` updates this file.\n"
SEEDED = {"sim": "tests/sim/sim", "model": "tests/model/model", "fairness": "tests/model/model_fairness"}
END_TO_END = ("mount", "e2e")
PRODUCT = ["fs/mount.holdfast", "raftstore/node/holdfastd", "tools/holdfast", "tools/gateway/holdfast-gateway"]
# The lines that explain a failure, most specific first.
REASONS = [r"^seed \d+ failed.*?: (.*)", r"(Assertion .* failed)", r"^\[  FAILED  \] (\w+)$",
           r"^(\S*(?:Error|Fail\w*)\b.*)", r"^(FAILED.*)", r"^(failed .*)", r"(\S.*)\s*\Z"]


def is_seeded(detector: str) -> bool:
    return detector.split()[0] in SEEDED


def targets(detector: str) -> list[str]:
    """Return the programs that the detector needs, relative to a build directory."""
    kind, name = detector.split()[:2]
    if kind in END_TO_END:
        return PRODUCT
    if kind == "explore":
        return [*PRODUCT, "tests/differential/differential_worker"]
    return [f"tests/unit/test_{name}" if kind == "unit" else SEEDED[kind]]


def command(detector: str, build: str) -> list[str]:
    """Return the detector's command line, relative to the source tree."""
    kind, *arguments = detector.split()
    if kind in END_TO_END:
        return ["tests/cases", "--no-rebuild", "-C", build, *arguments]
    if kind == "explore":
        return ["tests/differential/explore", build, *arguments]
    program = f"{build}/{targets(detector)[0]}"
    return ["tests/isolate", program] if kind == "unit" else [program, *arguments]


def reason(output: str) -> str:
    """Return one line that explains why a detector failed."""
    output = re.sub(r"^  \| ", "", output, flags=re.MULTILINE)  # tests/cases indents the output of a test.
    matches = (re.search(pattern, output, re.MULTILINE) for pattern in REASONS)
    return next((match[1][:200] for match in matches if match), "no output")


def read_record() -> dict[str, str]:
    """Return the recorded detectors by the names of their mutations."""
    lines = RECORD.read_text("utf-8").splitlines()
    return dict(line.split(maxsplit=1) for line in lines if line and not line.startswith("#"))


def update_record(name: str, detector: str) -> None:
    rows = sorted({**read_record(), name: detector}.items())
    # An interrupted or concurrent run must not find the file empty.
    new = RECORD.with_suffix(f".{os.getpid()}")
    new.write_text(HEADER + "".join(f"{row[0]:27} {row[1]}\n" for row in rows), "utf-8")
    new.replace(RECORD)

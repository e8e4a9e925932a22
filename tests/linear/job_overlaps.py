"""Checks that no two jobs of job_client.py ran concurrently under one lock.  No fault excuses an overlap."""
import json
from pathlib import Path

# The directories exist only on a mount, so a job cannot lock a local file after an unmount.
LOCKS = {style: f"job-{style}/key" for style in ("flock", "lease", "run")}
SUFFIX = ".jobs"


def check_directory(directory: str) -> tuple[list[str], list[str]]:
    """Return the lines of the summary, and a message for each overlap."""
    logs = list(Path(directory).glob("*" + SUFFIX))
    jobs = sorted((json.loads(line) for log in logs for line in log.read_text().splitlines()), key=lambda job: job[2])
    wrong = ["no job has run"] if logs and not jobs else []
    latest: dict[str, tuple[int, str]] = {}
    for style, name, begin, end in jobs:
        other_end, other = latest.get(style, (0, ""))
        if begin < other_end:
            wrong.append(f"{LOCKS[style]}: two jobs ran for {(min(end, other_end) - begin) / 1e6:.0f} ms from "
                         f"{begin / 1e9:.3f} s: {other} and {name}")
        latest[style] = max((other_end, other), (end, name))
    counts = ", ".join(f"{style} {sum(job[0] == style for job in jobs)}" for style in LOCKS)
    return [f"jobs checked for overlaps: {counts}"] if logs else [], wrong

#!/usr/bin/python3
"""The pod examples fail if they are terminated while they wait, and the installer recognizes the packaged units."""
# seconds: 5
# sanitized: no
import re
import subprocess
from pathlib import Path

from cluster import check, run_case

PACKAGING = Path(__file__).resolve().parents[3] / "packaging"


def find(pattern: str, path: str) -> list[str]:
    matches = re.findall(pattern, (PACKAGING / path).read_text())
    check(bool(matches), f"{path} does not contain {pattern}")
    return matches


def terminated_pod_fails() -> None:
    for trap in find(r"'(trap .* TERM);", "kubernetes/mount/README.md"):
        status = subprocess.call(["bash", "--posix", "-c", f"{trap}; kill $$"])
        check(status == 143, f"{trap} exits with status {status}")


def mount_requests_the_documented_cpu() -> None:
    requested = find(r"requests: \{cpu: (\d+)m", "kubernetes/mount/daemonset.yaml")[-1]
    documented = find(r"(\d+)m of CPU", "kubernetes/mount/README.md")[0]
    check(requested == documented and int(requested) >= 250, f"requested: {requested}m; documented: {documented}m")


def installer_finds_only_system_units() -> None:
    script = find(r"unit=\$\(sed -n '([^']*)'", "tarball/install")[0]
    unit = "holdfast-mount@locks.service"
    for parent, expected in ("", unit), ("/system.slice/mounts.slice", unit), ("/user.slice", ""):
        found = subprocess.check_output(["sed", "-n", script], input=f"0::{parent}/{unit}\n", text=True).strip()
        check(found == expected, f"the unit in {parent}/ is {found!r}")


def main(_: object) -> None:
    terminated_pod_fails()
    mount_requests_the_documented_cpu()
    installer_finds_only_system_units()


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""The JUnit tests of the previous release pass with the current Java client."""
# seconds: 30
# released: yes
# sanitized: no
from pathlib import Path

import released
from client_scenarios import start_gateway
from cluster import Test, run_case
from java_checks import run_junit

OBSOLETE = [
    # It checks a private fallback for gateways before 1.0.0, which the client no longer supports.
    "GatewayTest#silentWaitLastsUntilTwoReadinessProbesHaveFailed",
    # It expects a break to free the lock before its holder has stopped.  CHANGELOG.md has the upgrade step.
    "FencedLockTest#acquireAfterALossCompetesWithTheNewHolder",
]


def main(t: Test) -> None:
    tests = Path(released.programs()).parent / "source/tools/clients/java/src/test"
    run_junit(t, start_gateway(t.cluster(1).start(), "plain"), ",!".join(["-Dtest=*Test", *OBSOLETE]), tests=tests)


if __name__ == "__main__":
    run_case(main)

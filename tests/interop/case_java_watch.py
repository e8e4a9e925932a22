#!/usr/bin/python3
"""A Java watch of a healthy cluster reports no outage.  From Java 26 on, an HttpClient's timeout would end it."""
# seconds: 15
# sanitized: no
# newest: openjdk-27-jdk-headless libgoogle-gson-java
import subprocess
import time
from pathlib import Path

from client_scenarios import start_gateway, url_of
from cluster import equal, run_case
from frameworks import in_system
from java_client import JAVA, class_path

QUIET_S = 7  # More than twice the time limit for the start of an event stream.
PROGRAM = """
class Follow {
    public static void main(String[] args) throws Exception {
        try (var client = holdfast.HoldfastClient.create(); var watch = client.watch("leader")) {
            var state = watch.next().orElseThrow();
            while (!state.current()) {
                state = watch.next().orElseThrow();
            }
            System.out.println("locks: " + state.locks().size());
            state = watch.next().orElseThrow();
            System.out.println(state.current() ? "locks: " + state.locks().size() : "outage");
        }
    }
}
"""


def main(t):
    gateway = start_gateway(t.cluster(1).start(), "plain")
    source = Path(t.directory, "Follow.java")
    source.write_text(PROGRAM)
    argv = ["env", f"HOLDFAST_URL={url_of(gateway)}", *JAVA, "-cp", class_path(t.build), str(source)]
    with subprocess.Popen(in_system(t, argv), stdout=subprocess.PIPE, text=True) as program:
        try:
            equal(program.stdout.readline(), "locks: 0\n", "the first state")
            time.sleep(QUIET_S)
            equal(gateway.acquire("leader", "test").status, 200, "the status of the acquire")
            equal(program.stdout.readline(), "locks: 1\n", "the state after a quiet time and an acquire")
        finally:
            program.kill()


if __name__ == "__main__":
    run_case(main)

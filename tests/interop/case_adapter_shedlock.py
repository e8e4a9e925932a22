#!/usr/bin/python3
"""The guide's beans for ShedLock pass the adapters' table in Debian's Spring.

Except in `tests/run newest`, ShedLock's types are test doubles."""
# seconds: 40
# sanitized: no
# newest: openjdk-27-jdk-headless libgoogle-gson-java libspring-context-java
import re
from pathlib import Path

import shedlock
from adapter_table import Row, run_rows
from cluster import Missing, check, run_case
from frameworks import FIXTURES, ROOT, snippet

JARS = [Path(f"/usr/share/java/{name}.jar") for name in
        ("commons-logging", *(f"spring3-{part}" for part in ("core", "beans", "context", "aop", "expression")))]
LOCKS = """
import holdfast.HoldfastClient;
import java.time.Duration;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.context.annotation.Bean;

class Locks {
    %s HoldfastClient client() {
        %s
        return client;
    }

    @Bean LockProvider provider(HoldfastClient client) {
        %s
        return provider;
    }
}
"""


def write_beans(path):
    """Write the class Locks with the guide's statements, and with its annotation for the client."""
    annotation = re.search(r"`(@Bean.*?)`", (ROOT / "docs/guides/frameworks.md").read_text())
    check(annotation, "the guide shows no @Bean annotation for the client")
    changes = {'"shop"': 'System.getProperty("service")', "ofMinutes(1)": 'ofSeconds(Long.getLong("every", 1))'}
    client, provider, period, *_ = snippet("LockProvider", changes).splitlines()
    path.write_text(LOCKS % (annotation[1], client, f"{provider}\n{period}"))
    return path


class ShedLock(Row):
    name = "shedlock"
    first_bean = "scheduler"

    def __init__(self, cluster, gateway):
        super().__init__(cluster, gateway)
        if not all(jar.exists() for jar in JARS):
            raise Missing("Spring", "interop")
        beans = write_beans(Path(self.t.directory, "Locks.java"))
        self.java = shedlock.build(self.t, FIXTURES / "spring/Service.java", beans, jars=JARS)

    def application(self, suffix):
        return super().application(f"{self.first_bean}-first-{suffix}")

    def command(self, app, host, at_least):
        return [*self.java, f"-Dservice={app.name}", "Service", str(at_least), self.first_bean]

    def periodic_command(self, app, host, every):
        return [*self.java, f"-Dservice={app.name}", f"-Devery={every}", "Service", "1", self.first_bean]

    def test_graceful_stop_keeps_the_lock_in_the_other_order_of_the_beans(self):
        self.first_bean = "client"
        self.graceful_stop_keeps_the_lock_until_the_run_ends()


if __name__ == "__main__":
    run_case(lambda t: run_rows(t, ShedLock))

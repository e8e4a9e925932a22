"""Run the Java client's JUnit tests against a gateway."""
import re
import shutil
from pathlib import Path

import java_client
from client_scenarios import url_of
from cluster import Test, check
from gateway import Gateway


def run_junit(t: Test, gateway: Gateway, *arguments: str, tests: Path | None = None) -> Path:
    """Run `mvn package` in a copy of the project, with `tests` instead of src/test.  Return its target directory."""
    url = url_of(gateway)
    project = Path(t.directory, "java")
    shutil.copytree(java_client.PROJECT, project, ignore=shutil.ignore_patterns("target"))
    if tests:
        shutil.rmtree(project / "src/test")
        shutil.copytree(tests, project / "src/test")
    output = java_client.maven(project, Path(t.directory, "repository"), "package", "-DtrimStackTrace=false",
                               f"-DargLine={' '.join(java_client.JVM_OPTIONS)}", *arguments, HOLDFAST_TEST_URL=url)
    check(re.search(r"Tests run: [1-9]", output) and not re.search(r"Skipped: [1-9]", output),
          f"Maven skipped tests: {output}")
    return project / "target"

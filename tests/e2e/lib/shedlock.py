"""Compile the ShedLock provider with the Java client and with ShedLock.

ShedLock's jars are in the directory $HOLDFAST_TEST_SHEDLOCK.  If that is unset, test doubles replace its types."""
import os
from collections.abc import Sequence
from pathlib import Path

from cluster import Test
from frameworks import ADAPTERS, FIXTURES
from java_client import JAVA, JAVAC, class_path, run

SOURCES = FIXTURES / "shedlock"


def build(t: Test, *sources: Path, jars: Sequence[Path] = ()) -> list[str]:
    """Compile the provider, its fixtures and `sources`.  Return the `java` command, without a main class."""
    fixtures = list(SOURCES.rglob("*.java"))
    if directory := os.environ.get("HOLDFAST_TEST_SHEDLOCK"):
        fixtures, jars = list(SOURCES.glob("*.java")), [*jars, *Path(directory).glob("*.jar")]
    classes, libraries = Path(t.directory, "classes"), ":".join([class_path(t.build), *map(str, jars)])
    run([*JAVAC, "-Xlint:all,-path,-classfile", "-Werror", "-cp", libraries, "-d", classes,
         ADAPTERS / "HoldfastLockProvider.java", *fixtures, *sources], classes.parent)
    # ShedLock logs through SLF4J, whose warning about a missing backend the tests would read as a result.
    return [*JAVA, "-Dslf4j.internal.verbosity=ERROR", "-cp", f"{classes}:{libraries}"]

"""Compile the ShedLock provider with the Java client and with test doubles for ShedLock's types."""
from collections.abc import Sequence
from pathlib import Path

from cluster import Test
from frameworks import ADAPTERS, FIXTURES
from java_client import JAVA, JAVAC, class_path, run

SOURCES = FIXTURES / "shedlock"


def build(t: Test, *sources: Path, jars: Sequence[Path] = ()) -> list[str]:
    """Compile the provider, its fixtures and `sources`.  Return the `java` command, without a main class."""
    classes, libraries = Path(t.directory, "classes"), ":".join([class_path(t.build), *map(str, jars)])
    run([*JAVAC, "-Xlint:all,-path", "-Werror", "-cp", libraries, "-d", classes,
         ADAPTERS / "HoldfastLockProvider.java", *SOURCES.rglob("*.java"), *sources], classes.parent)
    return [*JAVA, "-cp", f"{classes}:{libraries}"]

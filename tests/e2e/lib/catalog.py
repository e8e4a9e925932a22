"""The names, subjects and summaries of the end-to-end tests, for tests/cases."""
import difflib
import re
import sys
from dataclasses import dataclass
from pathlib import Path

from cases import TESTS, TIERS, all_cases

E2E = Path(TESTS).resolve() / "e2e"


class UnknownName(Exception):
    pass


@dataclass
class Entry:
    name: str
    path: Path
    group: str  # The subject of a test in the e2e tier, and the tier of any other test.
    summary: str

    def aliases(self) -> set[str]:
        """Return the names that select this test.  Tiers are left to tests/run, which adds other kinds of tests."""
        return {self.name, self.name.partition("-")[0], *({self.group} - set(TIERS))}

    def functions(self) -> list[str]:
        if self.group != "fs":
            return []
        return [f"{self.name}.{name}" for name in re.findall(r"^def (test_\w+)", self.path.read_text("utf-8"), re.M)]


def summary_of(path: Path) -> str:
    """Return the first paragraph of a script's docstring as one line."""
    found = path.exists() and re.match(r'(?:#[^\n]*\n|\n)*r?"""(.*?)(?:\n\n|""")', path.read_text("utf-8"), re.S)
    return " ".join(found[1].split()) if found else ""


def entries() -> list[Entry]:
    found = [Entry(path.stem, path, "fs", summary_of(path)) for path in E2E.glob("fs/fs_*.py")]
    found.append(Entry("chaos", E2E.parent / "chaos", "stress", ""))
    for case in all_cases():
        path = Path(case.path).resolve()
        summary = f"The examples in {case.arguments[0]}." if case.matches("page") else summary_of(path)
        found.append(Entry(case.name, path, path.parent.name if "e2e" in case.tiers else case.tiers[0], summary))
    by_name = {entry.name: entry for entry in found}
    rows = re.findall(r"^(\w+) +(\S+) *(.*)", (E2E / "summaries").read_text("utf-8"), re.M)
    for name, subject, summary in rows:
        entry = by_name.get(name) or sys.exit(f"tests/e2e/summaries: unknown test {name}; remove its line")
        entry.group = entry.group if subject == "-" else subject
        entry.summary = summary or entry.summary
    return sorted(found, key=lambda entry: entry.name)


def groups(tests: list[Entry]) -> dict[str, str]:
    """Return the description of each subject, followed by the tiers."""
    subjects = sorted({entry.group for entry in tests} - set(TIERS))
    return {**{subject: summary_of(E2E / subject / "__init__.py") for subject in subjects},
            **{tier: f"Cases of `tests/run {tier}`." for tier in TIERS}}


def remedy(tests: list[Entry], name: str) -> str:
    if name in TIERS:
        return f"to run this tier, use: tests/run {name}"
    if name and (Path(name) / "build.ninja").exists():
        return f"to choose this build directory, use -C {name}"
    word = Path(name).name.removeprefix("case_").removesuffix(".py")
    known = sorted({alias for entry in tests for alias in entry.aliases()})
    if "test_" in word:
        known += [function for entry in tests for function in entry.functions()]
    near = [*difflib.get_close_matches(word, known, cutoff=0.7), *(alias for alias in known if word and word in alias)]
    if near:
        return "similar names: " + ", ".join(list(dict.fromkeys(near))[:8])
    return "run tests/cases to list all tests"


def select(tests: list[Entry], names: list[str]) -> tuple[list[str], list[str]]:
    """Return the named cases, and the beginnings of the named mount tests' MODULE.FUNCTION."""
    cases, mount_tests = set(), set()
    for name in names:
        path = Path(name).resolve()
        if matches := [entry for entry in tests if name in entry.aliases() or path == entry.path]:
            cases |= {entry.name for entry in matches if entry.group != "fs"}
            # The dot keeps fs_flock from selecting fs_flock_diff.
            mount_tests |= {entry.name + "." for entry in matches if entry.group == "fs"}
        elif ".test_" in name and any(test.startswith(name) for entry in tests for test in entry.functions()):
            mount_tests.add(name)
        else:
            raise UnknownName(f"unknown test '{name}'; {remedy(tests, name)}")
    return sorted(cases), sorted(mount_tests)

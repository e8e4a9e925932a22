"""Find the end-to-end cases and the tiers that they belong to."""
import glob
import os
import re
import sys
from dataclasses import dataclass

from released import RELEASES

TESTS = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
ROOT = os.path.dirname(TESTS)
TIERS = ("smoke", "e2e", "interop", "deploy", "stress")


@dataclass
class Case:
    name: str
    path: str
    arguments: list[str]
    tiers: list[str]

    def command(self, build: str) -> list[str]:
        return [sys.executable, self.path, build, *self.arguments]

    def matches(self, name: str) -> bool:
        """A name without its suffix selects all variants: "stored" selects stored-0.1.0 and stored-0.2.0."""
        return name in (self.name, self.name.partition("-")[0])


def listed_tiers() -> dict[str, list[str]]:
    with open(os.path.join(TESTS, "tiers"), encoding="utf-8") as f:
        rows = [line.split() for line in f if line.strip() and not line.startswith("#")]
    return {name: tiers for name, *tiers in rows}


def variants(path: str) -> dict[str, list[str]]:
    """Return the names and arguments of a script's cases.

    Most scripts are one case.  case_pages.py is one for each page of the manual, and a script with the line
    "# releases: each" is one for each release, whose commit it gets as an argument.  One with "# variants: A B" is
    one for each of these words."""
    name = os.path.basename(path)[len("case_"):-len(".py")]
    if name == "pages":
        pages = glob.glob("*.md", root_dir=ROOT) + glob.glob("docs/**/*.md", root_dir=ROOT, recursive=True)
        return {"page-" + page.removeprefix("docs/").removesuffix(".md").replace("/", "-"): [page]
                for page in sorted(pages)}
    with open(path, encoding="utf-8") as f:
        text = f.read()
    if re.search(r"^# releases: each$", text, re.M):
        return {f"{name}-{version}": [commit] for version, commit in RELEASES.items()}
    if words := re.search(r"^# variants: (.+)$", text, re.M):
        return {f"{name}-{word}": [word] for word in words[1].split()}
    return {name: []}


def scripts(tier: str) -> list[str]:
    return sorted(glob.glob(os.path.join(TESTS, tier, "**", "case_*.py"), recursive=True), key=os.path.basename)


def all_cases() -> list[Case]:
    listed = listed_tiers()
    cases = [Case(name, path, arguments, listed.pop(name, [tier]))
             for tier in TIERS for path in scripts(tier)
             for name, arguments in variants(path).items()]
    paths: dict[str, str] = {}
    for case in cases:
        if paths.setdefault(case.name, case.path) != case.path:
            sys.exit(f"{paths[case.name]} and {case.path} both define the case {case.name}; rename one of them")
    if listed:
        sys.exit(f"tests/tiers: no such case: {', '.join(listed)}")
    if unknown := {tier for case in cases for tier in case.tiers} - set(TIERS):
        sys.exit(f"tests/tiers: no such tier: {', '.join(unknown)}")
    return cases

"""Find the files that a contributor has changed."""
import os
import subprocess
import sys
from pathlib import Path

from runner.job import ROOT


def git(root: Path, *words: str) -> str:
    """Return the command's output, which is empty if it fails."""
    return subprocess.run(["git", "-c", "safe.directory=*", *words], cwd=root, capture_output=True, text=True).stdout


def base_commit(root: Path = ROOT) -> str:
    """Return the commit at which the work has left the main branch, or the revision in HOLDFAST_TEST_BASE."""
    chosen = os.environ.get("HOLDFAST_TEST_BASE")
    for revision in [chosen] if chosen else ["origin/main", "main", "HEAD"]:
        if commit := git(root, "merge-base", "HEAD", revision).strip():
            return commit
    print(f"tests/run: cannot list the changed files: git finds no revision {revision} in {root}; "
          "use a git checkout, and set HOLDFAST_TEST_BASE to one of its commits", file=sys.stderr)
    sys.exit(2)


def changed_files(root: Path = ROOT) -> list[str]:
    """Return the files that were added, modified or deleted since the base commit, whether committed or not."""
    names = git(root, "diff", "-z", "--name-only", "--no-renames", base_commit(root), "--")
    names += git(root, "ls-files", "-z", "--others", "--exclude-standard")
    return sorted(set(names.split("\0")) - {""})

"""Count and print the differences that the explorer finds."""
from collections import Counter

from cluster import check
from failure import Mismatch
from search import print_failure
from steps import Sequence
from trial import Setup


class Findings:
    def __init__(self, setup: Setup, keeps_going: bool) -> None:
        self.setup, self.keeps_going = setup, keeps_going
        self.title = ""  # The current scene and its mount options.
        self.kinds: Counter[str] = Counter()

    def report(self, mismatch: Mismatch, sequence: Sequence) -> None:
        """Print the first difference of each kind in minimized form.  Fail the test unless it keeps going."""
        self.kinds[mismatch.kind] += 1
        if self.kinds[mismatch.kind] == 1:
            print_failure(self.setup, self.title, sequence, mismatch)
        check(self.keeps_going, f"{self.title}: {mismatch}")

    def check_none(self) -> None:
        for kind, count in self.kinds.most_common():
            print(f"{count:9}  {kind}")
        check(not self.kinds, f"{self.kinds.total()} sequences show a difference")

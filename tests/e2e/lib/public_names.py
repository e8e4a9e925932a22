"""Compare public names with their lists in tests/public_names, and add new names to those lists."""
from cluster import Failed

RECORD_COMMAND = "HOLDFAST_TEST_RECORD=1 tests/cases public_names"


def read(path):
    return set(path.read_text("utf-8").splitlines())


def record(path, names):
    """Add the names to the list.  A recorded name is never dropped, even if the product has lost it."""
    path.write_text("".join(f"{name}\n" for name in sorted(read(path) | names)), "utf-8")


def indented(names):
    return "".join(f"\n    {name}" for name in sorted(names))


def compare(path, names):
    """Raise Failed unless the list has exactly these names."""
    recorded, problems = read(path), []
    if recorded - names:
        problems.append(f"{path} has names that the product has lost:{indented(recorded - names)}\n"
                        "Restore them, for example as aliases: docs/compatibility.md promises that every 2.x keeps "
                        "them.  Delete a line by hand only if no release has had that name.")
    if names - recorded:
        problems.append(f"{path} lacks names that the product has:{indented(names - recorded)}\n"
                        f"If every later 2.x is to keep them, record them with `{RECORD_COMMAND}`.  "
                        "Otherwise make them private.")
    if problems:
        raise Failed("\n".join(problems))

"""Downloads from package registries, which a test cannot reach from its own network namespace."""
import os


def online(argv: list[str]) -> list[str]:
    """Return the command line that runs a package manager in the machine's network namespace."""
    outer = os.environ.get("HOLDFAST_TEST_OUTER_NET")
    return ["nsenter", f"--net={outer}", "--", *argv] if outer else argv

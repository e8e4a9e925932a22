"""Parse the code blocks of the manual, and compare actual output with the documented output.

A block's language determines how it is tested:

    ```sh        commands: run with `bash -e`; must succeed
    ```console   a session: lines with "$ " (and "> " for the rest of a command) are run, the lines below each
                 are its output.  Numbers, times, ids and the width of columns may differ, words may not; a
                 line "..." stands for any lines.
                 The exit status is checked only if a nonzero `status` is given.
    SNIPPETS     run by example_table.py, case_client_packages.py, case_frameworks_*.py or case_adapter_*.py
    NOT_RUN      not run; any other language, or none, fails the test

Comments directly above a block control it, as in <!-- host: a -->; see COMMENTS.  Each block runs in a new shell in
root's home, where web1 has a no-op program ./work. ssh, scp and systemctl work on all machines (tests/e2e/machine).
"""
import re
from dataclasses import dataclass

from cluster import Failed

COMMENTS = {
    "host": "the machine where it is typed",
    "directory": "the working directory, which an earlier block has entered",
    "file": "the text is first put into this file; a script (#!) can be run then",
    "background": "its last command is a daemon that runs on until the page ends",
    "status": "its exit status",
    "not run": "the reason why no test can run it",
}
NOT_RUN = {"text", "json", "yaml", "ini", "c", "xml", "markdown", "mermaid", "promql", "sql"}
SNIPPETS = {"python", "go", "java", "js", "php", "csharp"}

# Pages whose commands are not run here: they take long, or other tests run them (containers: tests/deploy/image;
# fencing: case_fencing.py; testing: case_testing_guide.py).
LOOKED_UP = re.compile(r"(README|HACKING|docs/(benchmarks|internals/.*|guides/(containers|fencing|testing)"
                       r"|operations/install))\.md")

STEER = re.compile(r"\s*<!-- (" + "|".join(COMMENTS) + r")(?:: (.*?))? -->\s*")
FENCE = re.compile(r"( *)(```+)(.*)")


class Wrong(Failed):
    """An error in a documentation page.  The message gives its location."""


@dataclass
class Block:
    where: str  # PAGE:LINE
    kind: str = ""
    text: str = ""
    host: str = "web1"
    directory: str = ""
    file: str = ""
    background: bool = False
    status: int = 0
    not_run: str = ""


def steer(block, name, value):
    if (value is None) != (name == "background"):
        raise Wrong(f"{block.where}: '<!-- {name} -->' {'has no' if value else 'needs a'} value")
    if name == "background":
        block.background = True
    elif name == "status":
        block.status = int(value)
    else:
        setattr(block, name.replace(" ", "_"), value)


def blocks(name, text):
    """The code blocks of a page, in its order."""
    found = []
    above = []  # Comments that wait for their block.
    fence = None
    for number, line in enumerate(text.splitlines(), 1):
        match = FENCE.fullmatch(line)
        if fence:
            if match and match[2].startswith(fence[2]) and not match[3].strip():
                fence = None
            else:
                found[-1].text += line[min(len(fence[1]), len(line) - len(line.lstrip(" "))):] + "\n"
        elif match:
            fence = match
            block = Block(f"{name}:{number}", match[3].strip())
            if block.kind not in {"sh", "console"} | NOT_RUN | SNIPPETS:
                raise Wrong(f"{block.where}: a code block of the kind '{block.kind}'; known are sh, console, "
                            f"{', '.join(sorted(NOT_RUN))}")
            for comment in above:
                steer(block, *comment)
            above = []
            found.append(block)
        elif comment := STEER.fullmatch(line):
            above.append(comment.groups())
        elif above:
            raise Wrong(f"{name}:{number}: a comment that steers a code block must stand directly above it")
    if fence or above:
        raise Wrong(f"{name}: a code block or a comment at its end is not complete")
    return found


def spans(name, text):
    """Find the inline code spans in a page's text and tables."""
    text = re.sub(r"^ *```.*?^ *```$", lambda m: "\n" * m[0].count("\n"), text, flags=re.M | re.S)
    return [Block(f"{name}:{text.count(chr(10), 0, m.start()) + 1}", "sh", " ".join(m[1].split()))
            for m in re.finditer(r"`([^`]+)`", text)]


# ---- Sessions ---------------------------------------------------------------------------

VARIES = re.compile(r"""
    \d{4}-\d\d-\d\dT[\d:.]+Z?                             # a time
    | \b [0-9A-Z]{8} (?:-[0-9A-Z]{8}){6} \b               # a join word
    | \b hfu_[0-9a-f]{32} \b                              # a password
    | (?<![\w.]) \d+\.\d+\.\d+ (?:\+g[0-9a-f]+(?:-dirty)?)? (?![\w.])  # a version, maybe with its commit
    | \b (?:\d+(?:\.\d+)?(?:ns|us|ms|s|m|h|d))+ \b        # a duration
    | (?<![\w.]) \d+\.\d+                                 # a number, maybe with a unit
    | \b (?=[a-f]*\d) [0-9a-f]+ \b | \b [0-9a-f]{8,} \b   # an id, or a number
    | (?<![A-Za-z_\d]) \d+                                # a number with a unit
    | (?<!\S) - (?!\S)                                    # no number
    """, re.VERBOSE)


def plain(line):
    """Normalize the parts of an output line that may vary."""
    line = re.sub(r"^(-?bash: )line \d+: ", r"\1", line)
    return " ".join(VARIES.sub("#", line).split())


def commands(text, where):
    """[(command, lines of its output)] of a session."""
    found = []
    for line in text.splitlines():
        if line.startswith("$ "):
            found.append((line[2:], []))
        elif not found:
            raise Wrong(f"{where}: a session begins with a command, '$ ...'")
        elif line.startswith("> ") and not found[-1][1]:
            found[-1] = (found[-1][0] + "\n" + line[2:], [])
        else:
            found[-1][1].append(line)
    return found


def same(wanted, got):
    """Return whether the output matches the lines on the page."""
    if not wanted:
        return not got
    if wanted[0].strip() == "...":
        return any(same(wanted[1:], got[i:]) for i in range(len(got) + 1))
    return bool(got) and plain(wanted[0]) == plain(got[0]) and same(wanted[1:], got[1:])


MARK = "\x01"


def session_script(session):
    """Return a bash script for a session, whose output can be split by command."""
    return "".join(f"{command}\nprintf '{MARK}'\n" for command, _ in session)


def check_session(session, output, where):
    outputs = output.split(MARK)
    for (command, wanted), got in zip(session, outputs + [""] * len(session)):
        if not same(wanted, got.splitlines()):
            raise Wrong(f"{where}: $ {command}\nprints:\n{got}the page has:\n" + "\n".join(wanted))

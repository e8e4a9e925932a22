#!/usr/bin/python3
"""Every relative link of the installed manual leads to an installed file."""
# seconds: 3
# sanitized: no
import re
import subprocess
from pathlib import Path

from cluster import check, equal, run_case


def main(t):
    subprocess.run(["meson", "install", "--quiet", "--no-rebuild", "-C", t.build, "--destdir", t.directory], check=True)
    links = [(page, target) for page in Path(t.directory).rglob("*.md")
             for target in re.findall(r"\]\(([^)#:\s]+)[)#]", page.read_text(encoding="utf-8"))]
    check(links, "no page with a link was installed")
    equal([f"{page}: {target}" for page, target in links if not (page.parent / target).exists()], [], "dead links")


if __name__ == "__main__":
    run_case(main)

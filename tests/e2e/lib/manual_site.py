"""Build the site of the manual and the man pages."""
import shutil
import subprocess
from importlib.util import find_spec
from pathlib import Path

from cluster import Missing, equal

ROOT = Path(__file__).resolve().parents[3]


def run_build(t, out, checkout=ROOT):
    """Run the checkout's packaging/site/build, and return the completed process."""
    for package, found in (("mandoc", shutil.which("mandoc")), ("mkdocs", find_spec("mkdocs")),
                           ("python3-markdown-it", find_spec("markdown_it"))):
        if not found:
            raise Missing(package, "e2e")
    return subprocess.run([checkout / "packaging/site/build", "-C", t.build, out], capture_output=True, text=True,
                          timeout=600, check=False)


def build_site(t, out, checkout=ROOT):
    done = run_build(t, out, checkout)
    equal((done.returncode, done.stderr), (0, ""), "the status and errors of packaging/site/build")
    return out

"""Extract the public names of the four client libraries.  Each function takes a test and the root of a source tree."""
import re
import sys
import zipfile
from pathlib import Path

import java_client
from download import online
from java_client import run

TOOLS = Path(__file__).resolve().parents[2] / "public_names"
INSTALL_TYPESCRIPT = TOOLS.parent / "lint/node/install"


def python_names(t, root):
    output = run([sys.executable, "-B", TOOLS / "python_names.py"], t.directory,
                 PYTHONPATH=f"{root}/tools/clients/python")
    return set(output.splitlines())


def node_names(t, root):
    modules = run(online([str(INSTALL_TYPESCRIPT)]), t.directory).strip()
    output = run(["node", TOOLS / "node_names.cjs", root / "tools/clients/node"], t.directory, NODE_PATH=modules)
    return set(output.splitlines())


def go_names(t, root):
    output = run(["go", "run", TOOLS / "go_names.go", root / "tools/clients/go"], t.directory,
                 GOCACHE=f"{t.build}/tests/e2e/go-cache")
    return set(output.splitlines())


def java_names(t, root):
    """Members include their types, because overloads share a name and compiled callers link to the types."""
    sources = sorted(root.glob("tools/clients/java/src/main/**/*.java"))
    jar = java_client.compile_once(t.build, sources, str(java_client.GSON))
    with zipfile.ZipFile(jar) as archive:
        classes = [name.removesuffix(".class") for name in archive.namelist() if name.endswith(".class")]
    output = run(["javap", *(f"-J{option}" for option in java_client.JVM_OPTIONS), "-protected", "-cp", jar, *classes],
                 t.directory)
    output = re.sub(r"\b(?:[a-z]+[./])+(?=[A-Z])", "", output)  # Omit the packages.
    public = {name: (supertypes, body) for name, supertypes, body
              in re.findall(r"^public [a-z ]*(?:class|interface) ([\w$]+)(.*?)\{\n(.*?)^\}", output, re.M | re.S)}
    private = {name.rpartition("/")[2] for name in classes} - set(public)
    names = set()
    for name, (supertypes, body) in public.items():
        if name.partition("$")[0] in private:
            continue
        names.add(name)
        names.update(f"{name} extends {base}" for base in re.findall(r"[A-Z][\w$]*", re.sub("<.*?>", "", supertypes))
                     if base not in private)
        for member in body.splitlines():
            names.add(f"{name}: " + re.sub(r"\b(public|final|abstract|default|synchronized) |;", "", member.strip()))
    return names

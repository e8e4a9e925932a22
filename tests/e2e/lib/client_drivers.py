"""Install the Python, Node.js and Go clients as a user would, and run their drivers (tests/e2e/clients).

HOLDFAST_TEST_CLIENTS selects drivers, for example "python,async".  "async" is Python's AsyncClient.
The Java driver is compiled once for all tests."""
import json
import os
import queue
import re
import shutil
import subprocess
import sys
import threading
import zipfile
from pathlib import Path

import java_client
from cluster import Failed, Missing, equal

ROOT = Path(__file__).resolve().parents[3]
DRIVERS = ROOT / "tests/e2e/clients"
LIMIT_S = 90
VERSION = re.search(r"version: '(.*?)'", (ROOT / "meson.build").read_text())[1]
GUIDE = (ROOT / "docs/guides/client-libraries.md").read_text()
GO_MODULE = "holdfast.invalid/holdfast"
GO_VERSION = subprocess.check_output([ROOT / "packaging/release/go-version", f"v{VERSION}"], text=True).strip()
LANGUAGES = os.environ.get("HOLDFAST_TEST_CLIENTS", "python,async,node,go,java").split(",")


def run(argv, cwd, **env):
    done = subprocess.run(argv, cwd=cwd, env=dict(os.environ, **env), stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=300, check=False)
    equal(done.returncode, 0, f"exit status of {argv}: {done.stdout}{done.stderr}")
    return done.stdout


def make_repository(test):
    """Return a git repository with the working tree's clients, including uncommitted changes."""
    repository = Path(test.directory, "holdfast")
    shutil.copytree(ROOT / "tools/clients", repository / "tools/clients",
                    ignore=shutil.ignore_patterns("__pycache__", "*.egg-info", "build", "target"))
    shutil.copy(ROOT / "package.json", repository)
    for command in ("init -b main", "add .", "-c user.name=test -c user.email=test@holdfast.invalid commit -m test"):
        run(["git", *command.split()], repository)
    return repository


def build_packages(t):
    """Return a directory that has the release's client packages and is also a Go module proxy."""
    packages, source = Path(t.directory, "packages"), ROOT / "tools/clients/go"
    run([ROOT / "packaging/release/clients", packages], t.directory)
    versions = packages / GO_MODULE / "@v"
    versions.mkdir(parents=True)
    shutil.copy(source / "go.mod", versions / f"{GO_VERSION}.mod")
    with zipfile.ZipFile(versions / f"{GO_VERSION}.zip", "w") as module:
        for path in filter(Path.is_file, source.rglob("*")):
            module.write(path, f"{GO_MODULE}@{GO_VERSION}/{path.relative_to(source)}")
    return packages


def install_python(project, source, origin):
    if subprocess.run([sys.executable, "-c", "import pip"], capture_output=True, check=False).returncode != 0:
        raise Missing("python3-pip", "e2e")
    what = {"checkout": f"{source}/tools/clients/python",
            "package": f"{source}/holdfast_client-{VERSION}-py3-none-any.whl",
            "git": f"git+file://{source}#subdirectory=tools/clients/python"}[origin]
    run([sys.executable, "-m", "pip", "install", "--no-index", "--no-build-isolation", "--no-cache-dir",
         "--target", project, what], project)
    return [sys.executable, "-S", shutil.copy(DRIVERS / "driver.py", project)]


def install_async(project, source, origin):
    install_python(project, source, origin)
    return [sys.executable, "-S", shutil.copy(DRIVERS / "driver_async.py", project)]


def install_node(project, source, origin):
    (project / "package.json").write_text("{}")
    what = {"checkout": f"{source}/tools/clients/node", "package": f"{source}/holdfast-{VERSION}.tgz",
            "git": f"git+file://{source}"}[origin]
    run(["npm", "install", "--offline", "--no-audit", "--no-fund", "--cache", project / "cache", what], project,
        npm_config_update_notifier="false", npm_config_allow_git="root")
    return ["node", shutil.copy(DRIVERS / "driver.js", project)]


def run_go(arguments, project, **env):
    run(["go", *arguments], project, **{"GOPATH": str(project.parent / "gopath"), "GOPROXY": "off", "GOSUMDB": "off",
                                        "GOFLAGS": "-modcacherw -buildvcs=false", **env})


def install_go(project, source, origin):
    shutil.copy(DRIVERS / "driver.go", project)
    edit, env = f"-replace={GO_MODULE}={source}/tools/clients/go", {}
    if origin == "package":
        edit, env = f"-require={GO_MODULE}@{GO_VERSION}", {"GOPROXY": f"file://{source}"}
    elif origin == "git":
        # git maps the guide's module path to the local repository, and may use no other protocol.
        edit = f"-replace={GO_MODULE}=" + re.search(r"`(github\.com/\S+@main)`", GUIDE)[1]
        env = {"GOPRIVATE": "github.com/OWNER", "GIT_ALLOW_PROTOCOL": "file", "GIT_CONFIG_COUNT": "1",
               "GIT_CONFIG_KEY_0": f"url.file://{source}/.insteadOf",
               "GIT_CONFIG_VALUE_0": "https://github.com/OWNER/holdfast"}
    for command in (["mod", "init", "driver"], ["mod", "edit", edit], ["mod", "tidy"], ["build", "-o", "driver"]):
        run_go(command, project, **env)
    return [str(project / "driver")]


INSTALLERS = {"python": install_python, "async": install_async, "node": install_node, "go": install_go}


def install(test, language, source, origin="checkout"):
    """Install a client into a new project, without network access.  Return the command that runs its driver.

    `source` is a repository if `origin` is "checkout" or "git", and a directory of packages if it is "package"."""
    if language == "java":
        return java_client.driver(test.build)
    for program, package in {"node": "nodejs", "npm": "npm", "go": "golang-go"}.items():
        if not shutil.which(program):
            raise Missing(package, "e2e")
    os.environ["GOCACHE"] = os.path.join(test.build, "tests/e2e/go-cache")
    os.environ.pop("NODE_EXTRA_CA_CERTS", None)  # Parsing the host's CAs would take most of each driver's start.
    project = Path(test.directory, language + ("" if origin == "checkout" else f"-{origin}"))
    project.mkdir()
    return INSTALLERS[language](project, source, origin)


def install_drivers(test):
    """Install the selected clients from a checkout.  Return the command of each language's driver."""
    repository = make_repository(test)
    return {language: install(test, language, repository) for language in LANGUAGES}


class Program:
    """A process that uses the gateways at `url`, and whose output the test reads line by line."""

    def __init__(self, argv, url, name, env=None):
        self.name = name
        self.lines = queue.Queue()
        self.process = subprocess.Popen(argv, env={**os.environ, "HOLDFAST_URL": url, **(env or {})}, text=True,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        threading.Thread(target=self.read, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def read(self):
        for line in self.process.stdout:
            self.lines.put(line)
        self.lines.put("exit")

    def expect(self, start, skip=None):
        """Check that the next line of output begins with the words `start`, and return it."""
        try:
            line = self.lines.get(timeout=LIMIT_S)
        except queue.Empty:
            raise Failed(f"{self.name}: no '{start}' within {LIMIT_S} s") from None
        if line.strip() == skip:
            return self.expect(start)
        equal(line.split()[:len(start.split())], start.split(), f"{self.name}: output {line!r}")
        return line


def without_unset_limit(fields):
    """Depending on the language, the limit of a lock that is not a semaphore is absent, null or 0."""
    return {key: value for key, value in fields.items() if key != "limit" or value}


class Driver(Program):
    """A process that runs one job.  `job` has the options of the client and of the call."""

    def __init__(self, argv, url, name, env=None, **job):
        super().__init__([*argv, json.dumps({"name": name, "ttl": 600, "timeout": 60, **job})], url, name, env)
        self.token = self.tokens = self.owner = None

    def held(self):
        _, tokens, self.owner = self.expect("held").split()
        self.tokens = [int(token) for token in tokens.split(",")]
        self.token = self.tokens[0]
        return self

    def value(self, word):
        """Return the JSON value of the next line, which must begin with `word`."""
        return json.loads(self.expect(word)[len(word):], object_hook=without_unset_limit)

    def detach(self, ttl="", outcome="detached"):
        print(f"detach {ttl}".strip(), file=self.process.stdin, flush=True)
        return self.expect(outcome, skip=None if outcome == "detached" else "lost")

    def set_note(self, text, outcome="noted"):
        print(f"note {text}".strip(), file=self.process.stdin, flush=True)
        return self.expect(outcome, skip=None if outcome == "noted" else "lost")

    def release(self, outcome="released"):
        """Make the driver release its lock, and check that no thread or timer then keeps it alive."""
        self.process.stdin.close()
        self.expect(outcome, skip=None if outcome == "released" else "lost")
        self.expect("exit", skip="lost")

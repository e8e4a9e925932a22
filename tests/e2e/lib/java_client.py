"""Build the Java client and its driver once for all tests, and run Maven offline with Debian's artifacts."""
import fcntl
import hashlib
import json
import os
import re
import shutil
import subprocess
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from cluster import Missing, equal

ROOT = Path(__file__).resolve().parents[3]
PROJECT = ROOT / "tools/clients/java"
GSON = Path("/usr/share/java/gson.jar")
DEBIAN_REPOSITORY = Path("/usr/share/maven-repo")
# These options minimize the CPU time of a short-lived JVM.
JVM_OPTIONS = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
JAVA = ["java", *JVM_OPTIONS]
JAVAC = ["javac", *(f"-J{option}" for option in JVM_OPTIONS), "-encoding", "UTF-8", "-proc:none"]


def run(argv: list[str | Path], cwd: Path, **env: str) -> str:
    done = subprocess.run(argv, cwd=cwd, env=dict(os.environ, **env), stdin=subprocess.DEVNULL, capture_output=True,
                          text=True, timeout=600, check=False)
    equal(done.returncode, 0, f"exit status of {argv[0]}: {done.stdout}{done.stderr}")
    return done.stdout


def compile_once(build: str | Path, sources: list[Path], libraries: str,
                 finish: Callable[[Path], None] = lambda jar: None) -> Path:
    """Return a jar of the sources, which is cached in the build directory.  `finish` runs after a compilation."""
    javac = shutil.which("javac")
    if not javac or not GSON.exists():
        raise Missing("libgoogle-gson-java" if javac else "default-jdk-headless", "e2e")
    inputs = [f"{libraries} {os.path.getmtime(javac)}".encode(), *map(Path.read_bytes, sources)]
    directory = Path(build, "tests/e2e/java-cache", hashlib.sha256(b"".join(inputs)).hexdigest()[:16]).resolve()
    directory.mkdir(parents=True, exist_ok=True)
    jar, complete = directory / "classes.zip", directory / "complete"
    with open(directory / "lock", "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not complete.exists():
            run([*JAVAC, "-XDstringConcat=inline", "-cp", libraries, "-d", "classes", *sources], directory)
            shutil.make_archive(str(directory / "classes"), "zip", directory / "classes")
            finish(jar)
            complete.touch()
    return jar


def class_path(build: str | Path) -> str:
    """Return the class path of the client and Gson.  `build` is the build directory."""
    return f"{compile_once(build, sorted(PROJECT.glob('src/main/**/*.java')), str(GSON))}:{GSON}"


class GrantEverything(BaseHTTPRequestHandler):
    """Lets the driver load the classes that a lock cycle needs."""

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        body = json.dumps({"lock_acquired": True, "released": True, "token": 1, "expires_from_request_ms": 600000})
        self.wfile.write(f"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


def driver(build: str | Path) -> list[str]:
    """Return the command that runs the driver.  A class data archive shortens each of its many starts."""
    def command(jar: Path, option: str) -> list[str]:
        # A JVM cannot handle a signal that it inherits as ignored, and decodes its arguments by the locale.
        return ["env", "--default-signal=INT", "LC_ALL=C.UTF-8", *JAVA, f"-XX:{option}={jar}.jsa", "-Xlog:disable",
                "-XX:CompileThresholdScaling=10", "-cp", f"{jar}:{libraries}", "Driver"]

    def archive_classes(jar: Path) -> None:
        with HTTPServer(("127.0.0.1", 0), GrantEverything) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            run([*command(jar, "ArchiveClassesAtExit"), '{"name": "a", "ttl": 600}'], jar.parent,
                HOLDFAST_URL=f"http://127.0.0.1:{server.server_port}")
            server.shutdown()

    libraries = class_path(build)
    jar = compile_once(build, [ROOT / "tests/e2e/clients/Driver.java"], libraries, archive_classes)
    return command(jar, "SharedArchiveFile")


def maven(project: Path, repository: Path, *arguments: str, **env: str) -> str:
    """Run Maven without network access, with the local repository `repository`.  Return its output."""
    if not shutil.which("mvn"):
        raise Missing("maven", "e2e")
    versions = ["-Dgson.version=debian", "-Djunit.version=debian"]
    for plugin in re.findall(r"maven-(\w+)-plugin", (PROJECT / "pom.xml").read_text()):
        jars = sorted(DEBIAN_REPOSITORY.glob(f"org/apache/maven/plugins/maven-{plugin}-plugin/*/*.jar"))
        if not jars:
            raise Missing(f"the Maven plugin {plugin}", "e2e")
        versions.append(f"-D{plugin}.version={jars[-1].parent.name}")
    if not repository.exists():
        run(["cp", "--recursive", "--symbolic-link", DEBIAN_REPOSITORY, repository], project)
    return run(["mvn", "--offline", "--batch-mode", f"-Dmaven.repo.local={repository}", *versions, *arguments], project,
               MAVEN_OPTS=" ".join(JVM_OPTIONS), **env)

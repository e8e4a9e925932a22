#!/usr/bin/python3
"""A Maven project outside the checkout uses the Java client, installed from a checkout, a git URL or a release.

A release has the group of the repository's owner, and a Javadoc jar.  Each jar also works on the module path."""
# seconds: 40
# sanitized: no
import shutil
import zipfile
from pathlib import Path

from client_drivers import ROOT, VERSION, make_repository
from cluster import check, equal, run_case
from gateway import PATIENT, Gateway
from java_client import GSON, JAVA, JAVAC, PROJECT, maven, run

ARTIFACT = f"holdfast-client-{VERSION}"
GROUPS = {"checkout": "invalid.holdfast", "git": "invalid.holdfast", "release": "io.github.example-org"}
POM = """<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>example</groupId><artifactId>shop</artifactId><version>1</version>
  <properties>
    <maven.compiler.source>17</maven.compiler.source><maven.compiler.target>17</maven.compiler.target>
  </properties>
  <dependencies><dependency>
    <groupId>%s</groupId><artifactId>holdfast-client</artifactId><version>%s</version>
  </dependency></dependencies>
  <build><plugins>
    <plugin><artifactId>maven-resources-plugin</artifactId><version>${resources.version}</version></plugin>
    <plugin><artifactId>maven-compiler-plugin</artifactId><version>${compiler.version}</version></plugin>
  </plugins></build>
</project>
"""
# The use of Gson checks that the installed pom supplies the client's dependency.
PROGRAM = """
class Shop {
    public static void main(String[] args) throws InterruptedException {
        try (var client = holdfast.HoldfastClient.create(); var lock = client.lock("orders")) {
            boolean held = client.get("orders").orElseThrow().token() == lock.token();
            System.out.print(new com.google.gson.JsonPrimitive(held));
        }
    }
}
"""


def installed(repository, suffix=".jar"):
    """Return the path of the client's file in a local Maven repository, which is named after the client's origin."""
    return repository / GROUPS[repository.name].replace(".", "/") / "holdfast-client" / VERSION / (ARTIFACT + suffix)


def check_dependent_project(repository, url):
    project = Path(f"{repository}-shop")
    (project / "src/main/java").mkdir(parents=True)
    (project / "src/main/java/Shop.java").write_text(PROGRAM)
    (project / "pom.xml").write_text(POM % (GROUPS[repository.name], VERSION))
    maven(project, repository, "compile")
    output = run([*JAVA, "-cp", f"target/classes:{installed(repository)}:{GSON}", "Shop"], project,
                 HOLDFAST_URL=url)
    equal(output, "true", f"the output of {project.name}")


def check_module_path(repository, url):
    project = Path(f"{repository}-module")
    project.mkdir()
    (project / "module-info.java").write_text("module shop { requires holdfast; requires com.google.gson; }")
    (project / "Shop.java").write_text("package shop;" + PROGRAM)
    # The file name gives Debian's Gson the module name of the published jar.
    modules = f"{installed(repository)}:{shutil.copy(GSON, project / 'com.google.gson.jar')}"
    run([*JAVAC, "-p", modules, "-d", "classes", "module-info.java", "Shop.java"], project)
    output = run([*JAVA, "-p", f"classes:{modules}", "-m", "shop/shop.Shop"], project, HOLDFAST_URL=url)
    equal(output, "true", f"the output of {project.name}")
    descriptor = run([*JAVA, "-p", modules, "--describe-module", "holdfast"], project)
    check("\nrequires com.google.gson" in descriptor, f"the module does not require Gson: {descriptor}")


def top_level_types(jar):
    with zipfile.ZipFile(jar) as archive:
        names = {Path(name).stem for name in archive.namelist() if name.endswith((".class", ".java"))}
    return set(filter(str.isidentifier, names))


def main(t):
    root, checkout = Path(t.directory), make_repository(t)
    gateway = Gateway(t.cluster(1).start(), options=PATIENT).wait_ready()
    run(["git", "clone", f"file://{checkout}", "clone"], root)
    for origin, source in ("checkout", checkout), ("git", root / "clone"):
        maven(root, root / origin, "-f", f"{source}/tools/clients/java", "-Dmaven.test.skip", "install")
    run([ROOT / "packaging/release/clients", "packages", "https://github.com/Example-Org/holdfast"], root)
    # The pom in -f selects a version of the plugin that is available offline.
    maven(root / "packages", root / "release", "-f", f"{ARTIFACT}.pom", "install:install-file",
          f"-Dfile={ARTIFACT}.jar", f"-DpomFile={ARTIFACT}.pom", f"-Dsources={ARTIFACT}-sources.jar",
          f"-Djavadoc={ARTIFACT}-javadoc.jar")
    with zipfile.ZipFile(installed(root / "release", "-javadoc.jar")) as javadoc:
        for source in PROJECT.glob("src/main/java/holdfast/[A-Z]*.java"):
            equal(f"holdfast/{source.stem}.html" in javadoc.namelist(), "\npublic " in source.read_text("utf-8"),
                  f"whether {source.stem} has a Javadoc page")
    types = {path.stem for path in PROJECT.glob("src/main/**/[A-Z]*.java")}
    for origin in "checkout", "git", "release":
        check_dependent_project(root / origin, f"http://{gateway.host}:{gateway.port}")
        check_module_path(root / origin, f"http://{gateway.host}:{gateway.port}")
        for suffix in ".jar", "-sources.jar":
            equal(top_level_types(installed(root / origin, suffix)), types, f"the types in {origin}'s {suffix}")


if __name__ == "__main__":
    run_case(main)

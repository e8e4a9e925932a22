#!/usr/bin/python3
"""The pom of a release has a group that the repository's owner controls, and the metadata of Maven Central."""
# seconds: 2
# sanitized: no
import subprocess
from pathlib import Path
from xml.etree import ElementTree

from client_drivers import ROOT, VERSION
from cluster import check, equal, run_case

NAMESPACE = {"": "http://maven.apache.org/POM/4.0.0"}
CHECKOUT = ROOT / "tools/clients/java/pom.xml"
GROUPS = {
    "https://github.com/acme/holdfast": "io.github.acme",
    "https://github.com/Acme-Corp/Holdfast.git": "io.github.acme-corp",
    "github.com/42/hold.fast/": "io.github.42",
    "https://gitlab.com/Acme/platform/holdfast": "io.gitlab.acme",
    "https://bitbucket.org/acme_corp/holdfast": "io.bitbucket.acme_corp",
    "https://git.example.com/Platform/holdfast": "com.example.git.platform",
}
INVALID = ["", "holdfast", "https://github.com/acme", "https://github.com//holdfast", "http://github.com/acme/holdfast",
           "git@github.com:acme/holdfast.git", "https://user:secret@github.com/acme/holdfast",
           "https://github.com/acme/holdfast/tree/main", "https://github.com/a&b/holdfast",
           "https://github.com/acme/<holdfast>", "https://github.com/ácme/holdfast"]


def release_script(name, *arguments):
    return subprocess.run([ROOT / "packaging/release" / name, *arguments], capture_output=True, text=True, check=False)


def pom_for(repository):
    done = release_script("java-pom", repository)
    equal((done.returncode, done.stderr), (0, ""), f"the status and errors for {repository}")
    return ElementTree.fromstring(done.stdout)


def check_metadata_names_the_repository_and_its_owner():
    pom, url = pom_for("https://github.com/Acme-Corp/Holdfast.git"), "https://github.com/Acme-Corp/Holdfast"
    for path, wanted in {"artifactId": "holdfast-client", "version": VERSION, "url": url, "scm/url": url,
                         "scm/connection": f"scm:git:{url}.git", "scm/tag": f"v{VERSION}",
                         "scm/developerConnection": "scm:git:ssh://git@github.com/Acme-Corp/Holdfast.git",
                         "developers/developer/name": "Acme-Corp",
                         "developers/developer/url": "https://github.com/Acme-Corp"}.items():
        equal([element.text for element in pom.findall(path, NAMESPACE)], [wanted], path)
    for path in "name", "description", "licenses/license/name", "licenses/license/url":
        check(pom.findtext(path, "", NAMESPACE), f"the pom has no {path}")
    for path in "dependencies", "properties", "build":
        equal(ElementTree.tostring(pom.find(path, NAMESPACE)),
              ElementTree.tostring(ElementTree.parse(CHECKOUT).find(path, NAMESPACE)), path)


def check_invalid_repository_is_refused(t):
    out = Path(t.directory, "built")
    for repository, cause in [*((url, "invalid repository") for url in INVALID), ("gitlab.com/a.b/c", "has a dot")]:
        for done in release_script("java-pom", repository), release_script("clients", out, repository):
            equal((done.returncode, done.stdout), (2, ""), f"the status and output for {repository!r}")
            check(cause in done.stderr, f"the error for {repository!r} is {done.stderr!r}")
    check(not out.exists(), "a refused build created its output directory")


def main(t):
    for repository, group in GROUPS.items():
        equal(pom_for(repository).findtext("groupId", "", NAMESPACE), group, f"the group for {repository}")
    check_metadata_names_the_repository_and_its_owner()
    check_invalid_repository_is_refused(t)
    equal(ElementTree.parse(CHECKOUT).findtext("groupId", "", NAMESPACE), "invalid.holdfast", "the checkout's group")


if __name__ == "__main__":
    run_case(main)

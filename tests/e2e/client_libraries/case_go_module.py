#!/usr/bin/python3
"""After packaging/release/go-module, `go get` installs a version from git, and the released import path still works."""
# seconds: 10
# sanitized: no
import os
import shutil
import subprocess

from client_drivers import GO_MODULE, ROOT, make_repository, run, run_go
from cluster import Missing, check, equal, run_case

COMMAND = ROOT / "packaging/release/go-module"
PROGRAM = (ROOT / "tools/clients/go/examples/once/main.go").read_text()


def build(project, imported, commands, env):
    project.mkdir()
    (project / "main.go").write_text(PROGRAM.replace(GO_MODULE, imported))
    for command in ("mod init job", *commands, "build"):
        run_go(command.split(), project, **env)
    return (project / "go.mod").read_text()


def both_import_paths_work(repository, release, version, url, module):
    run(["git", "tag", release], repository)
    for _ in range(2):
        equal(run([COMMAND, release, url], repository), f"tools/clients/go/{version}\n", "the module's tag")
    # git maps the public URL to the local repository.  Outside GitHub, Go tries only the allowed protocols.
    protocols = "file" if module.startswith("github.com/") else "file:https"
    env = {"GOPRIVATE": module.split("/")[0], "GIT_ALLOW_PROTOCOL": protocols, "GIT_CONFIG_COUNT": "1",
           "GIT_CONFIG_KEY_0": f"url.file://{repository}/.insteadOf", "GIT_CONFIG_VALUE_0": url}
    for name, imported, commands in (
            ("public", module, [f"get {module}@{version}"]),
            ("released", GO_MODULE, [f"mod edit -replace {GO_MODULE}={module}@{version}", "mod tidy"])):
        manifest = build(repository.parent / (name + version), imported, commands, env)
        check(f"{module} {version}" in manifest, f"the program does not use the tagged module:\n{manifest}")


def bad_arguments_change_no_tag(repository):
    before = run(["git", "show-ref"], repository)
    for version, url, status in (("v2.0.0", "github.com/OTHER/holdfast", 1), ("v0.9.9", "github.com/OWNER/holdfast", 1),
                                 ("2.0.0", "github.com/OWNER/holdfast", 2), ("v2.0.0", "git@github.com:a/b", 2),
                                 ("v3.0.0", "github.com/OWNER/holdfast", 2)):
        done = subprocess.run([COMMAND, version, url], cwd=repository, capture_output=True, check=False)
        equal(done.returncode, status, f"the exit status for {version} and {url}")
    equal(run(["git", "show-ref"], repository), before, "the references")


def main(t):
    if not shutil.which("go"):
        raise Missing("golang-go", "e2e")
    os.environ["GOCACHE"] = os.path.join(t.build, "tests/e2e/go-cache")
    repository = make_repository(t)
    both_import_paths_work(repository, "v2.0.0", "v1.1.0", "https://github.com/OWNER/holdfast",
                           "github.com/OWNER/holdfast/tools/clients/go")
    both_import_paths_work(repository, "v1.0.1", "v1.0.1", "https://git.invalid/team/locks",
                           "git.invalid/team/locks.git/tools/clients/go")
    bad_arguments_change_no_tag(repository)
    equal(run(["git", "status", "--short"], repository), "", "changes in the working tree")


if __name__ == "__main__":
    run_case(main)

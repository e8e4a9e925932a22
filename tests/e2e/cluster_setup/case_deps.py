#!/usr/bin/python3
"""tools/deps adds an apt source only on Debian 12 and removes it after a failure.  Elsewhere it installs nothing
without a usable libraft.  Meson and the nodes reject a libraft that owns memory like its development branch.
tools/deps and Meson reject a compiler that is too old, and tools/deps also an old Node.js.

The real apt and dpkg run in a mount namespace, with their own state and a local archive of empty packages."""
# seconds: 20
# sanitized: no
import hashlib
import os
import re
import shutil
import subprocess
from pathlib import Path

from cluster import check, equal, run_case

ROOT = Path(__file__).resolve().parents[3]
DEPS = ROOT / "tools/deps"
SOURCE = "holdfast-backports.sources"
MISSING = "attr"  # The only build package, apart from libraft-dev, that the simulated systems lack.
RELEASES = {"bookworm": ("debian", "12"), "trixie": ("debian", "13"), "noble": ("ubuntu", "24.04")}
PRIVATE = ["etc/apt", "etc/dpkg", "etc/os-release", "var/cache/apt", "var/lib/apt", "var/lib/dpkg", "var/log"]
ENTER = f'for path in {" ".join(PRIVATE)}; do mount --bind "$0/$path" "/$path" || exit 99; done; exec "$@"'
APT_CONF = """Acquire::AllowInsecureRepositories "true";
APT::Get::AllowUnauthenticated "true";
APT::Sandbox::User "root";
"""

# Like the development branch, this library returns a copy of the submitted entries.
COPYING_RAFT = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <raft.h>
#include <string.h>
int raft_step(struct raft *r, struct raft_event *event, struct raft_update *update)
{
    __typeof__(raft_step) *next = dlsym(RTLD_NEXT, "raft_step");
    int rv = next(r, event, update);
    if (rv == 0 && (update->flags & RAFT_UPDATE_ENTRIES)) {
        size_t size = update->entries.n * sizeof *update->entries.batch;
        update->entries.batch = memcpy(raft_malloc(size), update->entries.batch, size);
    }
    return rv;
}
"""


def run(*command, **variables):
    return subprocess.run(command, env=dict(os.environ, **variables), stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


def succeed(result):
    check(result.returncode == 0, f"{result.args} exited with status {result.returncode}:\n{result.stdout}")
    return result.stdout


def write(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def control(name, version):
    return f"Package: {name}\nVersion: {version}\nArchitecture: all\nMaintainer: test\nDescription: test\n"


def write_raft_pc(directory, version, libraries=""):
    write(directory / "raft.pc",
          f"libdir={directory}\nName: raft\nDescription: test\nVersion: {version}\nLibs: {libraries}\n")


def expect_remedy(result):
    equal(result.returncode, 1, f"the exit status after:\n{result.stdout}\n")
    for keyword in ("cowsql/raft", "v0.22.1", "tarball"):
        check(keyword in result.stdout, f"the error does not mention {keyword}:\n{result.stdout}")


class System:
    """A system with libraft-dev `raft` in its archive, and `backported` in its backports if it has any."""

    def __init__(self, directory, codename, raft, backported=None):
        self.root = directory
        for path in ("etc/apt/preferences.d", "etc/dpkg", "var/cache/apt/archives/partial", "var/log/apt",
                     "var/lib/apt/lists/partial", "var/lib/dpkg/updates", "pkgconfig"):
            (directory / path).mkdir(parents=True)
        write(directory / "etc/apt/apt.conf.d/test", APT_CONF)
        write(directory / "etc/os-release", 'ID={}\nVERSION_ID="{}"\nVERSION_CODENAME={}\n'.format(
            *RELEASES[codename], codename))
        packages = set(re.search(r"^build_packages=\((.*?)\)", DEPS.read_text(), re.M | re.S)[1].split()) - {MISSING}
        write(directory / "var/lib/dpkg/status",
              "".join(control(name, "1") + "Status: install ok installed\n\n" for name in packages))
        for name in packages:
            write(directory / f"var/lib/dpkg/info/{name}.list", "")
        self.publish(codename, {MISSING: "1", "libraft-dev": raft})
        if backported:
            self.publish(f"{codename}-backports", {"libraft-dev": backported})
        # Ubuntu enables its backports by default, with its own key.
        suites = "noble noble-backports" if codename == "noble" else codename
        write(directory / "archive.gpg", "")
        write(directory / "etc/apt/sources.list.d/system.sources",
              f"Types: deb\nURIs: file:{directory}/archive/\nSuites: {suites}\nComponents: main\n"
              f"Signed-By: {directory}/archive.gpg\n")

    def publish(self, suite, packages):
        index = ""
        for name, version in packages.items():
            write(self.root / "package/DEBIAN/control", control(name, version))
            deb = self.root / f"archive/{suite}-{name}.deb"
            deb.parent.mkdir(exist_ok=True)
            succeed(run("dpkg-deb", "--build", self.root / "package", deb))
            index += (f"{control(name, version)}Filename: {deb.name}\nSize: {deb.stat().st_size}\n"
                      f"SHA256: {hashlib.sha256(deb.read_bytes()).hexdigest()}\n\n")
        architecture = succeed(run("dpkg", "--print-architecture")).strip()
        path = f"main/binary-{architecture}/Packages"
        write(self.root / f"archive/dists/{suite}/{path}", index)
        write(self.root / f"archive/dists/{suite}/Release",
              f"Suite: {suite}\nCodename: {suite}\nDate: Mon, 01 Jan 2024 00:00:00 UTC\n"
              f"Architectures: {architecture}\nComponents: main\n"
              f"SHA256:\n {hashlib.sha256(index.encode()).hexdigest()} {len(index)} {path}\n")

    def run(self, *command, **variables):
        return run("unshare", "--mount", "--propagation", "private", "sh", "-c", ENTER, self.root, *command,
                   PKG_CONFIG_LIBDIR=str(self.root / "pkgconfig"), PKG_CONFIG_PATH="", **variables)

    def state(self):
        """Return the added sources and the installed packages, after checking that apt still works."""
        succeed(self.run("apt-get", "update"))
        sources = set(os.listdir(self.root / "etc/apt/sources.list.d")) - {"system.sources"}
        lines = self.run("dpkg-query", "-W", "-f", "${db:Status-Status} ${Package}=${Version}\n", MISSING,
                         "libraft-dev").stdout.splitlines()
        return sorted(sources), [line.split()[1] for line in lines if line.startswith("installed ")]

    def expect_success(self, sources, raft):
        succeed(self.run(DEPS, "build"))
        equal(self.state(), (sources, [f"{MISSING}=1", *raft]), f"sources and packages of {self.root.name}")

    def expect_failure(self):
        result = self.run(DEPS, "build")
        equal(self.state(), ([], []), f"sources and packages of {self.root.name}")
        equal(result.returncode, 1, f"the exit status on {self.root.name}")
        return result


def debian_gets_a_supported_libraft(directory):
    System(directory / "bookworm", "bookworm", "0.15.0-1", "0.22.1-1~bpo12+1").expect_success(
        [SOURCE], ["libraft-dev=0.22.1-1~bpo12+1"])
    System(directory / "trixie", "trixie", "0.22.1-1").expect_success([], ["libraft-dev=0.22.1-1"])
    expect_remedy(System(directory / "no-backports", "bookworm", "0.15.0-1").expect_failure())
    expect_remedy(System(directory / "old-backport", "bookworm", "0.15.0-1", "0.18.1-1").expect_failure())
    expect_remedy(System(directory / "too-new", "trixie", "0.23.0-1", "0.22.1-1").expect_failure())

    system = System(directory / "failed-download", "bookworm", "0.15.0-1", "0.22.1-1")
    (system.root / "archive/bookworm-backports-libraft-dev.deb").unlink()
    system.expect_failure()


def ubuntu_needs_a_locally_built_libraft(directory):
    system = System(directory / "noble", "noble", "0.22.0-1", "0.22.0-2")
    expect_remedy(system.expect_failure())
    write_raft_pc(system.root / "pkgconfig", "0.22.1")  # The user follows the advice and builds libraft.
    system.expect_success([], [])


def error_lists_packages_without_apt(directory):
    programs = directory / "bin"
    programs.mkdir()
    for name in ("id", "sort"):
        (programs / name).symlink_to(shutil.which(name))
    result = run(DEPS, "build", PATH=str(programs))
    expect_remedy(result)
    check("libfuse3-dev" in result.stdout, f"the error does not list the packages:\n{result.stdout}")


def old_tools_are_refused_before_any_installation(directory):
    def expect_one_message(result, *keywords):
        equal(result.returncode, 1, f"the exit status after:\n{result.stdout}\n")
        lines = [line for line in result.stdout.splitlines() if all(keyword in line for keyword in keywords)]
        equal(len(lines), 1, f"the number of lines with {keywords} in:\n{result.stdout}\n")

    system = System(directory / "old-tools", "trixie", "0.22.1-1")
    versions = {"GCC 15": "-U__GNUC__ -D__GNUC__=15", "clang 21": "-D__clang__ -D__clang_major__=21"}
    for found, options in versions.items():
        expect_one_message(system.run(DEPS, "build", CC=f"gcc -w {options}"), "GCC 16", found, "tarball")
    expect_one_message(system.run(DEPS, "build", CC="no-such-compiler"), "GCC 16", "not installed", "tarball")
    write(system.root / "bin/node", "#!/bin/sh\necho v24.1.0\n")
    (system.root / "bin/node").chmod(0o755)
    expect_one_message(system.run(DEPS, "e2e", PATH=f"{system.root}/bin:{os.environ['PATH']}"), "Node.js 26", "v24.1.0")
    equal(system.state(), ([], []), "sources and packages after the refusals")

    expect_one_message(run("meson", "setup", directory / "gcc-15", ROOT, CC=f"gcc -w {versions['GCC 15']}"),
                       "GCC 16", "GCC 15", "tarball")
    expect_one_message(run("meson", "setup", directory / "c17", ROOT, "-Dc_std=gnu17"), "C23", "gnu17")


def packaging_finds_traces_of_the_compiler(directory):
    directory /= "traces"
    lent = "/opt/host-compiler"
    write(directory / "main.c", "int main() { return 0; }\n")
    write(directory / "text.c", f'const char *path = "{lent}/lib";\n')
    programs = {"clean": [], "rpath": ["-Wl,-rpath,/opt/gcc/lib"], "library": ["-Wl,--no-as-needed", "-lgcc_s"],
                "text": [directory / "text.c"], "debug": ["-g", "-gz", f"-fdebug-prefix-map={directory}={lent}"]}
    for name, options in programs.items():
        succeed(run("gcc", "-o", directory / name, directory / "main.c", *options))
    traces = succeed(run("bash", "-ec", '. "$0"; compiler_traces "$1"', ROOT / "packaging/compiler.sh", directory))
    equal({line.partition(":")[0] for line in traces.splitlines()}, {"/rpath", "/library", "/text", "/debug"},
          "the programs that depend on their compiler")


def meson_checks_libraft(directory):
    def setup(name):
        return run("meson", "setup", directory / name / "build", ROOT, "-Dtests=false",
                   PKG_CONFIG_PATH=str(directory / name))

    write_raft_pc(directory / "old", "0.22.0")
    expect_remedy(setup("old"))

    libraries = succeed(run("pkg-config", "--libs", "raft")).strip()
    copying = directory / "copying"
    write(copying / "copying.c", COPYING_RAFT)
    succeed(run("cc", "-shared", "-fPIC", "-o", copying / "libcopying.so", copying / "copying.c"))
    write_raft_pc(copying, "0.22.1", f"-L{copying} -lcopying {libraries}")
    result = setup("copying")
    expect_remedy(result)
    check("development" in result.stdout, f"meson failed for another reason:\n{result.stdout}")

    succeed(setup("release"))
    check("-Werror" not in (directory / "release/build/compile_commands.json").read_text(),
          "warnings are errors in a default build")


def nodes_check_libraft_at_start(test):
    directory = Path(test.directory)
    (directory / "locks").mkdir()
    for program, *arguments in (
            ("raftstore/node/holdfastd", "--id=1", f"--data={directory}/data", "--bootstrap",
             "--member=1=127.0.0.1:7401,127.0.0.1:7400"),
            ("fs/mount.holdfast", "local", directory / "locks", "-o", f"data={directory}/data")):
        result = run("timeout", "60", Path(test.build) / program, *arguments,
                     LD_PRELOAD=str(directory / "copying/libcopying.so"))
        check(result.returncode not in (0, 124) and "release v0.22.1" in result.stdout,
              f"{program} does not refuse the library:\n{result.stdout}")


def main(test):
    test.need_root()
    for scenario in (debian_gets_a_supported_libraft, ubuntu_needs_a_locally_built_libraft,
                     error_lists_packages_without_apt, old_tools_are_refused_before_any_installation,
                     packaging_finds_traces_of_the_compiler, meson_checks_libraft):
        scenario(Path(test.directory))
    nodes_check_libraft_at_start(test)


if __name__ == "__main__":
    run_case(main)

#!/usr/bin/python3
"""The examples of docs/guides/testing.md work for an ordinary user, and its fake lock behaves like a wait directory."""
# seconds: 15
# sanitized: no
import errno
import os
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path
from types import ModuleType
from unittest import mock

import pages
from cluster import Test, check, equal, expect_errno, run_case, wait_for
from programs import ROOT

GUIDE = "docs/guides/testing.md"
COMMAND, UNIT_TESTS, FAKE = (block.text for block in pages.blocks(GUIDE, Path(ROOT, GUIDE).read_text()))
HOLD = Path(ROOT, "docs/examples/hold.py").read_text()
USER = 54321


def load(source: str) -> ModuleType:
    module = ModuleType("example")
    exec(source, vars(module))
    return module


def unit_tests_pass_without_root_or_a_mount(t: Test) -> None:
    os.chmod(t.directory, 0o755)
    project = Path(t.directory, "project")
    (project / "bin").mkdir(parents=True)
    for name in "holdfast", "holdfastd", "holdfast-gateway", "mount.holdfast":
        shutil.copy(t.program(name), project / "bin")
    shutil.copytree(Path(ROOT, "tools/clients/python/holdfast"), project / "holdfast")
    (project / "test_job.py").write_text(UNIT_TESTS)
    script = f"mount --bind /dev/null /dev/fuse && setpriv --reuid={USER} --regid={USER} --clear-groups {COMMAND}"
    done = subprocess.run(["unshare", "--mount", "sh", "-c", script], cwd=project, capture_output=True, text=True,
                          env={"PATH": f"{project}/bin:/usr/bin:/bin"}, timeout=180, check=False)
    equal(done.returncode, 0, f"the exit status of the unit tests: {done.stderr}")
    check("Ran 2 tests" in done.stderr and "without a FUSE mount" in done.stderr, f"unexpected output: {done.stderr}")


def busy_and_lost_locks_raise(hold: ModuleType, lose: Callable[[int], object]) -> None:
    tokens: list[int] = []
    hold.with_lock("job", tokens.append)
    with hold.locked("job") as (token, check_lock):
        check(token > tokens[0], "the token did not increase")
        hold.with_lock("other", tokens.append)
        expect_errno(errno.EAGAIN, lambda: hold.with_lock("job", tokens.append), "acquiring a busy lock")
        check_lock()
        lose(token)
        # A mount learns of a break asynchronously, so the check is polled until it raises.
        expect_errno(errno.ESTALE, lambda: wait_for("the loss", 60, check_lock), "checking a lost lock")


def fake_behaves_like_a_wait_directory(t: Test) -> None:
    cluster = t.cluster(1).start()
    hold = load(HOLD.replace("/locks/.wait=30s", cluster.mount("a").path(".wait=1s")))
    busy_and_lost_locks_raise(hold, lambda token: cluster.cli("break", "job", "--token", str(token)))
    fake = load(FAKE)
    with mock.patch.object(hold, "locked", fake.fake_locked):
        busy_and_lost_locks_raise(hold, lambda _: fake.lost.add("job"))


def main(t: Test) -> None:
    t.need_root()
    t.need_fuse()
    fake_behaves_like_a_wait_directory(t)
    unit_tests_pass_without_root_or_a_mount(t)


if __name__ == "__main__":
    run_case(main)

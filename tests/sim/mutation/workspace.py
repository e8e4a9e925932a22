"""Build and test a copy of the source tree, with or without a mutation."""
import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from . import detectors

# These limits only catch hangs.
SEED_TIMEOUT_S = 120
TEST_TIMEOUT_S = 900
ORIGINALS = "build-original"  # Unmodified copies of the programs that take seeds.


class SetupError(Exception):
    """A mutation cannot be tested."""


class Workspace:
    def __init__(self, tree: str) -> None:
        self.tree = Path(tree)
        self.prepared: set[str] = set()

    def run(self, command: list[str], timeout_s: int | None = None) -> str | None:
        """Return the command's output if it fails or hangs, and None if it succeeds."""
        compiler = os.environ.get("BUILD_CC") or os.environ.get("CC") or "gcc"
        environment = dict(os.environ, CC=f"ccache {compiler}", CCACHE_NOHASHDIR="1")
        environment.pop("HOLDFAST_TEST_KEEP", None)  # Most of the failures are intended.
        try:
            done = subprocess.run(command, cwd=self.tree, env=environment, stdin=subprocess.DEVNULL,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                                  timeout=timeout_s, check=False)
        except subprocess.TimeoutExpired:
            return f"no result after {timeout_s} s"
        return (done.stdout or f"exit status {done.returncode}") if done.returncode != 0 else None

    def build(self, detector: str) -> str:
        """Build what the detector needs, and return the build directory.  Only a search repays optimization."""
        level = 2 if detectors.is_seeded(detector) else 0
        directory = f"build-O{level}"
        error = None
        if not (self.tree / directory / "build.ninja").exists():
            # With the flags and the layout of tests/run, the optimized build shares its ccache entries.
            error = self.run(["meson", "setup", directory, f"-Doptimization={level}", "-Dwerror=true", "-Dc_args=-g1"])
        error = error or self.run(["ninja", "-C", directory, f"-j{os.cpu_count()}", *detectors.targets(detector)])
        if error:
            raise SetupError(f"cannot build '{detector}':\n{error[-2000:]}")
        return directory

    def failure(self, detector: str, build: str) -> str | None:
        """Return the detector's output if it fails."""
        timeout_s = SEED_TIMEOUT_S if detectors.is_seeded(detector) else TEST_TIMEOUT_S
        return self.run(detectors.command(detector, build), timeout_s)

    def require_pass(self, detector: str, build: str) -> None:
        if output := self.failure(detector, build):
            raise SetupError(f"'{detector}' fails without the mutation:\n{output[-2000:]}")

    def prepare(self, detector: str) -> None:
        """Check that a test passes in the unmodified tree, or save the program that checks a seed later."""
        key = detectors.targets(detector)[0] if detectors.is_seeded(detector) else detector
        if key in self.prepared:
            return
        build = self.build(detector)
        if detectors.is_seeded(detector):
            (self.tree / ORIGINALS / key).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(self.tree / build / key, self.tree / ORIGINALS / key)
        else:
            self.require_pass(detector, build)
        self.prepared.add(key)

    @contextlib.contextmanager
    def mutated(self, texts: dict[str, str]) -> Iterator[None]:
        """Temporarily replace the contents of C files."""
        originals = {name: (self.tree / name).read_bytes() for name in texts}
        try:
            for name, text in texts.items():
                # Flag 3 of a line marker disables warnings, such as those about code that is now unused.
                (self.tree / name).write_text(f'# 1 "{name}" 3\n{text}', "utf-8")
            yield
        finally:
            for name, data in originals.items():
                (self.tree / name).write_bytes(data)

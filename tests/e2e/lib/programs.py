"""Programs that tests need and Debian does not package.  They come from PATH, or from conda-forge by micromamba."""
import fcntl
import os
import shutil
import subprocess
import sys

from download import online

DOWNLOAD_LIMIT_S = 400
TERRAFORM = "terraform=1.11"  # The oldest version that the modules in packaging/terraform accept.
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__)))))


def install(package: str, *dependencies: str) -> str:
    """Install a package of conda-forge into build-programs/, unless it is there, and return its prefix."""
    prefix = os.path.join(ROOT, "build-programs", package.partition("=")[0])
    os.makedirs(os.path.dirname(prefix), exist_ok=True)
    with open(f"{prefix}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # Another test may be installing the same package.
        if not os.path.exists(f"{prefix}/complete"):
            shutil.rmtree(prefix, ignore_errors=True)
            argv = ["micromamba", "create", "--yes", "--quiet", "--prefix", prefix, "--override-channels",
                    "--channel", "conda-forge", package, *dependencies]
            done = subprocess.run(online(argv), text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, timeout=DOWNLOAD_LIMIT_S, check=False)
            assert done.returncode == 0, f"cannot install {package} from conda-forge: {done.stdout.strip()[-500:]}"
            open(f"{prefix}/complete", "w").close()
    return prefix


def why_without(*names: str, package: str) -> str:
    """Put the named programs on PATH, installing the package if necessary.

    Return "" on success, or the reason to skip the test if micromamba is missing.  A failed installation raises
    AssertionError, so that it cannot silently skip the test."""
    missing = [name for name in names if not shutil.which(name)]
    if not missing:
        return ""
    if not shutil.which("micromamba"):
        return f"{', '.join(missing)} not found, and there is no micromamba to install {package} with"
    os.environ["PATH"] += f":{install(package)}/bin"
    assert all(shutil.which(name) for name in names), f"conda-forge's {package} lacks {', '.join(missing)}"
    return ""


def require(tier: str, *names: str) -> None:
    """Fail unless these programs of Debian's packages are installed."""
    missing = [name for name in names if not shutil.which(name)]
    assert not missing, f"{', '.join(missing)} not found; run: tools/deps {tier}"


if __name__ == "__main__":
    # For shell scripts: `programs.py PACKAGE` installs the package and prints its prefix.
    print(install(sys.argv[1]))

"""Build backend (PEP 517) that packages holdfast.py without downloading a build tool.

Type checkers read the hints of an installed package that has a py.typed marker, but not those of a single module
(PEP 561).  The wheel therefore installs holdfast.py as holdfast/__init__.py.
"""
import base64
import hashlib
import io
import tarfile
import zipfile
from pathlib import Path

VERSION = "0.4.0"
STEM = f"holdfast-{VERSION}"
METADATA = f"""Metadata-Version: 2.1
Name: holdfast
Version: {VERSION}
Summary: Client for the Holdfast lock service
License: Apache-2.0
Requires-Python: >=3.9
""".encode()


def build_wheel(wheel_directory: str, config_settings: object = None, metadata_directory: object = None) -> str:
    files = {
        "holdfast/__init__.py": Path("holdfast.py").read_bytes(),
        "holdfast/py.typed": b"",
        f"{STEM}.dist-info/METADATA": METADATA,
        f"{STEM}.dist-info/WHEEL": b"Wheel-Version: 1.0\nGenerator: holdfast\nRoot-Is-Purelib: true\n"
                                   b"Tag: py3-none-any\n",
    }
    record = ""
    for path, data in files.items():
        digest = base64.urlsafe_b64encode(hashlib.sha256(data).digest()).decode().rstrip("=")
        record += f"{path},sha256={digest},{len(data)}\n"
    files[f"{STEM}.dist-info/RECORD"] = f"{record}{STEM}.dist-info/RECORD,,\n".encode()
    name = f"{STEM}-py3-none-any.whl"
    with zipfile.ZipFile(Path(wheel_directory, name), "w") as wheel:
        for path, data in files.items():
            wheel.writestr(zipfile.ZipInfo(path), data)
    return name


def build_sdist(sdist_directory: str, config_settings: object = None) -> str:
    name = f"{STEM}.tar.gz"
    with tarfile.open(Path(sdist_directory, name), "w:gz") as sdist:
        for path in ("holdfast.py", "build_backend.py", "pyproject.toml"):
            sdist.add(path, f"{STEM}/{path}")
        info = tarfile.TarInfo(f"{STEM}/PKG-INFO")
        info.size = len(METADATA)
        sdist.addfile(info, io.BytesIO(METADATA))
    return name

"""Build the images of the test's cluster from this machine's programs."""
import hashlib
import json
import subprocess
from pathlib import Path

from containers import output

SYSTEM = ("sh bash basenc cat chmod cp cut date diff flock grep head ln ls mkdir mktemp mv openssl readlink rm sed "
          "sleep tar test true catatonit").split()
ARCHITECTURE = output("dpkg", "--print-architecture").stdout.strip()


def layer(name, programs, files=()):
    """Pack programs, their libraries and files for the root directory.  Return the archive's name."""
    root = Path("layers", name)
    (root / "usr/bin").mkdir(parents=True)
    libraries = {word for word in output("ldd", *programs).stdout.split() if word[0] == "/" and word[-1] != ":"}
    for command in (["cp", "--dereference", *programs, root / "usr/bin"], *(["cp", file, root] for file in files),
                    ["cp", "--dereference", "--parents", *libraries, root], ["ln", "-s", "usr/bin", root / "bin"],
                    ["tar", "-C", root, "-cf", f"{root}.tar", "."]):
        subprocess.run(command, check=True)
    return f"{name}.tar"


def write(images):
    """Write images.tar from {name: layers}.  Without a command, an image waits to be stopped."""
    manifest = []
    for number, (name, layers) in enumerate(images.items()):
        digests = ["sha256:" + hashlib.sha256(Path("layers", file).read_bytes()).hexdigest() for file in layers]
        Path(f"layers/{number}.json").write_text(json.dumps({
            "architecture": ARCHITECTURE, "os": "linux", "rootfs": {"type": "layers", "diff_ids": digests},
            "config": {"User": "65532", "Env": ["PATH=/usr/bin"], "Cmd": ["catatonit", "-P"]}}))
        manifest.append({"Config": f"{number}.json", "RepoTags": [name], "Layers": layers})
    Path("layers/manifest.json").write_text(json.dumps(manifest))
    subprocess.run("tar -cf ../images.tar *.json *.tar", shell=True, cwd="layers", check=True)

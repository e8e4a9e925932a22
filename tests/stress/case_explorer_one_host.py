#!/usr/bin/python3
"""The scenes on one default mount show no difference at full depth, also with daemon restarts."""
# seconds: 300
# sanitized: no
from cluster import run_case
from explore import main
from explorer.scenes import SCENES

NAMES = [name for name, scene in SCENES.items() if scene.options == "default" and "p1" not in scene.moves]

if __name__ == "__main__":
    run_case(lambda t: main(t, ("--full", "--restarts", *NAMES)))

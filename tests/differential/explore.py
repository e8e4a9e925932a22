"""Compare two mounts with the prediction on all short sequences of calls.  As root:

    tests/differential/explore BUILDDIR [SCENE[=DEPTH]...] [OPTION...]

Exit status: 0 no difference; 1 a sequence failed; 2 invalid usage.

A scene (explorer/scenes.py) has one or two processes and a few kinds of moves. The search is breadth-first and has no
seed. It reaches each state by a shortest sequence, and makes every move there. Calls on all descriptors and names then
check that the mounts are in the predicted state. The predictions are those of tests/differential/run: a model for
default mounts, and a local directory for `files` mounts.

    fcntl=6                           explore one scene up to six moves
    --full --restarts                 run the check that decides a release
    hosts --keep-going --timeout 2    group all differences by kind

To repeat a printed sequence, run `tests/differential/run BUILDDIR -o OPTIONS --replay FILE`.
"""
import argparse
import contextlib
import os
import resource
import sys
import time

from cluster import Test, run_case
from explorer.breadth_first import BreadthFirstSearch
from explorer.findings import Findings
from explorer.restarts import repeat_with_restart
from explorer.scenes import SCENES, Scene
from mounts import select_mounts, start_mounts
from trial import Setup
from workers import Pool

DESCRIPTORS_MAX = 4096  # A batch of restarts keeps hundreds of workers and files open.


def scene_argument(text: str) -> tuple[str, int | None]:
    name, has_depth, depth = text.partition("=")
    if name not in SCENES:
        raise argparse.ArgumentTypeError(f"unknown scene '{name}'; use one of {', '.join(SCENES)}")
    if has_depth and not (depth.isdecimal() and int(depth) > 0):
        raise argparse.ArgumentTypeError(f"invalid depth '{depth}' for the scene {name}; use a positive number")
    return name, int(depth) if has_depth else None


def parse_arguments(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(usage="tests/differential/explore BUILDDIR [SCENE[=DEPTH]...] [OPTION...]",
                                     description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("scenes", nargs="*", type=scene_argument, default=[(name, None) for name in SCENES], metavar="SCENE[=DEPTH]",
        help=f"explore only these scenes: {', '.join(SCENES)}")
    add("--full", action="store_true", help="use each scene's depth for a release instead of its depth for CI")
    add("--restarts", action="store_true", help="repeat all but the deepest sequences with a crash of both daemons")
    add("-k", "--keep-going", action="store_true", help="continue after a difference, and group the differences")
    add("--timeout", type=float, default=30, metavar="SECONDS", help="limit for an asynchronous release or grant (30)")
    return parser.parse_args(arguments)


def explore_scene(setup: Setup, scene: Scene, depth: int, has_restarts: bool, findings: Findings) -> None:
    search = BreadthFirstSearch(setup, scene, findings)
    began, n_sequences, n_restarted = time.monotonic(), 0, 0
    while search.frontier and search.depth < depth:
        search.deepen()
        n_sequences += len(search.routes)
        if has_restarts and 1 < search.depth < depth:
            repeat_with_restart(setup, scene, search.routes, findings)
            n_restarted += len(search.routes)
    extent = f"depth {depth}, {len(search.known)} states" if search.frontier else f"all {len(search.known)} states"
    print(f"{findings.title}: {extent}, {search.n_moves} moves ({search.n_open_moves} with an open result), "
          f"{n_sequences} sequences passed, {n_restarted} repeated with a restart, {time.monotonic() - began:.1f} s",
          flush=True)


def main(t: Test, defaults: tuple[str, ...] = ()) -> None:
    arguments = parse_arguments([*defaults, *t.arguments])
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (max(soft, min(DESCRIPTORS_MAX, hard)), hard))
    cluster = t.cluster(1)
    mounts = start_mounts(t, cluster, list(dict.fromkeys(SCENES[name].options for name, _ in arguments.scenes)))
    client = cluster.nodes[1].connect()  # Starting `holdfast break` would take longer than a whole sequence.
    client.open_session(ttl_ms=24 * 3600 * 1000)
    reference = os.path.join(t.directory, "reference")
    os.mkdir(reference)
    with contextlib.closing(Pool(t.program("differential_worker"))) as pool:
        setup = Setup(pool, (), reference, False, False, arguments.timeout,
                      lambda path, token: client.command("break", [path.encode()], f2=1 << 25, f8=int(token)))
        findings = Findings(setup, arguments.keep_going)
        for name, depth in arguments.scenes:
            scene = SCENES[name]
            select_mounts(setup, scene.options, mounts[scene.options])
            findings.title = f"{name} (-o {scene.options})"
            depth = depth or (scene.full_depth if arguments.full else scene.quick_depth)
            explore_scene(setup, scene, depth, arguments.restarts, findings)
    findings.check_none()


if __name__ == "__main__":
    parse_arguments([word for word in sys.argv[1:2] if word.startswith("-")] + sys.argv[2:])
    run_case(main)

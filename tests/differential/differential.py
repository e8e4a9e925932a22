"""Compare two mounts with a local directory on random sequences of file operations.  As root:

    tests/differential/run BUILDDIR [OPTION...]

Exit status: 0 only the allowed differences occurred; 1 a sequence failed; 2 invalid usage.

Up to six processes of two to four users make the calls. The sequences vary groups, umasks, modes and owners, and
include sticky and set-group-ID directories. The test compares results, names, attributes, contents and whether the
ctime changed after each step, and all descriptors and locks at the end.

Only the DIFFERENCES FROM A LOCAL DISK of holdfast-files(7) are allowed, each under a precondition in `refusals.py`. The
test fails if that list differs from `differences.py`.

    -o files,persist -n 50000 --first-seed 1 --keep-going   search for long, and group the failures by kind
    -o default -n 20000 --keep-going                        search on default mounts (default/trial.py)
    --ordinary -n 5000                                      compare default mounts with a disk (ordinary/trial.py)
    -o files --seed 58                                      print one sequence
    -o files --replay FILE                                  replay a failure, which is printed in minimized form
    --local                                                 check the test itself on two local directories

tests/differential/explore runs all short sequences instead of random ones.

Only one process is active at a time, so `taskset -c 0` speeds up a search. The generator omits calls with several
correct outcomes: blocking calls that convert a lock or could deadlock, changes to a lease that has a hard link, and
changes to a lease's mode or owner by another process of its user or root.
"""
import argparse
import glob
import os
import sys

from cluster import Test, check, run_case
from default.generator import WEIGHTS as DEFAULT_WEIGHTS
from differences import check_manual
from generate import WEIGHTS
from mounts import is_default, select_mounts, start_mounts
from ordinary.generator import WEIGHTS as ORDINARY_WEIGHTS
from search import Search, replay
from steps import RESTART, SYNTAX, Sequence, parse
from trial import Setup, Statistics
from workers import Pool

OPTION_SETS = ("files", "files,persist", "default")
REGRESSIONS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "default", "regressions")


def sequence_file(path: str) -> Sequence:
    try:
        with open(path, encoding="utf-8") as f:
            return parse(f.read())
    except (OSError, ValueError) as e:
        raise argparse.ArgumentTypeError(f"cannot read {path}: {e}") from None


def parse_arguments(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(usage="tests/differential/run BUILDDIR [OPTION...]", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("-o", "--options", action="append", help="mount options; may be repeated (files; files,persist; default)")
    add("-n", "--sequences", type=int, default=1000, help="sequences for each set of options (1000)")
    add("--first-seed", type=int, default=1, help="seed of the first sequence (1)")
    add("--seed", type=int, help="run only this sequence, and print it")
    add("--replay", type=sequence_file, metavar="FILE", help="run the sequence in FILE, as printed for a failure")
    add("-k", "--keep-going", action="store_true", help="continue after a failure, and group the failures by kind")
    add("--without", nargs="+", default=[], choices=SYNTAX, metavar="OP", help="do not generate these operations")
    add("--timeout", type=float, default=30, metavar="SECONDS", help="limit for an asynchronous release or grant (30)")
    reference = parser.add_mutually_exclusive_group().add_argument
    reference("--ordinary", action="store_true", help="compare default mounts with a disk, without O_EXCL or commands")
    reference("--local", action="store_true", help="check the test itself on a local directory instead of the mounts")
    parsed = parser.parse_args(arguments)
    if parsed.ordinary and not all(map(is_default, parsed.options or ())):
        parser.error("--ordinary needs default mounts; remove files, persist and local from -o")
    return parsed


def run(setup: Setup, arguments: argparse.Namespace) -> bool:
    """Return whether all sequences have passed."""
    if arguments.replay:
        known = {*(ORDINARY_WEIGHTS if setup.is_ordinary else DEFAULT_WEIGHTS if setup.is_default else WEIGHTS),
                 RESTART.op}
        unknown = {step.op for step in arguments.replay.steps} - known
        check(not unknown, f"cannot replay {sorted(unknown)} with these mount options; select others with -o")
        mismatch = replay(setup, arguments.replay, Statistics())
        print(mismatch or "the sequence passes")
        return mismatch is None
    search = Search(setup, arguments.without)
    if arguments.seed is not None:
        print(f"# seed {arguments.seed}, all steps\n{search.run(arguments.seed)}\n")
    else:
        if setup.is_default and not setup.is_ordinary:
            for path in sorted(glob.glob(f"{REGRESSIONS}/*.txt")):
                search.repeat(os.path.basename(path), sequence_file(path))
        for seed in range(arguments.first_seed, arguments.first_seed + arguments.sequences):
            search.run(seed)
            if search.failures and not arguments.keep_going:
                break
    search.print_totals()
    return not search.failures


def main(t: Test, defaults: tuple[str, ...] = ()) -> None:
    arguments = parse_arguments([*defaults, *t.arguments])
    messages = check_manual()
    check(not messages, "\n".join(("the lists of allowed differences are not identical; update one", *messages)))
    reference, local = (os.path.join(t.directory, name) for name in ("reference", "local"))
    os.mkdir(reference)
    os.mkdir(local)
    cluster, option_sets = t.cluster(1), arguments.options or (["default"] if arguments.ordinary else OPTION_SETS)
    mounts = {"local": []} if arguments.local else start_mounts(t, cluster, option_sets)
    pool = Pool(t.program("differential_worker"))
    setup = Setup(pool, (local, local), reference, False, arguments.local, arguments.timeout,
                  lambda path, token: cluster.cli("break", "--now", path, "--token", token),
                  is_ordinary=arguments.ordinary)
    failed = []
    try:
        for options in mounts:
            print(f"# options: {options}", flush=True)
            if not arguments.local:
                select_mounts(setup, options, mounts[options])
            if not run(setup, arguments):
                failed.append(options)
    finally:
        pool.close()
    check(not failed, f"the mounts differ from a local directory with the options {' and '.join(failed)}")


if __name__ == "__main__":
    parse_arguments([word for word in sys.argv[1:2] if word.startswith("-")] + sys.argv[2:])
    run_case(main)

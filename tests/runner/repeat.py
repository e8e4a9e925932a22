"""Repeat tests to find those that fail only sometimes.  A repetition is never a retry: each one must pass."""
import argparse
import dataclasses
from collections.abc import Iterable

from runner.job import Job
from runner.meson_queue import BUSY


def repeated(jobs: Iterable[Job], count: int | None) -> list[Job]:
    """Return `count` repetitions of each job, or the jobs themselves if `count` is None."""
    if count is None:
        return list(jobs)
    # A background job would yield its processor to the busy processes.
    return [dataclasses.replace(job, repetition=number, is_background=False)
            for job in jobs for number in range(1, count + 1)]


def parse_with_repeat_options(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Add --repeat and --busy to a parser, and parse the command line."""
    parser.add_argument("--repeat", type=int, metavar="N",
                        help="run each test N times alongside busy processes; every repetition must pass")
    parser.add_argument("--busy", type=int, metavar="N",
                        help=f"with --repeat, start N busy processes (default: {BUSY}, two for each core)")
    options = parser.parse_intermixed_args()
    if options.repeat is not None and options.repeat < 1:
        parser.error("--repeat must be at least 1")
    if options.busy is None:
        options.busy = BUSY
    elif options.repeat is None:
        parser.error("--busy applies only to repetitions; add --repeat N")
    elif options.busy < 0:
        parser.error("--busy must be at least 0")
    return options

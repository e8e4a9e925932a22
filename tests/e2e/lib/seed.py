"""The seed of all random choices in end-to-end tests.  tests/run and tests/cases print it.

It is 1 unless HOLDFAST_TEST_SEED is set.  `tests/run stress` sets a new one for each run."""
import os
import random

SEED = int(os.environ.get("HOLDFAST_TEST_SEED", "1"))


def rng(purpose: object = "") -> random.Random:
    """Return a generator that depends only on the seed and the purpose.  Give each thread its own."""
    return random.Random(f"{SEED}/{purpose}")

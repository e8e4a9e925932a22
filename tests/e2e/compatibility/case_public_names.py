#!/usr/bin/python3
"""The public names of the clients, the options and the metrics match their lists in tests/public_names.

    case_public_names.py BUILDDIR KIND

With HOLDFAST_TEST_RECORD=1 in the environment, the case first adds new names to the list."""
# seconds: 5
# sanitized: no
# variants: python node go java options metrics
import os
from pathlib import Path

import public_clients
import public_metrics
import public_names
import public_options
from cluster import run_case

ROOT = Path(__file__).resolve().parents[3]
EXTRACTORS = {"python": public_clients.python_names, "node": public_clients.node_names, "go": public_clients.go_names,
              "java": public_clients.java_names, "options": public_options.option_names,
              "metrics": public_metrics.metric_names}


def main(t):
    kind = t.arguments[0]
    names, path = EXTRACTORS[kind](t, ROOT), ROOT / f"tests/public_names/{kind}.txt"
    if os.environ.get("HOLDFAST_TEST_RECORD") == "1":
        public_names.record(path, names)
    public_names.compare(path, names)


if __name__ == "__main__":
    run_case(main)

"""The parts of tests/deploy/kubernetes."""

"""The parts of tools/bench/neighbors.py."""

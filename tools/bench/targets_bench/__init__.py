"""The parts of tools/bench/targets.py."""

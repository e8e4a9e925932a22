"""The parts of tools/bench/libraries.py."""

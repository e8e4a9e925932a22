"""The parts of tools/bench/stalls."""

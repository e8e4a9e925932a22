"""Puts all kinds of tests into one queue, which Meson's test runner executes."""

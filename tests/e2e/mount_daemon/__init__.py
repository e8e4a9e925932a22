"""Startup, crashes and restarts of a mount's daemon."""

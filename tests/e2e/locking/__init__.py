"""Locks, files and events across the mounts of a cluster."""

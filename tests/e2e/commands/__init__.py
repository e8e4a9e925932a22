"""The commands of `holdfast` that take locks or inspect a cluster."""

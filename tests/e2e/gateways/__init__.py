"""The gateway and its protocols."""

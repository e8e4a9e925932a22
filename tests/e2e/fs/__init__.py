"""Mount tests: the result and errno of each file operation."""

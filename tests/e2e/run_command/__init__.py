"""Jobs under `holdfast run`."""

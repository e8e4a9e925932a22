"""Creating, configuring and joining a cluster."""

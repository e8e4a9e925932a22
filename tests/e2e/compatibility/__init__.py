"""Earlier releases, upgrades and feature levels."""

"""Backups, power loss and regional failover."""

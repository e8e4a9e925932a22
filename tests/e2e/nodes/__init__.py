"""Membership, replication, and network and disk faults."""

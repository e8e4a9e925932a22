"""Authentication, policies, permissions, quotas and the audit log."""

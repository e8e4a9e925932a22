"""TLS, and the renewal, revocation and rotation of certificates."""

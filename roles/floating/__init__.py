"""One address for the Incus API and S3, which keepalived moves to a healthy host."""

"""`meshctl-healing.service` restarts the instances of a lost host elsewhere, and returns the host to service."""

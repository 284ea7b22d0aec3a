"""Replace the certificates and the CA of a running OVN without an outage."""

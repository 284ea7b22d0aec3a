"""The service of the observer, which the roles `agent` and `observer` both write."""

"""The name server for the names of instances."""

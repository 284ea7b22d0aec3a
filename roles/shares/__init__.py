"""The role that mounts the shares of a NAS on all hosts."""

"""OSDs in virtual machines of Incus."""

"""Back up and restore the contents of Incus: its API objects and their RBD images."""

"""What is in Incus, into an archive and back: its objects as the API has them, and their RBD images."""

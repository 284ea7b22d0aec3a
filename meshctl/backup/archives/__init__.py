"""Name backup archives, stream data into them, and store them on remotes."""

"""The controller's side of restic repositories."""

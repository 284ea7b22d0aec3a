"""Backups and restores, to restic repositories and to archives. See docs/development/backup.md."""

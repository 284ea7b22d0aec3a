"""The operations behind `backup` and `restore-backup`."""

"""Reboots, backups and new certificates that the hosts run by themselves."""

"""Scheduled reboots, backups and examinations that run on the hosts."""

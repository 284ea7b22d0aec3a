"""Scheduled reboots, backups, certificate renewals and examinations that run on the hosts."""

"""Keeps the hosts' LVM away from the disks of instances on Ceph."""

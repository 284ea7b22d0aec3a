"""Replace the keys of Ceph. docs/development/ceph-keys.md explains the order."""

"""Storage of the Incus cluster: the pools of `incus.storage`."""

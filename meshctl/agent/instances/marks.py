"""The configuration keys that record where an evacuated instance came from and whether it must be started again.

When meshctl evacuates a host, it sets the same keys as Incus does, so that an operator can undo the evacuation with
`incus cluster restore`. However, that command aborts at the first instance that does not start. Before meshctl itself
restores a host, it therefore replaces the Incus keys with its own keys. Incus then ignores the instances, and meshctl
handles each instance separately.
"""

MANAGED = "user.meshctl"
"""The key that marks every Incus object that meshctl has created."""
ENTRY = "user.meshctl.entry"
"""The key that names the entry of an instance in the topology."""
CREATION = "user.meshctl.creation"
"""The key with a random ID that tells a new instance or volume from an earlier one of the same topology entry."""
POWER = "volatile.last_state.power"
INCUS_ORIGIN = "volatile.evacuate.origin"
ORIGIN = "user.meshctl.origin"
"""The key that names the member to which an instance returns when that member is restored."""
START = "user.meshctl.start"
"""The key that marks an instance that meshctl must start again. Its value is PENDING or FAILED."""
PENDING, FAILED = "pending", "failed"
CRASHES = "user.meshctl.crashes"
"""The key that records the recent crashes of an instance. `crashes.py` has its format."""
APART = "user.meshctl.apart"
"""The Incus configuration key that stores the topology setting `incus.keep_apart`.
The value is a JSON list of groups, and each group is a list of PROJECT/NAME strings.
"""
BOOT_STATE = "volatile.vm.boot_state"
"""The key in which Incus 7 records the virtual hardware with which a virtual machine has started."""

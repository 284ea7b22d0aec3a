"""The five layers of a cluster, between the preparation of the hosts and the services for its operation."""

PREPARATION, OPERATIONS = "Preparation", "Operations"
NEEDS = {
    PREPARATION: (),
    "Links": (PREPARATION,),
    "Routing": ("Links",),
    "OVN": ("Routing",),
    "Ceph": ("Routing",),
    "Incus": ("OVN", "Ceph"),
    OPERATIONS: ("Incus",),
}
_ROLES = {
    PREPARATION: ("preflight", "wipe", "system", "pki", "time", "lvm"),
    "Links": ("nics", "wiring", "links"),
    "Routing": ("frr", "firewall", "uplink"),
    "OVN": ("ovn", "gateway"),
    "Ceph": ("ceph",),
    "Incus": ("incus", "instances", "lan", "shares", "smoke"),
}
"""The first word of each role's name."""


def layer_of(role: str) -> str:
    """Return the layer of a role. Roles from other packages count as operations."""
    return next((layer for layer, words in _ROLES.items() if role.partition("_")[0] in words), OPERATIONS)

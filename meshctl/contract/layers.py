"""The five layers of a cluster, between the preparation of the hosts and the services for its operation."""

PREPARATION, OPERATIONS = "Preparation", "Operations"
LAYERS = ("Links", "Routing", "OVN", "Ceph", "Incus")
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

_TITLES = {
    "floating": "Floating IP",
    "lvm_filter": "LVM filter",
    "pki": "Certificates",
    "time": "Clocks",
    "ups": "UPS",
}
"""The titles of the roles outside the layers whose names would not tell an owner what they look after."""


def layer_of(role: str) -> str:
    """Return the layer of a role. Roles from other packages count as operations."""
    return next((layer for layer, words in _ROLES.items() if role.partition("_")[0] in words), OPERATIONS)


def title_of(role: str) -> str:
    """Return the name under which owners see a role: its layer, or its subject if it belongs to no layer.

    >>> [title_of(role) for role in ("frr", "ceph_osd", "pki", "healing")]
    ['Routing', 'Ceph', 'Certificates', 'Healing']
    """
    layer = layer_of(role)
    return layer if layer in LAYERS else _TITLES.get(role, role.replace("_", " ").capitalize())

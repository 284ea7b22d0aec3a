"""Let the owner's pools and networks take the names that meshctl would otherwise use for its own."""

from meshctl.topology.document import Document


def replacement_names(document: Document) -> dict[str, str]:
    """Return a new name for each built-in pool or network whose default name the topology uses, by `incus` key."""
    incus = document.incus
    taken = {"local_pool": [*incus.storage], "remote_pool": [*incus.storage], "network": [*incus.networks]}
    # Without an `uplink` section, a suitable network of that name is the uplink.
    taken["uplink"] = [name for name, one in incus.networks.items() if document.uplink or not one.can_be_uplink]
    for one, other in (("local_pool", "remote_pool"), ("network", "uplink")):
        taken[one].append(getattr(incus, other))
        taken[other].append(getattr(incus, one))
    defaults = {key: getattr(incus, key) for key in taken.keys() - incus.model_fields_set}
    return {key: f"meshctl-{name}" for key, name in defaults.items() if name in taken[key]}

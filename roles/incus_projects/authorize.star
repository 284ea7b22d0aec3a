def rights_of(details):
    """Return the rights of the client, or None. A user's name never counts as a certificate's fingerprint."""
    may = MAY.get(details.Username) or UNLISTED.get(details.Username)
    return may if may and may["protocol"] == details.Protocol else None


def is_shared(may, kind, name):
    """Return whether one of the client's projects uses this object of the project default."""
    for project in may["use"] + may["view"]:
        uses = PROJECTS.get(project)
        if uses and (kind in uses["shared"] or (kind == "network" and name in uses["networks"])):
            return True
    return False


def authorize(details, object, entitlement):
    """Incus asks this for every request that comes over the network."""
    may = rights_of(details)
    kind, _, name = object.partition(":")
    if not may:
        # `incus remote add` reads the server with a certificate that Incus has only just begun to trust.
        return details.Protocol == "tls" and kind == "server" and entitlement == "can_view"
    if may["all"]:
        return True
    if kind == "server":
        return entitlement in ["can_view", "can_view_metrics", "can_view_resources"]
    if kind == "storage_pool":
        return entitlement == "can_view"
    if kind in ["certificate", "network_integration"]:
        return name == details.Username and entitlement == "can_view"
    project, _, rest = name.partition("/")
    if project in may["use"]:
        return kind != "project" or entitlement != "can_edit"
    if project in may["view"]:
        return entitlement in ["can_view", "can_view_events", "can_view_operations"]
    return project == "default" and entitlement == "can_view" and is_shared(may, kind, rest)

"""Tell the owner which traffic stops when an egress rule without a destination is limited to `@external`."""

from collections.abc import Iterable, Iterator

from meshctl.services.incus.resources import Declared, Seen
from meshctl.topology.acls import EXTERNAL

from .definitions import ACLS


def notes(declared: Iterable[Declared], seen: Seen) -> Iterator[str]:
    """Yield a note for each existing ACL whose egress rules will no longer reach into the sender's own network."""
    for acl in declared:
        if acl.collection != ACLS or acl.path not in seen:
            continue
        present = seen[acl.path]["egress"] or ()
        was_open = any(rule["action"].startswith("allow") and not rule.get("destination") for rule in present)
        if was_open and any(rule.get("destination") == EXTERNAL for rule in acl.fields["egress"]):
            yield (
                f"instances with the ACL {acl.name} stop reaching the other instances of their OVN network, except "
                "where an ingress rule of the receiver allows it. To keep such a connection, add that ingress rule, "
                f"or an egress rule with the receiver's address as its destination to incus.acls.{acl.name}"
            )

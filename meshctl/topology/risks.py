"""The top-level key `accept`, which lists the risks that the owner takes knowingly.

Most risks are lint rules with the severity RISK. This module names the others, which depend on the cluster's state.
"""

from typing import Annotated

from pydantic import Field

from meshctl.topology.values import MOST_ENTRIES, Name

NO_BACKUP = "no-backup"
NO_ALERTS = "no-alerts"
UNPATCHED_INCUS = "unpatched-incus"
REPEATED_FIRST_BOOT = "repeated-first-boot"
NEW_HTTPS_CA = "new-https-ca"

CLUSTER_RISKS = {
    NO_BACKUP: "The cluster has instances, but no scheduled backup holds their data.",
    NO_ALERTS: "The cluster has instances, but no alert reaches anybody.",
    UNPATCHED_INCUS: "A new cluster or a tenant gets Incus 6.0.4, whose published vulnerabilities give root on a host.",
    REPEATED_FIRST_BOOT: "An edit makes cloud-init repeat the first boot of an instance, which replaces its SSH keys.",
    NEW_HTTPS_CA: "A new name or floating address makes S3 clients reject the gateways until they have the new CA.",
}
"""The risks that a topology file alone does not show, each with its description for the manual."""

AcceptedRisks = Annotated[
    tuple[Name, ...],
    Field(
        max_length=MOST_ENTRIES,
        description="The risks that you accept, by name. Without its name here, a risk is refused for a new cluster "
        "or a new entry, and is a fault for `doctor`. See docs/reference/lint.md.",
    ),
]

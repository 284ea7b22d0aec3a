"""Keep the names of tenants' instances out of the owner's DNS zones."""

from collections.abc import Iterator
from dataclasses import replace

from meshctl.contract.condition import Finding, KnownIssue
from meshctl.services.incus.resources import Declared
from meshctl.topology import Topology
from meshctl.topology.domain import all_zones

from .tenants import Tenants

FEATURE = "features.networks.zones"
"""Without this feature, Incus 7 adds a project's instances to the zones of the project `default`."""

FOREIGN_NAMES = KnownIssue("tenant-names", "A tenant's instance can take over a name in your DNS zone.")


def with_own_zones(project: Declared) -> Declared:
    """Return a project's definition with zones of its own. Incus allows this change in a project that is in use."""
    return replace(project, fields={**project.fields, "config": {**project.fields["config"], FEATURE: "true"}})


def findings(host: str, topology: Topology, there: Tenants) -> Iterator[Finding]:
    """Yield a finding for each restricted project outside the topology that writes into the owner's zones."""
    if not all_zones(topology) or there.version.startswith("6.0."):
        return
    for name, project in there.projects.items():
        config = project["config"]
        if name not in topology.incus.projects and config.get("restricted") == "true" and config.get(FEATURE) != "true":
            evidence = f"the instances of the restricted project {name} get names in {', '.join(all_zones(topology))}"
            fix = f"Run `incus project set {name} {FEATURE}=true` on a host."
            yield FOREIGN_NAMES.on(host, evidence, fix, f"incus project show {name}")

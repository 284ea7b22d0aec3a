"""Refuse new tenants on a version of Incus in which a restricted project can become root, and report existing ones."""

import json
from collections.abc import Iterator

from meshctl.contract.condition import Finding, KnownIssue
from meshctl.errors import RefusedError
from meshctl.services.incus.vulnerabilities import exposes_hosts, tenant_advice
from meshctl.topology import Topology
from meshctl.topology.risks import UNPATCHED_INCUS

from .authorization import SETTING
from .tenants import Tenants

EXPOSED = KnownIssue(UNPATCHED_INCUS, "A tenant can use published vulnerabilities of Incus to become root on a host.")


def _new_tenants(topology: Topology, there: Tenants) -> Iterator[str]:
    """Yield the projects, and the restricted clients and users, that Incus does not have. A renewal is not new."""
    incus, trusted = topology.incus, {one["name"] for one in there.certificates}
    yield from (f"the project {name}" for name in incus.projects if name not in there.projects)
    for name, certificate in incus.certificates.items():
        if certificate.type == "client" and certificate.is_tenant and name not in trusted:
            yield f"the certificate {name}"
    for name, user in incus.users.items():
        if user.is_tenant and f"{json.dumps(name, ensure_ascii=False)}:" not in there.config.get(SETTING, ""):
            yield f"the user {name}"


def refuse_new_tenants(host: str, topology: Topology, there: Tenants) -> None:
    """Raise RefusedError if the topology adds a tenant to a vulnerable Incus, and does not accept that risk."""
    if exposes_hosts(topology, there.version) and (new := list(_new_tenants(topology, there))):
        what = f"Incus {there.version} lets a tenant become root on a host, and the topology adds {', '.join(new)}"
        raise RefusedError(host, what, advice=tenant_advice(topology))


def findings(host: str, topology: Topology, there: Tenants) -> Iterator[Finding]:
    """Yield one finding if a vulnerable Incus has tenants, and the topology does not accept that risk."""
    projects = [name for name in topology.incus.projects if name in there.projects]
    if projects and exposes_hosts(topology, there.version):
        evidence = f"Incus {there.version} lets the tenants of {', '.join(projects)} become root on a host"
        yield EXPOSED.on(host, evidence, tenant_advice(topology), "incus version")

"""Lint rules for Incus projects, certificates and users."""

from collections.abc import Iterator
from datetime import UTC, datetime

from meshctl.topology.instances import entries
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath
from meshctl.topology.projects import CertificateSection, ProjectSection, UserSection
from meshctl.topology.sizes import bytes_of

PROJECTS: YamlPath = ("incus", "projects")
CERTIFICATES: YamlPath = ("incus", "certificates")
DEFAULT = "default"

_HOST = frozenset(
    {
        "containers.lowlevel",
        "containers.privilege",
        "devices.disk",
        "devices.pci",
        "devices.proxy",
        "devices.unix-block",
        "devices.unix-char",
        "devices.unix-hotplug",
        "virtual-machines.lowlevel",
    }
)
"""The project permissions that let a tenant become root on a host."""

SAMPLES = frozenset(
    {
        "964836da136298e68739d4d72ab536a81337258692b45c05e5fccdf49a07e02f",
        "d9fad06449db26c89ac6bb69160686f445ed0cee20bd6fc046ab02361ea0a1c1",
    }
)
"""The fingerprints of the client certificates that come with the example topologies."""

_WEAK = 2048
"""The minimum RSA key size that Incus accepts, in bits (certificateValidate)."""


@rule(Severity.ERROR)
def project_uses(topology: Topology) -> Iterator[Hit]:
    """Check that the storage pools, networks and cluster groups of each project exist in the topology.

    A project can use only the resources that it lists. A misspelt name would go unnoticed until the first instance
    fails to launch.
    """
    incus = topology.incus
    pools = {incus.remote_pool, incus.local_pool, *incus.storage}
    outer = {name for name, resource in incus.networks.items() if resource.can_be_uplink}
    uplinks = outer | ({incus.uplink} if topology.uplink else set())
    known = {"pools": pools, "networks": {incus.network, *incus.networks}, "uplinks": uplinks}
    known["groups"] = {DEFAULT, *incus.groups}
    for name, project in incus.projects.items():
        for key, available in known.items():
            for resource in getattr(project, key) or ():
                if resource not in available:
                    hint = f"known: {', '.join(sorted(available)) or 'none'}"
                    yield (*PROJECTS, name, key), f"{resource!r} is not defined in the incus section; {hint}"
        if project.networks and project.uplinks:
            text = (
                "a project with its own networks cannot use the cluster's networks; set either `uplinks` or `networks`"
            )
            yield (*PROJECTS, name, "uplinks"), text


@rule(Severity.ERROR)
def group_hosts(topology: Topology) -> Iterator[Hit]:
    """Check that cluster groups contain only hosts of the topology, and that no group is called `default`.

    Incus adds every member to the `default` group, and requires each member to be in at least one group.
    """
    nodes = [node.name for node in topology.nodes]
    for name, hosts in topology.incus.groups.items():
        if name == DEFAULT:
            yield ("incus", "groups", name), "the default group always contains all hosts; choose a different name"
        for host in (host for host in hosts if host not in nodes):
            yield ("incus", "groups", name), f"there is no node {host}; known: {', '.join(nodes)}"


@rule(Severity.WARNING)
def project_groups(topology: Topology) -> Iterator[Hit]:
    """Check that the cluster groups of each project contain at least two hosts.

    With only one host, the project's instances cannot be restarted elsewhere when that host fails.
    """
    groups = {**topology.incus.groups, DEFAULT: [node.name for node in topology.nodes]}
    for name, project in topology.incus.projects.items():
        if project.groups and groups.keys() >= set(project.groups):
            hosts = {host for group in project.groups for host in groups[group]}
            hosts &= {node.name for node in topology.instance_hosts}
            if len(hosts) < min(2, len(topology.instance_hosts)):
                yield (
                    (*PROJECTS, name, "groups"),
                    (
                        f"the project's groups contain fewer than two hosts ({''.join(hosts) or 'none'}), so its "
                        "instances cannot fail over"
                    ),
                )


@rule(Severity.ERROR)
def project_own_networks(topology: Topology) -> Iterator[Hit]:
    """Check that a project's own networks have an uplink and do not exceed the project's network limit.

    Without `uplinks`, the project uses the cluster's networks, and Incus refuses to create networks in it.
    """
    for name, project in topology.incus.projects.items():
        where, most = (*PROJECTS, name, "own_networks"), project.limits.networks
        if project.own_networks and not project.uplinks:
            yield where, f"the project {name!r} has no `uplinks`, which `own_networks` requires"
        for network, one in project.own_networks.items():
            if one.uplink and one.uplink not in project.uplinks:
                yield (*where, network, "uplink"), f"{one.uplink} is not among the uplinks of the project {name!r}"
        if most is not None and len(project.own_networks) > most:
            yield where, f"the project has {len(project.own_networks)} networks; the limit is {most}"


@rule(Severity.ERROR)
def project_default(topology: Topology) -> Iterator[Hit]:
    """Check that no tenant project is called `default`.

    The `default` project contains the networks and profiles that all other projects build on. Restricting it would also
    restrict the cluster's administrators and meshctl.
    """
    if DEFAULT in topology.incus.projects:
        yield (
            (*PROJECTS, DEFAULT),
            "the default project is reserved for the cluster; configure its profiles in incus.profiles",
        )


@rule(Severity.ERROR)
def project_instance(topology: Topology) -> Iterator[Hit]:
    """Check that the default instance resources fit within the project's limits.

    Otherwise, every instance that is created without explicit limits would be rejected.
    """
    for name, project in topology.incus.projects.items():
        for key in ("cpu", "memory", "processes", "disk"):
            limit, one = getattr(project.limits, key), getattr(project.instance, key)
            if limit is not None and bytes_of(one) > bytes_of(limit):
                yield (
                    (*PROJECTS, name, "limits", key),
                    (
                        f"the default {key} limit per instance is {one} (see `instance`), "
                        f"but the project's limit is {limit}"
                    ),
                )
        yield from _pools(name, project)


def _pools(name: str, project: ProjectSection) -> Iterator[Hit]:
    first = next(iter(project.pools), "")
    limit = project.pools.get(first)
    if limit and bytes_of(project.instance.disk) > bytes_of(limit):
        text = (
            f"the default root disk size is {project.instance.disk} (see `instance`), "
            f"but the project's limit on the pool {first!r} is {limit}"
        )
        yield (*PROJECTS, name, "pools"), text


@rule(Severity.ERROR)
def certificate_projects(topology: Topology) -> Iterator[Hit]:
    """Check that certificates and users refer only to projects of the topology.

    Incus rejects a certificate that is restricted to an unknown project.
    """
    known = {*topology.incus.projects, DEFAULT}
    incus = topology.incus
    holders: dict[YamlPath, UserSection] = {("incus", "users", name): one for name, one in incus.users.items()}
    holders |= {(*CERTIFICATES, name): one for name, one in incus.certificates.items()}
    for where, one in holders.items():
        for key in ("projects", "view"):
            for project in () if getattr(one, key) == "all" else getattr(one, key):
                if project not in known:
                    yield (*where, key), f"there is no project {project} in incus.projects"


@rule(Severity.ERROR)
def authorization_scriptlet(topology: Topology) -> Iterator[Hit]:
    """Check that `users` and `view` are not combined with `incus.authorization: certificates`.

    Only the authorization scriptlet can restrict a user, or grant read-only access.
    """
    incus = topology.incus
    if incus.uses_scriptlet:
        return
    places: list[YamlPath] = [("incus", "users")] if incus.users else []
    places += [(*CERTIFICATES, name, "view") for name, one in incus.certificates.items() if one.view]
    for where in places:
        yield where, "this key needs the authorization scriptlet; delete `authorization: certificates`"


@rule(Severity.RISK)
def oidc_without_scriptlet(topology: Topology) -> Iterator[Hit]:
    """Check that OpenID Connect is not combined with `incus.authorization: certificates`.

    Without the authorization scriptlet, Incus treats everyone to whom the provider issues a token as an administrator,
    who can become root on the hosts.
    """
    if topology.incus.oidc and not topology.incus.uses_scriptlet:
        advice = "delete `authorization: certificates`, and list the users in incus.users"
        yield ("incus", "oidc"), f"every user of the provider is an administrator; {advice}"


@rule(Severity.ERROR)
def certificate_valid(topology: Topology) -> Iterator[Hit]:
    """Check that each trusted certificate is valid, is listed only once, and contains no private key.

    Incus rejects expired certificates and RSA keys shorter than 2048 bits. A private key does not belong in a file that
    other people read.
    """
    taken: dict[str, str] = {}
    for name, one in topology.incus.certificates.items():
        if fault := _fault(one):
            yield (*CERTIFICATES, name, "certificate"), fault
        elif one.der and (other := taken.setdefault(one.fingerprint, name)) != name:
            yield (*CERTIFICATES, name, "certificate"), f"the same certificate is already listed for {other}"


def _fault(one: CertificateSection) -> str:
    from cryptography import x509  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import rsa  # noqa: PLC0415

    if "PRIVATE KEY" in one.certificate:
        return (
            "the value contains a private key; configure only the certificate, and create a new key because this key "
            "may have been exposed"
        )
    if not one.der:
        return "the value is not a PEM certificate" if "-----" in one.certificate else ""
    try:
        certificate = x509.load_der_x509_certificate(one.der)
        key = certificate.public_key()
    except Exception as error:  # noqa: BLE001  (the library raises many exception types for invalid input)
        return f"the certificate is invalid: {error}"
    now = datetime.now(UTC)
    if certificate.not_valid_after_utc < now:
        return f"the certificate expired on {certificate.not_valid_after_utc:%Y-%m-%d}"
    weak = isinstance(key, rsa.RSAPublicKey) and key.key_size < _WEAK
    return f"the certificate's RSA key is shorter than {_WEAK} bits" if weak else ""


@rule(Severity.RISK)
def sample_certificate(topology: Topology) -> Iterator[Hit]:
    """Check that Incus is not told to trust a sample certificate of the example topologies.

    You do not have the private key of a sample, and cannot know who does.
    """
    for name, one in topology.incus.certificates.items():
        if one.fingerprint in SAMPLES:
            advice = "replace it with the client's own ~/.config/incus/client.crt, or delete the entry"
            yield (*CERTIFICATES, name, "certificate"), f"this certificate is one of meshctl's samples; {advice}"


@rule(Severity.WARNING)
def certificate_file(topology: Topology) -> Iterator[Hit]:
    """Check that each certificate file exists and contains a certificate.

    Paths are relative to the topology file. If a file is missing but Incus already trusts a certificate with the
    configured name, that certificate is kept. Otherwise `bootstrap` stops before it changes anything.
    """
    for name, one in topology.incus.certificates.items():
        if not one.der and "-----" not in one.certificate:
            yield (*CERTIFICATES, name, "certificate"), f"there is no certificate in {one.certificate}"


@rule(Severity.RISK)
def project_on_host(topology: Topology) -> Iterator[Hit]:
    """Check that no project has permissions that let a tenant escape from an instance.

    Privileged containers, low-level options and access to the hosts' disks, devices or sockets let a tenant become root
    on a host and read the data of all tenants. So does the project `default`, which has no restrictions.
    """
    clients: dict[YamlPath, UserSection] = {("incus", "users", name): one for name, one in topology.incus.users.items()}
    clients |= {(*CERTIFICATES, name): one for name, one in topology.incus.certificates.items() if one.type == "client"}
    for where, client in clients.items():
        if client.is_tenant and DEFAULT in client.projects:
            advice = "remove it, or write `projects: all` for an administrator"
            yield (*where, "projects"), f"with the project default, this client can become root on the hosts; {advice}"
    for name, project in topology.incus.projects.items():
        if risky := sorted(_HOST.intersection(project.allow)):
            yield (
                (*PROJECTS, name, "allow"),
                f"with {', '.join(risky)}, the project's users can become root on the hosts",
            )


@rule(Severity.WARNING)
def project_pools(topology: Topology) -> Iterator[Hit]:
    """Check that each project has a storage pool.

    A project can use only the pools that it lists. Without a pool, it cannot have instances or volumes.
    """
    for name, project in topology.incus.projects.items():
        if not project.pools:
            yield (*PROJECTS, name), "the project has no storage pool; add a pool to `pools`"


@rule(Severity.RISK)
def project_shares_network(topology: Topology) -> Iterator[Hit]:
    """Check that no tenant shares a network with another project.

    The tenant's instances can reach every port of the other instances there. An ACL does not prevent that, because a
    tenant can override it on their own interfaces. Your own instances are on `incus.network` by default.
    """
    incus = topology.incus
    own = [entry.section for entry in entries(incus.instances) if entry.project == DEFAULT]
    owners = {incus.network, topology.default_network, *(nic.network for one in own for nic in one.networks.values())}
    for name, project in incus.projects.items():
        for network in project.networks:
            others = [other for other, one in incus.projects.items() if other != name and network in one.networks]
            if network in owners:
                others.append(DEFAULT)
            if others:
                advice = "add a network to incus.networks for this project alone"
                yield (*PROJECTS, name, "networks"), f"{network} is shared with {', '.join(others)}; {advice}"

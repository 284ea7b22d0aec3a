"""Incus' projects and who may use them."""

from collections.abc import Iterator
from datetime import UTC, datetime

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath
from meshctl.topology.projects import CertificateSection, ProjectSection, UserSection, bytes_of

PROJECTS: YamlPath = ("incus", "projects")
CERTIFICATES: YamlPath = ("incus", "certificates")
DEFAULT = "default"

_HOST = frozenset(
    {
        "containers.lowlevel",
        "containers.privilege",
        "devices.disk",
        "devices.pci",
        "devices.unix-block",
        "virtual-machines.lowlevel",
    }
)
"""With these a tenant can become root on a host."""

_WEAK = 2048
"""Bits of an RSA key that Incus wants (certificateValidate)."""


@rule(Severity.ERROR)
def project_uses(topology: Topology) -> Iterator[Hit]:
    """A project names storage pools, networks and cluster groups that this file has.

    All others are closed to it. With a misspelt name it could use nothing, and would say so at its first instance.
    """
    incus = topology.incus
    pools = {incus.remote_pool, incus.local_pool, *incus.storage}
    outer = {name for name, one in incus.networks.items() if one.type != "ovn"}
    uplinks = outer | ({incus.uplink} if topology.uplink else set())
    known = {"pools": pools, "networks": {incus.network, *incus.networks}, "uplinks": uplinks}
    known["groups"] = {DEFAULT, *incus.groups}
    for name, project in incus.projects.items():
        for key, there in known.items():
            for one in getattr(project, key) or ():
                if one not in there:
                    said = f"known here: {', '.join(sorted(there)) or 'none'}"
                    yield (*PROJECTS, name, key), f"there is no {one} in incus; {said}"
        if project.networks and project.uplinks:
            text = "with networks of its own (uplinks) a project can't use the cluster's; state one of the two"
            yield (*PROJECTS, name, "uplinks"), text


@rule(Severity.ERROR)
def group_hosts(topology: Topology) -> Iterator[Hit]:
    """A cluster group has hosts of this file, and isn't Incus' own.

    Incus puts each member into the group `default`, and wants it in one group at least.
    """
    nodes = [node.name for node in topology.nodes]
    for name, hosts in topology.incus.groups.items():
        if name == DEFAULT:
            yield ("incus", "groups", name), "this group has all hosts by itself; choose another name"
        for host in (host for host in hosts if host not in nodes):
            yield ("incus", "groups", name), f"there is no node {host}; known here: {', '.join(nodes)}"


@rule(Severity.WARNING)
def project_groups(topology: Topology) -> Iterator[Hit]:
    """A project's cluster groups have two hosts at least.

    With one, its instances have nowhere to go when that host is lost.
    """
    groups = {**topology.incus.groups, DEFAULT: [node.name for node in topology.nodes]}
    for name, project in topology.incus.projects.items():
        if project.groups and groups.keys() >= set(project.groups):
            hosts = {host for group in project.groups for host in groups[group]}
            if len(hosts) < min(2, len(topology.nodes)):
                yield (
                    (*PROJECTS, name, "groups"),
                    f"its instances may run on {''.join(hosts) or 'no host'}, and no other",
                )


@rule(Severity.ERROR)
def project_own_networks(topology: Topology) -> Iterator[Hit]:
    """A project with networks of its own has an uplink for them, and may have as many.

    Without `uplinks` Incus gives a project the cluster's networks, and refuses others.
    """
    for name, project in topology.incus.projects.items():
        where, most = (*PROJECTS, name, "own_networks"), project.limits.networks
        if project.own_networks and not project.uplinks:
            yield where, f"{name} has no `uplinks`, by which they could leave"
        for network, one in project.own_networks.items():
            if one.uplink and one.uplink not in project.uplinks:
                yield (*where, network, "uplink"), f"{one.uplink} is not among the uplinks of {name}"
        if most is not None and len(project.own_networks) > most:
            yield where, f"{len(project.own_networks)} networks; the limit is {most}"


@rule(Severity.ERROR)
def project_default(topology: Topology) -> Iterator[Hit]:
    """Tenants have projects of their own.

    Incus' project `default` has the networks and profiles that all others build on. Restrictions there would be for
    the cluster's administrators, and for meshctl.
    """
    if DEFAULT in topology.incus.projects:
        yield (*PROJECTS, DEFAULT), "is the cluster's own; profiles in it are incus.profiles"


@rule(Severity.ERROR)
def project_instance(topology: Topology) -> Iterator[Hit]:
    """What an instance gets that states nothing fits into the project's limits.

    Otherwise no instance could be made without options.
    """
    for name, project in topology.incus.projects.items():
        for key in ("cpu", "memory", "processes", "disk"):
            limit, one = getattr(project.limits, key), getattr(project.instance, key)
            if limit is not None and bytes_of(one) > bytes_of(limit):
                yield (*PROJECTS, name, "limits", key), f"an instance gets {one}, see `instance`; the limit is {limit}"
        yield from _pools(name, project)


def _pools(name: str, project: ProjectSection) -> Iterator[Hit]:
    first = next(iter(project.pools), "")
    limit = project.pools.get(first)
    if limit and bytes_of(project.instance.disk) > bytes_of(limit):
        text = f"the root disk of an instance gets {project.instance.disk}, see `instance`; {first} has {limit} for it"
        yield (*PROJECTS, name, "pools"), text


@rule(Severity.ERROR)
def certificate_projects(topology: Topology) -> Iterator[Hit]:
    """Certificates are for projects of this file, or for all.

    Incus refuses a certificate for a project that it doesn't have.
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
    """Users and those who only look are for `incus.authorization: scriptlet`.

    Incus alone takes everybody who logs in by OpenID Connect for an administrator, and lets certificates do everything
    in their projects.
    """
    incus = topology.incus
    if incus.authorization == "scriptlet":
        return
    stated = [key for key in ("oidc", "users") if getattr(incus, key)]
    places: list[YamlPath] = [("incus", key) for key in stated]
    places += [(*CERTIFICATES, name, "view") for name, one in incus.certificates.items() if one.view]
    for where in places:
        yield where, "needs `authorization: scriptlet` beside it"


@rule(Severity.ERROR)
def certificate_valid(topology: Topology) -> Iterator[Hit]:
    """A trusted certificate is one that Incus takes, and one person's.

    It refuses expired ones and RSA keys under 2048 bits. A private key has no place in a file that others read.
    """
    taken: dict[str, str] = {}
    for name, one in topology.incus.certificates.items():
        if fault := _fault(one):
            yield (*CERTIFICATES, name, "certificate"), fault
        elif one.der and (other := taken.setdefault(one.fingerprint, name)) != name:
            yield (*CERTIFICATES, name, "certificate"), f"is the certificate of {other}, too"


def _fault(one: CertificateSection) -> str:
    from cryptography import x509  # noqa: PLC0415
    from cryptography.hazmat.primitives.asymmetric import rsa  # noqa: PLC0415

    if "PRIVATE KEY" in one.certificate:
        return "holds a private key; state the certificate alone, and make a new key: others may have read this one"
    if not one.der:
        return "is no PEM certificate" if "-----" in one.certificate else ""
    try:
        certificate = x509.load_der_x509_certificate(one.der)
        key = certificate.public_key()
    except Exception as error:  # noqa: BLE001  (the library raises many kinds for what is no certificate)
        return f"is no certificate: {error}"
    now = datetime.now(UTC)
    if certificate.not_valid_after_utc < now:
        return f"expired on {certificate.not_valid_after_utc:%Y-%m-%d}"
    weak = isinstance(key, rsa.RSAPublicKey) and key.key_size < _WEAK
    return f"its RSA key has less than {_WEAK} bits" if weak else ""


@rule(Severity.WARNING)
def certificate_file(topology: Topology) -> Iterator[Hit]:
    """The files of certificates are beside the topology.

    What Incus has of that name stays as it is; with nothing there, a bootstrap refuses before its first change.
    """
    for name, one in topology.incus.certificates.items():
        if not one.der and "-----" not in one.certificate:
            yield (*CERTIFICATES, name, "certificate"), f"there is no certificate in {one.certificate}"


@rule(Severity.WARNING)
def project_on_host(topology: Topology) -> Iterator[Hit]:
    """Tenants stay inside their instances.

    Privileged containers, low-level options and the hosts' own disks and devices let a tenant become root on a host,
    and so see everybody's data.
    """
    for name, project in topology.incus.projects.items():
        if risky := sorted(_HOST.intersection(project.allow)):
            yield (*PROJECTS, name, "allow"), f"{', '.join(risky)} can make its users root on the hosts"


@rule(Severity.WARNING)
def project_pools(topology: Topology) -> Iterator[Hit]:
    """A project has a storage pool.

    Without any it can have neither instances nor volumes: all pools are closed to it.
    """
    for name, project in topology.incus.projects.items():
        if not project.pools:
            yield (*PROJECTS, name), "may use no storage pool; name one in `pools`"


@rule(Severity.WARNING)
def project_shares_network(topology: Topology) -> Iterator[Hit]:
    """A network that a tenant shares with others has an ACL.

    Without one, the tenant's instances reach every port of the other instances on it. Your own instances are on
    `incus.network`; give the tenant a network of its own instead.
    """
    incus = topology.incus
    for name, project in incus.projects.items():
        for network in project.networks:
            others = [other for other, one in incus.projects.items() if other != name and network in one.networks]
            others += [DEFAULT] if network == incus.network else []
            section = incus.networks.get(network)
            if others and not (section and (section.acls or section.config.get("security.acls"))):
                yield (*PROJECTS, name, "networks"), f"{network} has no ACL, and is shared with {', '.join(others)}"

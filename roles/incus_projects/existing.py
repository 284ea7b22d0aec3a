"""Find the projects, profiles and certificates that are not in the topology, for `meshctl import`."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from pydantic import ValidationError

from meshctl.contract.cluster import Cluster
from meshctl.contract.existing import NO_KEY, SECRET, Existing, Inventory, Omission, Path, together
from meshctl.services.incus import BOOT_PRIORITY, importable
from meshctl.services.incus.resources import Declared
from meshctl.services.incus.virtualization import START_COMMANDS, STATEFUL, is_own_command
from meshctl.topology import Topology
from meshctl.topology.projects import CertificateSection, ProjectSection

from . import addresses, describing, project_networks, rights, wanted
from .tenants import Tenants, read_tenants

Json = Any
_EMPTY: Json = {"config": {}, "devices": {}}


async def importable_tenants(cluster: Cluster) -> Inventory:
    """Return the projects, profiles and certificates that are not in the topology file."""
    topology, there = cluster.topology, await read_tenants(cluster.leader)
    configured = topology.incus.projects
    networks = await project_networks.importable_networks(cluster.leader, topology, there)
    return together(
        [
            *(_project(there, name, networks) for name in there.projects if name not in {wanted.DEFAULT, *configured}),
            *(_profiles(there, name, {wanted.DEFAULT, *one.profiles}) for name, one in configured.items()),
            *(networks[name] for name in configured if name in networks),
            *_own_profiles(topology, there),
            *_certificates(topology, there),
            rights.importable_rights(topology, there),
        ]
    )


def _project(there: Tenants, name: str, networks: Mapping[str, Inventory]) -> Inventory:
    """Return the topology entries for a project, its networks and its profiles.

    The project is reported as omitted if running bootstrap with these entries would change it.
    """
    entry, thing, path = there.projects[name], f"the project {name}", ("incus", "projects", name)
    config, profile = entry["config"], there.profiles.get((name, wanted.DEFAULT), _EMPTY)
    if config.get("restricted") != "true":
        why = "it is not restricted, and the topology supports only restricted projects"
        return Inventory(omitted=(Omission(thing, why),))
    section = describing.project(config, there.pools, profile)
    inside = together([networks.get(name, Inventory()), _profiles(there, name, {wanted.DEFAULT})])
    changed = _with_default_profile(section, [one[-1] for one in inside.keys if "own_networks" in one], profile)

    def declare(section: Json) -> Declared:
        return wanted.project(name, ProjectSection.model_validate(section), there.pools)

    found = importable.unchanged(path, section, entry, declare)
    if found.keys and changed:
        in_profile = (f"{one} of its default profile" for one in changed)
        found = Inventory(omitted=(importable.changing(thing, in_profile, {path: section}), *found.omitted))
    if not found.keys:  # the project is not imported, so its contents are not imported either
        first, *others = found.omitted
        found = Inventory(omitted=(replace(first, keys={**first.keys, **inside.keys}), *others))
        inside = Inventory(omitted=inside.omitted)
    beside = Inventory(
        omitted=tuple(
            Omission(f"{key} of {thing}", NO_KEY)
            for key in describing.unsupported_settings(addresses.without_managed(config))
        )
    )
    secret = Inventory(omitted=tuple(_secrets(f"the default profile of {thing}", profile)))
    return together([found, beside, secret, inside])


def _with_default_profile(section: dict[str, Json], networks: Sequence[str], profile: Json) -> list[str]:
    """Add the default profile's custom settings to `section`, and return the keys that bootstrap would change."""
    inside: Json = {"own_networks": {name: {} for name in networks}}
    try:
        defaults = wanted.default_profile(ProjectSection.model_validate(section | inside), _EMPTY)
        if custom := describing.profile(profile, defaults):
            section["profiles"] = {wanted.DEFAULT: custom}
        after = wanted.default_profile(ProjectSection.model_validate(section | inside), profile)
    except ValidationError:  # validation of the topology file reports the error
        return []
    parts = [(after[part], profile[part]) for part in ("config", "devices")]
    return [name for new, old in parts for name in {**new, **old} if new.get(name) != old.get(name)]


def _profiles(there: Tenants, project: str, known: set[str]) -> Inventory:
    path = ("incus", "projects", project, "profiles")
    found = (one for (of, name), one in there.profiles.items() if of == project and name not in known)
    return together(_profile((*path, one["name"]), one, _EMPTY) for one in found)


def _own_profiles(topology: Topology, there: Tenants) -> Iterator[Inventory]:
    """Yield the profiles of the project `default`, without the disk and NIC that meshctl adds automatically."""
    incus = topology.incus
    root = {"type": "disk", "path": "/", "pool": incus.remote_pool}
    nic = {"type": "nic", "name": wanted.NIC, "network": incus.network}
    defaults = {"config": {STATEFUL: "true", BOOT_PRIORITY: "0"}, "devices": {wanted.ROOT: root, wanted.NIC: nic}}
    for (project, name), one in there.profiles.items():
        if project == wanted.DEFAULT and name not in incus.profiles:
            found = _profile(
                ("incus", "profiles", name), _without_own_command(one), defaults if name == wanted.DEFAULT else _EMPTY
            )
            usual = name == wanted.DEFAULT and not any(found.keys.values())
            yield Inventory(omitted=found.omitted) if usual else found


def _without_own_command(profile: Json) -> Json:
    """Return a profile without the limit for live migrations, which meshctl derives from the cables."""
    config = profile["config"].items()
    kept = {key: value for key, value in config if not (key == START_COMMANDS and is_own_command(value))}
    return {**profile, "config": kept}


def _profile(path: Path, there: Json, usual: Json) -> Inventory:
    of = f" of the project {path[2]}" if path[1] == "projects" else ""
    thing = f"the profile {path[-1]}{of}"
    described = (
        () if path[-1] == wanted.DEFAULT else importable.omitted_description(thing, there.get("description", ""))
    )
    return Inventory({path: describing.profile(there, usual)}, (*described, *_secrets(thing, there)))


def _secrets(thing: str, profile: Json) -> Iterator[Omission]:
    yield from importable.secrets(thing, profile["config"])
    for name, device in profile["devices"].items():
        if device != importable.open_settings(device):
            yield Omission(f"the device {name} of {thing}", SECRET)


def _certificates(topology: Topology, there: Tenants) -> Iterator[Inventory]:
    """Yield the client certificates that are not in the topology, ignoring the members' server certificates."""
    configured = topology.incus.certificates
    known, taken = {one.fingerprint for one in configured.values()}, set(configured)
    for entry in there.certificates:
        name = entry["name"]
        if entry["type"] == "server" or entry["fingerprint"] in known:
            continue
        if name in taken:
            thing = f"the certificate {entry['fingerprint'][:12]} of {name}"
            yield Inventory(
                omitted=(Omission(thing, "its name is not unique; rename it with `incus config trust edit`"),)
            )
            continue
        taken.add(name)

        def declare(section: Json, name: str = name) -> Declared:
            return wanted.certificate(name, CertificateSection.model_validate(section))

        described = {**entry, "description": entry["description"].replace(wanted.BY_MESHCTL, "")}
        path, thing = ("incus", "certificates", name), f"the certificate {name}"
        yield importable.unchanged(path, describing.certificate(entry), described, declare, thing)


EXISTING = Existing(look=importable_tenants)

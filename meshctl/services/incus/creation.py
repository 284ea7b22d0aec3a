"""Create storage pools and networks, correct their settings, and add devices to the default profile."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from urllib.parse import quote

from tenacity import AsyncRetrying, RetryError, retry_if_result, stop_after_attempt

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.errors import CommandError, HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services.incus import DEFAULT_PROFILE, MARK, POOLS, Kind, Resource, change, devices, networks, pools, read
from meshctl.services.incus.secret_keys import display_value
from meshctl.services.together import together


@dataclass(frozen=True, slots=True)
class Wanted:
    """The desired state of a storage pool or network, with its cluster-wide and member-specific settings."""

    collection: Kind
    name: str
    kind: str
    config: Mapping[str, str]
    per_member: Mapping[str, Mapping[str, str]]
    once: Mapping[str, str] = field(default_factory=dict)
    """The settings that are applied only at creation. The operator may change them afterwards."""

    @property
    def word(self) -> str:
        """The name of the resource type in messages."""
        return "storage pool" if self.collection == "storage-pools" else "network"

    def body(self, config: Mapping[str, str]) -> dict[str, object]:
        """Return the body of the request that creates the storage pool or network."""
        key = "driver" if self.collection == "storage-pools" else "type"
        return {"name": self.name, key: self.kind, "config": dict(config)}


async def find_resource(host: Host, wanted: Wanted) -> Resource | None:
    """Return the current state of a storage pool or network, or None if it does not exist."""
    if wanted.collection == "storage-pools":
        return (await read(host, POOLS, pools)).get(wanted.name)
    return await network(host, wanted.name)


async def network(host: Host, name: str) -> Resource | None:
    """Return a managed network by name, or None if it does not exist.

    Listing all networks would cost ten times as much, because Incus would inspect every NIC of the host.
    """
    path = f"/1.0/networks/{quote(name)}"
    try:
        return await read(host, path, lambda data: networks([data]).get(name))
    except CommandError as error:
        if "not found" in error.stderr.lower() and error.status == 1:
            return None
        raise


async def create_resource(host: Host, wanted: Wanted, seen: Resource | None) -> None:
    """Create a storage pool or network that is missing or partly created, and wait until it exists.

    The resource is first defined as pending on each member and then created cluster-wide. A single member needs only
    one request. Raises RefusedError if a resource of a different type has the same name.
    """
    refuse_other(host, wanted, seen)
    names = list(wanted.per_member)
    if len(names) == 1:
        whole = {**wanted.once, **wanted.config, **wanted.per_member[names[0]]}
        reason = f"the {wanted.word} does not exist"
        await change(host, "POST", f"/1.0/{wanted.collection}", wanted.body(whole), reason=reason)
    else:
        await _define_pending(host, wanted, seen)
        # "Already partially created. Please do not specify any global config when re-running create"
        config = {**wanted.once, **wanted.config}
        config = {} if seen and config.keys() & seen.config.keys() else config
        reason = f"the {wanted.word} '{wanted.name}' is still pending"
        await change(host, "POST", f"/1.0/{wanted.collection}", wanted.body(config), reason=reason)
    await host.until(f"{wanted.word} {wanted.name}", lambda: _why_not_created(host, wanted), timeout=20)


async def clear_folder(host: Host, pool: str) -> None:
    """Remove the empty directories that an interrupted attempt to create a storage pool left behind.

    They cause the error "Storage pool directory already exists". Call this only for pools whose status is not Created.
    Directories that are not empty are kept, and Incus then reports them.
    """
    directory = f"/var/lib/incus/storage-pools/{pool}"
    if (await host.query(["test", "-d", directory], ok=(0, 1))).ok:
        argv = ["find", directory, "-depth", "-type", "d", "-empty", "-delete"]
        await host.run(argv, reason=f"an interrupted attempt to create the storage pool '{pool}' left this directory")


async def make_folder(host: Host, pool: str, folder: str) -> None:
    """Create the source directory of a pool with the `dir` driver, because Incus requires the directory to exist.

    Do nothing if `folder` is "". Incus then creates a directory in its default location.
    """
    if folder and not (await host.query(["test", "-d", folder], ok=(0, 1))).ok:
        await host.run(["mkdir", "-p", folder], reason=f"the storage pool '{pool}' needs this directory")


async def _define_pending(host: Host, wanted: Wanted, seen: Resource | None) -> None:
    """Define a storage pool or network as pending on each member.

    The first request runs alone, because it creates the database entry. The others run concurrently. OVN networks have
    no member-specific settings and skip this step.
    """
    if wanted.kind == "ovn":
        return
    defined = seen.locations if seen else frozenset()
    targets = [name for name in wanted.per_member if name not in defined]
    first, rest = (targets[:1], targets[1:]) if seen is None else ([], targets)
    for batch in (first, rest):
        await together(*(_define_on_member(host, wanted, name) for name in batch))


async def _define_on_member(host: Host, wanted: Wanted, name: str) -> None:
    path, body = f"/1.0/{wanted.collection}?target={quote(name)}", wanted.body(wanted.per_member[name])
    await change(host, "POST", path, body, reason=f"the {wanted.word} '{wanted.name}' is not defined on {name}")


async def _why_not_created(host: Host, wanted: Wanted) -> str:
    current = await find_resource(host, wanted)
    if current is None:
        return "it does not exist"
    return (
        "" if current.created_on(wanted.per_member) else f"{current.status} on {', '.join(sorted(current.locations))}"
    )


_OFF = frozenset({"ipv4.nat", "ipv6.nat"})
"""The network settings that default to `false`."""


def differing(wanted: Mapping[str, str], seen: Mapping[str, str]) -> dict[str, str]:
    """Return the wanted settings that differ from the current settings. The value "" means unset."""
    effective = {key: _effective(key, value) for key, value in wanted.items()}
    return {key: value for key, value in effective.items() if value != _effective(key, seen.get(key, ""))}


def _effective(key: str, value: str) -> str:
    return value or ("false" if key in _OFF else "")


def wrong_settings(host: str, wanted: Wanted, seen: Resource, command: str) -> list[Problem]:
    """Return a problem for each setting of a storage pool or network that differs from the topology."""
    advice = bootstrap_first("Run bootstrap to set the key. To keep the current value, configure it in the topology.")
    name = f"{wanted.word} {wanted.name}"
    return [
        Problem(
            host,
            f"the setting {key} of {name} differs from the topology",
            display_value(key, value),
            display_value(key, seen.config.get(key)),
            command,
            advice,
        )
        for key, value in differing(wanted.config, seen.config).items()
    ]


async def correct(host: Host, wanted: Wanted, seen: Resource) -> None:
    """Update the settings of a storage pool or network that differ from the topology, and keep all other settings.

    The request repeats the current description, because Incus clears the description if a PATCH request omits it.
    """
    if differs := differing(wanted.config, seen.config):
        body = {"config": differs} | ({"description": seen.description} if seen.description else {})
        reason = f"the {wanted.word} '{wanted.name}' has settings that differ from the topology: {', '.join(differs)}"
        await change(host, "PATCH", f"/1.0/{wanted.collection}/{wanted.name}", body, reason=reason)


def undeclared(seen: Iterable[Resource], declared: Iterable[str]) -> list[str]:
    """Return the names of the resources that meshctl created and that the topology no longer declares."""
    names = frozenset(declared)
    return [resource.name for resource in seen if MARK in resource.config and resource.name not in names]


def refuse_other(host: Host, wanted: Wanted, seen: Resource | None) -> None:
    """Raise RefusedError if a storage pool or network with this name exists but has a different type."""
    if seen and seen.kind != wanted.kind:
        raise RefusedError(
            host.name,
            f"Incus has a {wanted.word} '{wanted.name}' of type {seen.kind}, which cannot be changed to {wanted.kind}",
            advice=f"Give the new {wanted.word} a different name in the topology's incus section, or undo the edit.",
        )


async def ensure_device(host: Host, name: str, wanted: Mapping[str, str]) -> str:
    """Add a device to the default profile, or return the differing settings if a device of that name exists.

    `incus profile device add` sends the profile's ETag, so two roles that add devices at the same time cannot overwrite
    each other. The second role gets an error and tries again.
    """

    async def attempt() -> str | None:
        present = (await read(host, DEFAULT_PROFILE, devices)).get(name)
        if present is None:
            await host.run(add_device(name, wanted), reason=f"the default profile has no device {name}", ok=None)
            return None
        differing = {key: present.get(key, "") for key, value in wanted.items() if present.get(key) != value}
        return ", ".join(f"{key}={value}" for key, value in differing.items())

    retrying = AsyncRetrying(stop=stop_after_attempt(4), retry=retry_if_result(lambda found: found is None))
    try:
        return await retrying(attempt)
    except RetryError:
        raise HostError(
            host.name,
            f"the default profile of Incus still has no device {name} after four attempts to add it",
            advice="Another program keeps changing the profile. Run `incus monitor --type=lifecycle` to identify it.",
        ) from None


def add_device(name: str, wanted: Mapping[str, str]) -> list[str]:
    """Return the command that adds a device to the default profile."""
    options = [f"{key}={value}" for key, value in wanted.items() if key != "type"]
    return ["incus", "profile", "device", "add", "default", name, wanted["type"], *options]

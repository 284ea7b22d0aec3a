"""Decide which Incus settings can be imported into a topology file."""

import re
from collections import Counter
from collections.abc import Callable, Container, Iterable, Iterator, Mapping
from typing import Any

from pydantic import ValidationError

from meshctl.contract.existing import NO_KEY, SECRET, Inventory, Omission, Path
from meshctl.services.incus import MARK, creation, resources
from meshctl.services.incus.resources import Declared
from meshctl.services.incus.secret_keys import secret

_NOT_CONFIGURED = "the topology does not configure this setting, and bootstrap leaves it unchanged"


def user_settings(config: Mapping[str, str]) -> dict[str, str]:
    """Return the settings without the keys that Incus and meshctl use for their own records."""
    return {key: value for key, value in config.items() if key != MARK and not key.startswith("volatile.")}


def open_settings(config: Mapping[str, str]) -> dict[str, str]:
    """Return the settings that are not secrets."""
    return {key: value for key, value in config.items() if not secret(key, value)}


def secrets(thing: str, config: Mapping[str, str]) -> Iterator[Omission]:
    """Report each setting that is not imported into the topology because it may be a secret."""
    return (Omission(f"{key} of {thing}", SECRET) for key, value in config.items() if secret(key, value))


def omitted_settings(thing: str, config: Mapping[str, str], known: Container[str]) -> Iterator[Omission]:
    """Report each setting of a resource that is not imported because its key is not in `known`."""
    for key, value in user_settings(config).items():
        if key not in known:
            yield Omission(f"{key} of {thing}", SECRET if secret(key, value) else _NOT_CONFIGURED)


def omitted_description(thing: str, description: str) -> Iterator[Omission]:
    """Report that a resource's description, if any, is not imported. The topology has no key for descriptions."""
    if description:
        yield Omission(f"the description of {thing}", NO_KEY)


def unchanged(
    path: Path, section: Any, entry: Mapping[str, Any], declare: Callable[[Any], Declared], thing: str = ""
) -> Inventory:
    """Import an Incus resource as a topology section, provided that bootstrap would leave the resource unchanged.

    Otherwise the resource is reported as not imported. If the callback `declare` raises pydantic's ValidationError, the
    section is returned anyway, so that the later validation of the topology file explains what is invalid.
    """
    try:
        resource = declare(section)
    except ValidationError:
        return Inventory({path: section})
    thing = thing or f"the {resource.word} {resource.name}"
    description = omitted_description(thing, entry.get("description", ""))
    if differs := resources.differing(resource, entry):
        changes = (f"{name}{f' to {value}' if isinstance(value, str) else ''}" for name, (value, _) in differs.items())
        return Inventory(omitted=(changing(thing, changes, {path: section}), *description))
    return Inventory({path: section}, tuple(description))


def changing(thing: str, changes: Iterable[str], keys: Mapping[Path, Any]) -> Omission:
    """Report that a resource is not imported because the next bootstrap would then change the resource."""
    return Omission(thing, f"a bootstrap would change {', '.join(changes)}", keys)


def additional_settings(
    there: Mapping[str, str], stated: Mapping[str, str], usual: Mapping[str, str]
) -> dict[str, Any]:
    """Return the additional settings that a resource's `config` section needs to reproduce its current state.

    `there` holds the current settings, `stated` the settings that the topology already configures, and `usual` the
    defaults that bootstrap applies by itself.
    """
    every = {key: there.get(key, "") for key in (*there, *stated)}
    differs = open_settings(creation.differing(every, stated))
    return settings({key: value for key, value in differs.items() if usual.get(key) != value})


def by_member(values: Mapping[str, str], key: str) -> dict[str, Any]:
    """Convert per-member values to a topology section with a default value and a list of exceptions.

    The most common value is stored under `key`. Members with a different value are listed under "nodes".

    >>> by_member({"node1": "eth4", "node2": "eth5", "node3": "eth4"}, "nic")
    {'nic': 'eth4', 'nodes': {'node2': 'eth5'}}
    """
    usual = Counter(values.values()).most_common(1)[0][0] if values and all(values.values()) else ""
    others = {name: value for name, value in values.items() if value != usual}
    return ({key: usual} if usual else {}) | ({"nodes": others} if others else {})


def settings(config: Mapping[str, str]) -> dict[str, str | int | bool]:
    """Convert Incus settings to natural YAML types, so that `true` and `1442` are written without quotes.

    >>> settings({"ipv4.nat": "true", "bridge.mtu": "1442", "user.number": "007"})
    {'ipv4.nat': True, 'bridge.mtu': 1442, 'user.number': '007'}
    """
    return {key: value_of(value) for key, value in config.items()}


def value_of(text: str) -> str | int | bool:
    """Convert the value of an Incus setting to a boolean or an integer where possible."""
    if text in {"true", "false"}:
        return text == "true"
    return int(text) if re.fullmatch(r"0|[1-9][0-9]{0,17}", text) else text

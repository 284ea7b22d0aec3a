"""Lint rules for the options that the topology passes on to Incus as they are."""

import difflib
from collections.abc import Collection, Iterable, Iterator
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

from meshctl.topology.instances import Instance
from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.positions import Path as YamlPath
from meshctl.topology.projects import ProfileSection

_MOVING_KEYS = {
    "cluster.healing_threshold": "Incus would restart a silent host's instances without fencing it; use incus.healing",
    "cluster.rebalance.interval": "Incus would move virtual machines without meshctl's checks; delete this key",
}


@cache
def _known() -> dict[str, frozenset[str]]:
    paragraphs = Path(__file__).with_suffix(".txt").read_text().split("\n\n")[1:]
    return {name: frozenset(keys) for name, *keys in map(str.split, paragraphs)}


def _unknown(where: YamlPath, what: str, names: Iterable[str], known: Collection[str]) -> Iterator[Hit]:
    for name in names:
        if name not in known and not any(fnmatchcase(name, one) for one in known if "*" in one):
            hint = "".join(f"; did you mean {one}?" for one in difflib.get_close_matches(name, sorted(known), n=1))
            yield (*where, "type" if what == "type of device" else name), f"Incus has no {what} {name}{hint}"


def _sections(topology: Topology) -> Iterator[tuple[YamlPath, Instance | ProfileSection]]:
    incus = topology.incus
    yield from ((("incus", "instances", name), one) for name, one in incus.instances.items())
    yield from ((("incus", "profiles", name), one) for name, one in incus.profiles.items())
    for key, project in incus.projects.items():
        yield from ((("incus", "projects", key, "profiles", name), one) for name, one in project.profiles.items())


@rule(Severity.WARNING)
def incus_option_names(topology: Topology) -> Iterator[Hit]:
    """Check that Incus knows each option and each type of device.

    A misspelt name would fail at the end of a bootstrap. This is only a warning, because a later Incus may know it.
    """
    known = _known()
    yield from _unknown(("incus", "config"), "option", topology.incus.config, known["server"])
    for where, section in _sections(topology):
        yield from _unknown((*where, "config"), "option", section.config, known["instance"])
        for name, device in section.devices.items():
            place, kind = (*where, "devices", name), device.get("type", "none")
            yield from _unknown(place, "type of device", [kind], known.keys() - {"instance", "server"})
            yield from _unknown(place, f"{kind} option", device, known.get(device.get("type", ""), "*"))


@rule(Severity.RISK)
def incus_moves_instances(topology: Topology) -> Iterator[Hit]:
    """Check that Incus is not told to move instances by itself.

    Incus does not fence a host, compare CPUs or wait for maintenance, so a move can crash a guest or damage its disk.
    """
    for key, text in _MOVING_KEYS.items():
        if topology.incus.config.get(key, "") not in {"", "0"}:
            yield ("incus", "config", key), text


@rule(Severity.ERROR)
def incus_acme(topology: Topology) -> Iterator[Hit]:
    """Check that Incus is not told to fetch its certificate with ACME.

    Incus needs the program `lego` for that, which meshctl does not install, so the keys would have no effect.
    """
    for key in topology.incus.config:
        if key.startswith("acme."):
            yield ("incus", "config", key), "ACME is not supported; delete the key, and use a reverse proxy instead"

"""Check that exactly one host holds the floating address, and that the other hosts could take it."""

import asyncio
import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.host.base import Host
from meshctl.services.floating import SOCKET, UNIT, holds_address
from meshctl.services.systemd.units import units
from meshctl.topology import Node, Topology, endpoint
from meshctl.topology.site import VRRP_GROUPS, Floating

from . import files

_LOG = f"journalctl -u {UNIT}"
_INCUS_SECONDS = 3


@dataclass(frozen=True, slots=True)
class HostState:
    """The state of the floating address on one host."""

    holds: bool
    running: bool
    failed: tuple[files.Check, ...] = ()
    listens: bool = True
    """Whether the host would accept Incus connections on the floating address."""
    reaches: bool = True
    """Whether Incus answers this host on the floating address."""


async def read_state(topology: Topology, floating: Floating, node: Node, host: Host) -> HostState | None:
    """Return the host's state, or None for a witness."""
    if node.witness:
        return None
    checks, port = files.checks(topology, node), topology.incus.port
    api, seconds = endpoint(floating.address, port), host.reply_timeout(_INCUS_SECONDS)
    holds, seen, sockets, reached, results = await asyncio.gather(
        holds_address(host, str(floating.address)),
        units(host, UNIT, files=False),
        host.query(["ss", "-Hltn", f"sport = :{port}"]),
        host.query([files.CHECK, "incus", api, seconds], ok=None),
        asyncio.gather(*(host.query(_patient_command(check, seconds), ok=None) for check in checks)),
    )
    failed = tuple(check for check, result in zip(checks, results, strict=True) if not result.ok)
    listens = bool({api, f"*:{port}", f"0.0.0.0:{port}"}.intersection(sockets.stdout.split()))
    return HostState(holds, seen[UNIT].active, failed, listens, reached.ok)


def _patient_command(check: files.Check, seconds: str) -> tuple[str, ...]:
    """Return the command of a check, with more time for Incus than keepalived can give it."""
    return (*check.command, seconds) if check.name == "incus" else check.command


def problems(topology: Topology, floating: Floating, states: Mapping[str, HostState]) -> list[Problem]:
    """Return the problems of the address, followed by those of the individual hosts."""
    own = [problem for name, state in states.items() for problem in _host_problems(topology, name, state)]
    return [*_address_problems(topology, floating, states), *own]


def _address_problems(topology: Topology, floating: Floating, states: Mapping[str, HostState]) -> Iterator[Problem]:
    address, holders = floating.address, [name for name, state in states.items() if state.holds]
    if not holders:
        advice = f"If another cluster in this network uses the VRRP id {floating.router_id}, set `floating.vrrp`."
        yield Problem(next(iter(states)), f"no host holds {address}", "one host", "none", _LOG, advice)
    elif len(holders) > 1:
        advice = (
            f"Switches and firewalls must pass IP protocol 112 to {VRRP_GROUPS[address.version]} between the hosts."
        )
        yield Problem(holders[0], f"several hosts hold {address}", "one host", ", ".join(holders), _LOG, advice)
    elif cut_off := [name for name, state in states.items() if not state.reaches]:
        command = shlex.join([files.CHECK, "incus", endpoint(address, topology.incus.port)])
        yield Problem(
            cut_off[0], f"Incus does not answer on {address}", f"an answer from {holders[0]}", "no answer",
            f"{command}; echo $?", "Check that no other device uses the address, and that no firewall blocks it.",
        )  # fmt: skip


def _host_problems(topology: Topology, name: str, state: HostState) -> Iterator[Problem]:
    bootstrap = f"`meshctl bootstrap {topology.source}`"
    if not state.running:
        advice = f"Run `meshctl restore {topology.source} {name}` if the host is evacuated, and otherwise {bootstrap}."
        yield Problem(name, "keepalived is not running", f"{UNIT} active", "not active", _LOG, advice)
        return
    for check in state.failed:
        command, advice = f"{shlex.join(check.command)}; echo $?", f"Run `meshctl doctor {topology.source}`."
        yield Problem(
            name, check.fault, "a host that can serve the floating address", "a failed check", command, advice
        )
    if not state.listens and not state.failed:
        yield Problem(
            name, "nothing listens for Incus clients on the floating address", "a listening socket", "none",
            f"systemctl status {SOCKET}", bootstrap_first(f"Run {bootstrap}."),
        )  # fmt: skip

"""What Incus and the instances say, as typed facts. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from meshctl.services.parsing import parser


@dataclass(frozen=True, slots=True)
class Pings:
    """What an instance found: the MTU of its NIC, and who did not answer."""

    mtu: int
    silent: tuple[str, ...]
    names: Mapping[str, str] = field(default_factory=dict)
    """What is wrong with each name server that was asked; "" where it answers."""


@parser
def pings(output: str) -> Pings:
    """The output of `pings.sh`. Raises ValueError when there is no MTU in it, or no end."""
    rows = [line.split() for line in output.splitlines() if line.strip()]
    mtus = [int(row[1]) for row in rows if row[0] == "mtu"]
    if len(mtus) != 1 or rows[-1] != ["end"]:
        raise ValueError(f"no line `mtu N`, or no `end`, in {output!r}")
    names = {row[1]: " ".join(row[2:]) for row in rows if row[0] == "names"}
    return Pings(mtus[0], tuple(row[1] for row in rows if row[0] == "no"), names)


@parser
def addresses(data: Any) -> dict[str, dict[int, str]]:
    """`/1.0/instances?recursion=2`: the address of each instance's eth0 by version of IP."""
    return {instance["name"]: _addresses(instance.get("state") or {}) for instance in data}


def _addresses(state: Mapping[str, Any]) -> dict[int, str]:
    nic = (state.get("network") or {}).get("eth0") or {"addresses": []}
    own = [(entry["family"], str(entry["address"])) for entry in nic["addresses"] if entry["scope"] == "global"]
    return {6 if family == "inet6" else 4: address for family, address in reversed(own)}


@parser
def running_tasks(data: Any) -> tuple[str, ...]:
    """Parse `/1.0/operations?recursion=1`: the descriptions of the tasks that run. Without any, there is no output."""
    return tuple(str(one["description"]) for one in (data.get("running", []) if data else []) if one["class"] == "task")


@parser
def record(data: Any) -> str:
    """`/1.0`: which configuration passed last."""
    return str(data["config"].get("user.meshctl.smoke", ""))


@parser
def projects(data: Any) -> dict[str, dict[str, str]]:
    """`/1.0/projects?recursion=1`: each project's configuration."""
    return {entry["name"]: dict(entry["config"]) for entry in data}


@parser
def log_errors(output: str) -> tuple[str, ...]:
    """`incus info --show-log`: what LXC calls an error, the first three, which are the causes of the later ones."""
    lines = [line.split(" - ", 2)[-1].strip() for line in output.splitlines() if " ERROR " in line]
    return tuple(lines[:3])

"""Questions to the services, from a host: they listen in the mesh alone."""

import json
from collections.abc import Callable
from typing import Any, TypeVar

from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node, endpoint

T = TypeVar("T")


def request(node: Node, port: int, path: str, *options: str) -> list[str]:
    """The command; every host has busybox, and few have curl."""
    return ["busybox", "wget", "-qO-", "-Y", "off", *options, f"http://{endpoint(node.loopback, port)}{path}"]


async def ask(host: Host, argv: list[str], read: Callable[[str], T]) -> T:
    """Raises CommandError when the service doesn't answer."""
    return parse_output(host.name, argv, read, (await host.query(argv, timeout=10)).stdout)


@parser
def unscraped(targets: str) -> list[str]:
    """Prometheus' /api/v1/targets: the hosts whose exporter it doesn't hear."""
    own = [one for one in json.loads(targets)["data"]["activeTargets"] if one["labels"]["job"] == "meshctl"]
    silent = [f"{one['labels']['host']}: {one['lastError'] or 'not asked yet'}" for one in own if one["health"] != "up"]
    return silent if own else ["no exporter is known yet"]


@parser
def failing(rules: str) -> list[str]:
    """Prometheus' /api/v1/rules: those that can't be evaluated."""
    (group,) = json.loads(rules)["data"]["groups"]
    return [f"{one['name']}: {one['lastError']}" for one in group["rules"] if one["health"] == "err"]


@parser
def peers(status: str) -> frozenset[str]:
    """Alertmanager's /api/v2/status: the addresses of all that it agrees with on who sends."""
    return frozenset(str(one["address"]) for one in json.loads(status)["cluster"]["peers"])


@parser
def trials(told: str) -> dict[str, tuple[str, str]]:
    """The exporter's /trials: by channel, the last test message and why it failed."""
    found: dict[str, Any] = json.loads(told)
    return {name: (str(trial), str(failure)) for name, (trial, failure) in found.items()}

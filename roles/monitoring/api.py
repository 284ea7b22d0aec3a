"""HTTP queries to the monitoring services. The queries run on a host, because the services listen only in the mesh."""

import json
from collections.abc import Callable
from typing import Any, TypeVar

from meshctl.host.base import Host
from meshctl.services.parsing import parse_output, parser
from meshctl.topology import Node, endpoint

T = TypeVar("T")


def request(node: Node, port: int, path: str, *options: str) -> list[str]:
    """Return the command for an HTTP request to a node. It uses busybox, because curl may not be installed."""
    return ["busybox", "wget", "-qO-", "-Y", "off", *options, f"http://{endpoint(node.loopback, port)}{path}"]


async def query_service(host: Host, argv: list[str], read: Callable[[str], T]) -> T:
    """Run an HTTP request on a host and parse the response. Raises CommandError if the service does not respond."""
    return parse_output(host.name, argv, read, (await host.query(argv, timeout=10)).stdout)


@parser
def unscraped_hosts(targets: str) -> list[str]:
    """Parse the Prometheus response for /api/v1/targets and describe each host that is not being scraped."""
    exporters = [one for one in json.loads(targets)["data"]["activeTargets"] if one["labels"]["job"] == "meshctl"]
    down = [
        f"{one['labels']['host']}: {one['lastError'] or 'not scraped yet'}"
        for one in exporters
        if one["health"] != "up"
    ]
    return down if exporters else ["Prometheus has no exporter targets yet"]


@parser
def failing_rules(rules: str) -> list[str]:
    """Parse the Prometheus response for /api/v1/rules and describe each rule that fails to evaluate."""
    loaded = [rule for group in json.loads(rules)["data"]["groups"] for rule in group["rules"]]
    if not loaded:
        return ["Prometheus has no rules"]
    return [f"{rule['name']}: {rule['lastError']}" for rule in loaded if rule["health"] == "err"]


@parser
def peers(status: str) -> frozenset[str]:
    """Parse Alertmanager's /api/v2/status and return the addresses of its cluster peers."""
    return frozenset(str(one["address"]) for one in json.loads(status)["cluster"]["peers"])


@parser
def trials(response: str) -> dict[str, tuple[str, str]]:
    """Parse the exporter's /trials and return the ID and error of the last test notification for each channel."""
    found: dict[str, Any] = json.loads(response)
    return {name: (str(trial), str(failure)) for name, (trial, failure) in found.items()}

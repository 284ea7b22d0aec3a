"""Send test notifications from every host that runs Alertmanager.

Each of these hosts is tested, because any of them may be the only one left to send alerts after a failure.
"""

import asyncio
import json
import secrets

from meshctl.contract.alerting import Alerting, Delivery
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError, WaitError
from meshctl.topology import Node
from meshctl.topology.duties import watchers
from meshctl.topology.monitoring import ALERTMANAGER, EXPORTER

from .api import query_service, request, trials

SENDING = 75.0
"""The timeout in seconds for a test notification.

The Alertmanagers take turns to avoid duplicate notifications, so the last one waits 50 s before it sends.
"""


async def deliveries(cluster: Cluster) -> list[Delivery]:
    """Send test notifications and return the result for each host and channel."""
    section = cluster.topology.monitoring
    channels = list(section.channels) if section else []
    sent = await asyncio.gather(*(_send(node, cluster, channels) for node in watchers(cluster.topology)))
    return [one for of_host in sent for one in of_host]


async def _send(node: Node, cluster: Cluster, channels: list[str]) -> list[Delivery]:
    if node.name not in cluster.hosts:
        return [Delivery(node.name, name, "the host is unreachable") for name in channels]
    host, trial, why = cluster.host(node), secrets.token_hex(4), ""
    alert = {
        "labels": {"alertname": "test", "cluster": cluster.topology.cluster, "trial": trial},
        "annotations": {"summary": f"a test from {node.name}", "risk": "None.", "fix": "Nothing."},
    }
    posting = ("--header", "Content-Type: application/json", "--post-data", json.dumps([alert]))
    failures: dict[str, str] = {}

    async def unsent() -> str:
        results = await query_service(host, request(node, EXPORTER, "/trials"), trials)
        failures.update({name: failure for name, (last, failure) in results.items() if last == trial})
        return ", ".join(name for name in channels if name not in failures)

    try:
        await host.query(request(node, ALERTMANAGER, "/api/v2/alerts", *posting))
        await host.until("the test message", unsent, timeout=SENDING, every=1.0)
    except (HostError, WaitError):
        why = "monitoring is not running on this host, or is not set up for this channel"
    return [Delivery(node.name, name, failures.get(name, why)) for name in channels]


ALERTING = Alerting(test=deliveries)

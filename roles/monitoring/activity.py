"""Read from Prometheus what the hosts and instances use, and how fast Ceph fills."""

import json
import math
from collections.abc import Iterator, Mapping
from urllib.parse import urlencode

from meshctl.contract.activity import Activity, StorageTrend, Usage
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError
from meshctl.services import promql
from meshctl.services.parsing import parser
from meshctl.topology.duties import watchers
from meshctl.topology.monitoring import PROMETHEUS

from .api import query_service, request
from .files import VOLUME_TYPES

_TREND_STEP, _SHORTEST_TREND = 600, 3600
"""The seconds between the samples of Ceph's usage, and the period that a trend needs."""
# Only the times count at which Ceph had its present size, because a lost or a new disk is no growth.
_CEPH_USED = (
    "(max(meshctl_ceph_used_bytes) and max(meshctl_ceph_size_bytes) == max(meshctl_ceph_size_bytes @ end() > 0))"
    f"[7d:{_TREND_STEP}s]"
)
_ROOT_DISK = 'max by (project, name) (incus_filesystem_%s_bytes{mountpoint="/"})'
_VOLUME = (
    'max by (project, name, mountpoint) (incus_filesystem_%s_bytes{mountpoint!~"/|/boot.*|/dev.*|/run.*",'
    f' fstype=~"{VOLUME_TYPES}"}})'
)

FIGURES = {
    "host cpu used": promql.host_cpu("150s"),
    "host cpu size": promql.HOST_THREADS,
    "host memory used": promql.HOST_MEMORY,
    "host memory size": promql.HOST_MEMORY_SIZE,
    "instance cpu used": promql.instance_cpu("150s"),
    "instance memory used": promql.INSTANCE_MEMORY,
    "instance storage used": f"{_ROOT_DISK % 'size'} - {_ROOT_DISK % 'avail'}",
    "instance storage size": _ROOT_DISK % "size",
    "volume used": f"{_VOLUME % 'size'} - {_VOLUME % 'avail'}",
    "volume size": _VOLUME % "size",
    "growth": f"86400 * deriv({_CEPH_USED}) / max(meshctl_ceph_size_bytes)",
    "growth seconds": f"{_TREND_STEP} * (count_over_time({_CEPH_USED}) - 1)",
}
QUERY = " or ".join(f'label_replace({query}, "figure", "{figure}", "", "")' for figure, query in FIGURES.items())
"""One query for all figures, each of which has its name in the label `figure`."""


async def read_usage(cluster: Cluster) -> list[Usage | StorageTrend]:
    """Return the figures of the first Prometheus that has them. One that has just started knows no rates yet.

    The result is empty without `monitoring`. Raises HostError if no Prometheus answers.
    """
    incomplete, errors = [], []
    for node in watchers(cluster.topology) if cluster.topology.monitoring else ():
        argv = request(node, PROMETHEUS, f"/api/v1/query?{urlencode({'query': QUERY})}")
        answer = await answer_or_error(query_service(cluster.hosts[node.name], argv, parse_usage))
        if isinstance(answer, HostError):
            errors.append(answer)
        elif any(isinstance(figure, Usage) and figure.resource == "cpu" for figure in answer):
            return answer
        else:
            incomplete.append(answer)
    if errors and not incomplete:
        raise errors[0]
    return incomplete[0] if incomplete else []


@parser
def parse_usage(response: str) -> list[Usage | StorageTrend]:
    """Parse the answer to `QUERY`. The agent of a virtual machine can report values that are no amounts."""
    figures: dict[str, dict[str, float]] = {figure: {} for figure in FIGURES}
    volumes: dict[tuple[str, str], dict[str, float]] = {}
    for sample in json.loads(response)["data"]["result"]:
        labels, value = sample["metric"], float(sample["value"][1])
        if not math.isfinite(value):
            continue
        if "mountpoint" in labels:
            volumes.setdefault((_name(labels), labels["mountpoint"]), {})[labels["figure"]] = value
        else:
            figures[labels["figure"]][_name(labels)] = value
    growth, seconds = figures["growth"].get(""), figures["growth seconds"].get("", 0)
    trends = [StorageTrend(growth, seconds)] if growth is not None and seconds >= _SHORTEST_TREND else []
    return [*_usages(figures), *_volume_usages(volumes), *trends]


def _name(labels: Mapping[str, str]) -> str:
    if "name" in labels:
        return f"{labels.get('project', 'default')}/{labels['name']}".removeprefix("default/")
    return labels.get("host", "")


def _usages(figures: Mapping[str, Mapping[str, float]]) -> Iterator[Usage]:
    for owner in ("host", "instance"):
        for resource in ("cpu", "memory", "storage"):
            sizes = figures.get(f"{owner} {resource} size", {})
            for name, used in figures.get(f"{owner} {resource} used", {}).items():
                yield Usage(owner, name, resource, max(0, used), sizes[name] if sizes.get(name, 0) > 0 else None)


def _volume_usages(volumes: Mapping[tuple[str, str], Mapping[str, float]]) -> Iterator[Usage]:
    for (name, path), figures in volumes.items():
        if "volume used" in figures and figures.get("volume size", 0) > 0:
            yield Usage("instance", name, "storage", max(0, figures["volume used"]), figures["volume size"], path)


ACTIVITY = Activity(subject="the usage of CPU and memory", look=read_usage)

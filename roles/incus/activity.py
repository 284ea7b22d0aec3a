"""List the cluster's instances with their hosts and states."""

from typing import Any

from meshctl.contract.activity import Activity, Instance, answers
from meshctl.contract.cluster import Cluster
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parser

STATES = "/1.0/instances?recursion=1&all-projects=true"


async def list_instances(cluster: Cluster) -> tuple[Instance, ...]:
    """Return all instances of the cluster.

    Every member is queried, because any member may be down and a reinstalled host reports no instances.
    """
    return max(await answers(cluster, lambda _node, host: incusapi.read(host, STATES, parse_instances)), key=len)


@parser
def parse_instances(data: Any) -> tuple[Instance, ...]:
    """Parse the instance list that the API returns for `STATES`.

    An instance on an offline member has the status Error and no configuration, although it may still be running.
    """
    return tuple(
        Instance(
            entry["location"],
            entry["project"],
            entry["name"],
            entry["status"].lower() if entry["config"] else "unknown",
        )
        for entry in data
    )


ACTIVITY = Activity(subject="instances", look=list_instances)

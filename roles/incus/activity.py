"""Which instances there are, and where."""

from typing import Any

from meshctl.contract.activity import Activity, Instance, answers
from meshctl.contract.cluster import Cluster
from meshctl.services import incus as incusapi
from meshctl.services.parsing import parser

from .membership import STATES


async def look(cluster: Cluster) -> tuple[Instance, ...]:
    """Every member is asked, because any may be down; one that was just reinstalled knows of none."""
    return max(await answers(cluster, lambda _node, host: incusapi.read(host, STATES, placed)), key=len)


@parser
def placed(data: Any) -> tuple[Instance, ...]:
    """`STATES`. What is on a member that is offline has the status Error and no configuration; it may well run."""
    return tuple(
        Instance(one["location"], one["project"], one["name"], one["status"].lower() if one["config"] else "unknown")
        for one in data
    )


ACTIVITY = Activity(subject="instances", look=look)

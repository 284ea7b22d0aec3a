"""The optional interface through which a role reports network traffic, instances, usage and events.

meshctl bases no decision on this data, unlike the health data from `Status`. The data is therefore read only by the
commands that display it, `status --html` and `metrics`, and by the examiner. The queries are read-only.
"""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import ClassVar, Literal, TypeVar

from meshctl.contract.ability import Ability
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.topology import Node

T = TypeVar("T")
Resource = Literal["cpu", "memory", "storage"]

RECENT = timedelta(days=1)
"""The maximum age of the events that are shown."""


@dataclass(frozen=True, slots=True)
class Traffic:
    """The outgoing traffic of one mesh NIC."""

    host: str
    nic: str
    total: int
    """The number of bytes sent since the NIC appeared."""
    rate: float
    """The current transmit rate in bits per second."""
    speed: int | None
    """The link speed in bits per second, or None if the driver does not report it."""


@dataclass(frozen=True, slots=True)
class Instance:
    """An instance and its host."""

    host: str
    project: str
    name: str
    state: str
    """The instance's state: running, stopped, frozen or error, or unknown if its host is offline."""
    is_virtual_machine: bool = False
    created: datetime | None = None
    macs: tuple[str, ...] = ()
    addresses: tuple[str, ...] = ()
    """The IP addresses that the instance's configuration names. A lease from a router in the LAN is not among them."""

    @property
    def full_name(self) -> str:
        """The name in the form PROJECT/NAME, or only NAME in the default project."""
        return f"{self.project}/{self.name}".removeprefix("default/")


@dataclass(frozen=True, slots=True)
class Usage:
    """The used part of a resource, in CPU threads or bytes."""

    owner: Literal["cluster", "host", "instance"]
    name: str
    """The name of the host or the full name of the instance. It is empty for the cluster."""
    resource: Resource
    used: float
    size: float | None
    """The amount that is available in all, or None if it is unknown."""
    path: str = ""
    """The mount point of an instance's file system, unless that is the root file system."""


@dataclass(frozen=True, slots=True)
class StorageTrend:
    """The rate at which Ceph fills."""

    share_per_day: float
    """The daily growth as a share of Ceph's size, which is negative if the data shrinks."""
    seconds: float
    """The length of the period over which the growth was measured."""


@dataclass(frozen=True, slots=True)
class LastBackup:
    """The time of the newest backup of an instance or volume in any repository."""

    name: str
    at: datetime


@dataclass(frozen=True, slots=True)
class Event:
    """An event on a host, or a cluster-wide event if `host` is empty."""

    at: datetime
    host: str
    text: str
    bad: bool = False


Fact = Traffic | Instance | Event | Usage | StorageTrend | LastBackup


@dataclass(frozen=True, slots=True, kw_only=True)
class Activity(Ability):
    """The function with which a role reports network traffic, instances, usage or events."""

    module: ClassVar[str] = "activity"

    subject: str
    """The name of the data, such as "instances". It appears in the error message if the query fails."""
    look: Callable[[Cluster], Awaitable[Sequence[Fact]]]
    """Query the role's data. Raises HostError if no host responds."""


async def answers(cluster: Cluster, ask: Callable[[Node, Host], Awaitable[T]]) -> list[T]:
    """Query all hosts and return the successful results, or raise the first host's error if all fail."""
    results = list((await cluster.each(lambda node, host: answer_or_error(ask(node, host)))).values())
    errors = [result for result in results if isinstance(result, HostError)]
    if len(errors) == len(results):
        raise errors[0]
    return [result for result in results if not isinstance(result, HostError)]

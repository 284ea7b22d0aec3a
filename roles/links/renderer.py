"""The interface of renderers.

A renderer turns a list of devices into files for a network configuration program, such as systemd-networkd or netplan.
"""

from abc import ABC, abstractmethod
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import ClassVar

from meshctl.host.base import Files, Host
from meshctl.topology import Node

from .parse import Holding, Link
from .wanted import Device


@dataclass(frozen=True, slots=True)
class ProgramState:
    """The state of the network configuration program on a host."""

    ready: bool = True
    """Whether the program is running or needs no daemon."""
    at_boot: bool = True
    """Whether the program will start at the next boot."""
    late: Sequence[str] = field(default=())
    """The devices whose configuration file has not been loaded, because meshctl was killed before the reload."""


@dataclass(frozen=True, slots=True)
class Change:
    """The information that a renderer needs to apply its files after they are written."""

    node: Node
    devices: Sequence[Device]
    links: Mapping[str, Link]
    """The kernel's interfaces before the change."""
    written: Collection[str]
    stale: Sequence[Holding]
    drift: Mapping[str, str]
    """A description of the difference for each device that differs from the topology."""
    sight: ProgramState


class Renderer(ABC):
    """A stateless backend that configures links persistently. The same devices always produce the same files."""

    name: ClassVar[str]
    program: ClassVar[str]
    """The program's name as shown in messages."""
    forgets: ClassVar[bool] = True
    """Whether the program itself removes addresses that are no longer in its files."""
    touches_all_nics: ClassVar[bool] = False
    """Whether applying the files also makes the program configure the owner's NICs again."""

    @abstractmethod
    def files(self, node: Node, devices: Sequence[Device]) -> Files:
        """Return the files that configure the devices at boot."""

    async def look(self, node: Node, host: Host, links: Mapping[str, Link]) -> ProgramState:
        """Return the state of the network configuration program.

        Raises RefusedError if using the program would activate settings that meshctl did not write.
        """
        del node, host, links
        return ProgramState()

    async def late(self, node: Node, host: Host, links: Mapping[str, Link]) -> Sequence[str]:
        """Return the devices whose file the network configuration program has not loaded yet."""
        del node, host, links
        return ()

    async def enable(self, host: Host) -> None:  # noqa: B027  (most programs always start at boot)
        """Make the network configuration program start at boot. This is called if `ProgramState.at_boot` is false."""

    @abstractmethod
    async def activate(self, host: Host, change: Change) -> None:
        """Apply the files to the kernel, without changing any device outside `change.devices`."""

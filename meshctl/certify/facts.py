"""Data classes for the measurements of `meshctl certify`. Times are in milliseconds, and link rates are in Mbit/s."""

from collections.abc import Mapping
from dataclasses import dataclass

from meshctl.services.disks import DiskFacts, Speed
from meshctl.topology import End, Topology

from .failover import Pair
from .probes import Loss


@dataclass(frozen=True, slots=True)
class Nic:
    """A snapshot of a NIC's state. `speed` (Mbit/s) and `duplex` are None if the driver does not report them."""

    mtu: int
    up: bool
    carrier: bool
    speed: int | None
    duplex: str | None
    carrier_changes: int
    sent: int
    received: int
    errors: int
    drops: int


@dataclass(frozen=True, slots=True)
class Plugged:
    """One end of a link, with NIC snapshots from before the tests, after the pings and after all tests."""

    end: End
    before: Nic
    pinged: Nic
    after: Nic


@dataclass(frozen=True, slots=True)
class Throughput:
    """The result of an iperf3 test, or the reason why there is no result."""

    mbit: float | None
    retransmits: int = 0
    missing: str = ""


@dataclass(frozen=True, slots=True)
class Way:
    """The measurements for one direction of a link.

    `full` is True if an unfragmented ping of the full MTU was answered, and `small` is True if a small ping was
    answered. `asked` is the number of pings sent to measure latency. `rtts` contains their round-trip times.
    """

    source: End
    target: End
    full: bool
    small: bool
    asked: int
    rtts: tuple[float, ...]
    throughput: Throughput

    @property
    def lost(self) -> float:
        """The packet loss in percent."""
        return 100 * (1 - len(self.rtts) / self.asked)


@dataclass(frozen=True, slots=True)
class LinkFacts:
    """The measurements of the cable with index `cable`. `ways[0]` is the direction that starts at `ends[0]`."""

    cable: int
    ends: tuple[Plugged, Plugged]
    ways: tuple[Way, Way]

    @property
    def answers(self) -> bool:
        """Whether any ping over the link was answered."""
        return any(way.small or way.rtts for way in self.ways)

    def arrived(self, number: int) -> tuple[int, int]:
        """Return how many packets one end sent during the ping test, and how many the other end received.

        `number` is the index of the sending end, either 0 or 1.
        """
        one, two = self.ends[number], self.ends[1 - number]
        return one.pinged.sent - one.before.sent, two.pinged.received - two.before.received


@dataclass(frozen=True, slots=True)
class Clock:
    """The offset between a host's clock and the clock of the machine that runs meshctl, with its uncertainty."""

    node: str
    ms: float
    error: float


@dataclass(frozen=True, slots=True)
class Cut:
    """The result of taking one cable down and bringing it back up.

    If the test was skipped, `skipped` gives the reason and the results are empty. For the host at each end of the
    cable, `took` names the host through which its traffic was rerouted. The name is "" if a parallel cable was used.
    """

    cable: int
    planned: bool
    skipped: str = ""
    far_carrier: bool = False
    """Whether the remote end kept its carrier while the local NIC was down."""
    down: Mapping[Pair, Loss] | None = None
    up: Mapping[Pair, Loss] | None = None
    took: Mapping[str, str] | None = None
    failed: str = ""
    """The reason why the test failed, such as a timeout."""


@dataclass(frozen=True, slots=True)
class OverlayWay:
    """The throughput from a test container. `cores` is the number of busy CPUs on the hosts that carry it."""

    source: str
    target: str
    throughput: Throughput
    cores: float
    to_peer: bool = False
    """Whether the target is the owner's iperf3 server, and not the host of another test container."""

    @property
    def per_cpu_second(self) -> float | None:
        """The bytes that were transferred for each second of CPU time, or None if that is unknown."""
        return self.throughput.mbit * 1e6 / 8 / self.cores if self.throughput.mbit and self.cores else None

    def __str__(self) -> str:
        return f"{self.source} → {self.target}"


@dataclass(frozen=True, slots=True)
class WithoutCache:
    """The speed of a disk with its write cache disabled through the file `path`, or the reason why there is none."""

    speed: Speed | None = None
    path: str = ""
    missing: str = ""


@dataclass(frozen=True, slots=True)
class Governor:
    """A pool's synchronous writes per second with the hosts' CPU governors, and with the governor `performance`.

    `names` are the hosts' other governors. If they were not compared, `missing` gives the reason.
    """

    names: tuple[str, ...] = ()
    writes: float | None = None
    with_performance: float | None = None
    missing: str = ""


@dataclass(frozen=True, slots=True)
class MeasuredDisk:
    """The measured speed of a disk.

    If `speed` is None, either `contents` describes the data that prevented the test, or `failed` contains the error.
    """

    node: str
    disk: DiskFacts
    speed: Speed | None = None
    contents: str = ""
    failed: str = ""
    without_cache: WithoutCache | None = None

    def __str__(self) -> str:
        return f"{self.node}:{self.disk.path}"


@dataclass(frozen=True, slots=True)
class MeasuredOsd:
    """The measured performance of one OSD.

    `commit` is the commit latency during the pool test, in milliseconds. `sequential` is the write rate in a benchmark
    of this OSD alone, in bytes per second.
    """

    id: int
    node: str
    device_class: str
    commit: float
    sequential: float

    @property
    def writes(self) -> float:
        """The number of consecutive commits per second at the measured latency."""
        return 1000 / self.commit

    def __str__(self) -> str:
        return f"osd.{self.id} on {self.node}"


@dataclass(frozen=True, slots=True)
class MeasuredPool:
    """The write performance of a pool as a client sees it, with every write committed to all replicas."""

    name: str
    copies: int
    speed: Speed
    osds: tuple[MeasuredOsd, ...]
    reads: tuple[float, float] | None = None
    """The rates of large reads from the primary OSDs and from the nearest copies, in bytes per second."""
    parallel: tuple[float, float] | None = None
    """The numbers of 4 KiB reads and of 4 KiB writes per second, with 16 requests at a time."""
    encryption: tuple[float, float] | None = None
    """The rates of large reads without and with encryption, in bytes per second. It is None if Ceph encrypts."""

    @property
    def slowest(self) -> MeasuredOsd | None:
        """The OSD with the highest commit latency."""
        return max(self.osds, key=lambda osd: osd.commit, default=None)

    @property
    def disks_allow(self) -> float:
        """The combined write rate of the OSDs divided by the number of replicas, in bytes per second."""
        return sum(osd.sequential for osd in self.osds) / self.copies


@dataclass(frozen=True, slots=True)
class MeasuredPools:
    """The measurements of all Ceph pools. If the pools were not measured, `missing` gives the reason.

    `link` is the rate of the first host's slowest cable in bytes per second, or 0 if it is unknown.
    """

    pools: tuple[MeasuredPool, ...] = ()
    link: float = 0
    missing: str = ""
    governor: Governor | None = None


@dataclass(frozen=True, slots=True)
class HostLoss:
    """What the test instances felt while one host was cut off. Times are in seconds."""

    node: str
    stall: float
    """The longest time between two writes of an instance on another host."""
    restart: float | None
    """The time until the host's instance wrote on another host. It is None if there was no such write."""
    acknowledged: int
    lost: int = 0
    failed: str = ""
    """What had not happened when the time ran out, or ""."""


@dataclass(frozen=True, slots=True)
class Measured:
    """All measurements of a certify run. `cuts` and `disks` are None if these tests were not requested."""

    topology: Topology
    links: tuple[LinkFacts, ...] = ()
    clocks: tuple[Clock, ...] = ()
    cuts: tuple[Cut, ...] | None = None
    disks: tuple[MeasuredDisk, ...] | None = None
    pools: MeasuredPools | None = None
    """The pool measurements, if disk tests were requested and Ceph is set up."""
    host_losses: tuple[HostLoss, ...] | None = None
    overlay: tuple[OverlayWay, ...] | None = None

"""What daemons get on slow or busy hosts (`timeouts.slow`), for all layers in one table.

Daemons that are too busy to answer in time are taken for dead: others start them again, or elect new leaders without
end, which keeps the hosts busier still. With longer limits nobody notices a death for as long, so heartbeats get ten
times theirs at most. Deadlines of meshctl's own commands are not here: hosts stretch them (`meshctl/host/base.py`).
"""

import math
from dataclasses import dataclass

from meshctl.topology import Topology

MOST = 10
"""So many times longer at most do daemons of OVN and Ceph wait for each other."""

MEMBERS = 6
"""The same for members of Incus: the next heartbeat comes later as well, and every new member waits for one. With three
times, a busy leader that needs 40 s to hear all of them loses them."""

NO_MIGRATION = 10
"""From this slowness on, hosts cannot be expected to begin a live migration within Incus' fixed limit of 10 s."""


@dataclass(frozen=True, slots=True)
class Timers:
    """Seconds, but for what says otherwise. What only slow hosts get is written to their files if `slow`."""

    slow: bool

    frr_start: int
    """systemd waits so long for FRR, which the package gives two minutes. Ten at most: sshd starts after FRR."""
    frr_restart: tuple[int, int]
    """watchfrr's shortest and longest pause before it starts a daemon again."""
    frr_answer: int
    """A daemon that says nothing to watchfrr for so long is asked again,"""
    frr_restarted: int
    """and may take so long to start."""
    vtysh_answer: int
    """For one command, while FRR starts."""
    vtysh_source: int
    """For zebra to know the routes' source."""

    ovn_election: int
    """Milliseconds without a leader until a database elects another; a third of it lies between two heartbeats."""
    ovn_flows: int
    """Milliseconds for a controller that has started to compute all flows before it replaces those that are there.

    Without it they are cleared first: 0.2 to 0.3 s without a packet for all instances of the host, at each start.
    Upstream advises twice the longest `flow-generation` (ovn-controller(8)), which is 0.07 s on three busy hosts.
    """

    ceph_heartbeat: int
    """OSDs that are silent for longer are reported as down."""
    ceph_lease: int
    """The same for monitors, and for their elections."""
    ceph_tick: int
    ceph_report: int
    """Managers work and report less often."""
    ceph_connect: int
    """For ceph-volume to reach a monitor."""

    incus_offline: int
    """A member that is silent for longer is offline."""

    smoke_in_turn: bool
    """Whether the smoke test's virtual machine follows its containers, instead of running beside them.

    Incus gives `rbd info` 10 s on every host, and a starting virtual machine can take so much of the CPU that no
    container is created within that limit.
    """
    smoke_moves: bool
    """Whether the smoke test moves its virtual machine live."""


def timers(topology: Topology) -> Timers:
    """The table for a cluster; with `slow` 1 these are what ordinary hosts have."""
    slow = topology.timeouts.slow
    beats = min(slow, MOST)
    return Timers(
        slow=slow > 1,
        frr_start=round(min(120 * slow, 600)),
        frr_restart=(math.ceil(slow), round(10 * slow)),
        frr_answer=round(5 * slow),
        frr_restarted=round(90 * slow),
        vtysh_answer=round(min(10 * slow, 30)),
        vtysh_source=round(15 * slow),
        ovn_election=round(1000 * beats),
        ovn_flows=round(2000 * beats),
        ceph_heartbeat=round(20 * beats),
        ceph_lease=round(5 * beats),
        ceph_tick=round(max(2, beats)),
        ceph_report=round(max(5, 2 * beats)),
        ceph_connect=round(60 * slow),
        incus_offline=round(20 * min(slow, MEMBERS)),
        smoke_in_turn=slow > 1,
        smoke_moves=slow < NO_MIGRATION,
    )


def until_heard(topology: Topology, seconds: float) -> float:
    """What `Host.until` has to be told for a wait that grows as Incus' heartbeats do, not as its own deadlines."""
    return seconds * min(1, MEMBERS / topology.timeouts.slow)

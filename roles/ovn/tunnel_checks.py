"""Find the hosts whose tunnels carry no packets although their daemons are running."""

import shlex
from collections import Counter
from collections.abc import Iterator, Mapping

from meshctl.agent.instances.tunnels import COMMAND
from meshctl.contract.role import Problem
from meshctl.topology import Topology

_ADVICE = (
    "Check that the routing is healthy, and that no firewall drops the tunnels' UDP packets. "
    "If both hold, run `systemctl restart ovs-vswitchd` on this host."
)


def tunnel_problems(topology: Topology, tunnels: Mapping[str, Mapping[str, bool]]) -> Iterator[Problem]:
    """Yield a problem for each host that has the most dead tunnels, since the others are probably just their far ends.

    `tunnels` has the BFD sessions of the hosts whose daemons work. Tunnels to other hosts are ignored.
    """
    names = {str(node.loopback): node.name for node in topology.nodes if node.name in tunnels}
    dead = {
        frozenset((name, names[address]))
        for name, sessions in tunnels.items()
        for address, up in sessions.items()
        if not up and address in names
    }
    counts = Counter(name for pair in dead for name in pair)
    for name in (name for name in tunnels if counts[name] and counts[name] == max(counts.values())):
        far_ends = sorted(other for pair in dead if name in pair for other in pair - {name})
        others = ", ".join(far_ends)
        problem = Problem(
            name,
            f"instances on this host cannot reach those on {others}",
            expected="BFD is up on each OVN tunnel",
            seen=f"BFD is down on the tunnel to {others}",
            command=shlex.join(COMMAND),
            advice=_ADVICE,
            blocks_starts=True,
        )
        for other in far_ends:
            problem = problem.with_alert("tunnel-down", host=name, remote=topology.node(other).loopback)
        yield problem

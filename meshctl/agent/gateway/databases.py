"""Query the databases of OVN. Any server may answer, and not only the leader."""

from collections.abc import Collection

from meshctl.agent.observer.networks import tables
from meshctl.agent.system import ANSWER, System

NBCTL = ("ovn-nbctl", "--no-leader-only")
SBCTL = ("ovn-sbctl", "--no-leader-only")


def chassis_names(system: System, addresses: Collection[str]) -> list[str]:
    """Return the names of the hosts with these tunnel addresses. Raises OSError if ovn-sbctl fails."""
    if not addresses:
        return []
    (rows,) = tables(system.run(*SBCTL, "--format=json", "--columns=chassis_name,ip", "list", "Encap", seconds=ANSWER))
    return sorted({name for name, address in rows if address in addresses})

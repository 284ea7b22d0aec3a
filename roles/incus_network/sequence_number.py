"""Start OVN's sequence number `nb_cfg`, which Incus leaves at 0.

Since OVN 26.03, a gateway's Open vSwitch drops all packets after its start (`flow-restore-wait`), until ovn-controller
has confirmed either that number or the port of an instance. A host that boots without instances would wait forever.
Older releases get the number too, because they can be upgraded.
"""

from meshctl.host.base import Host
from meshctl.topology import Topology

from . import nb


async def is_zero(host: Host, topology: Topology) -> bool:
    """Return whether the number is 0. If OVN does not answer, the gate reports that."""
    nbctl = ["ovn-nbctl", *nb.client(topology), f"--timeout={host.reply_timeout(5)}", "--no-leader-only"]
    return (await host.query([*nbctl, "get", "NB_Global", ".", "nb_cfg"], ok=None)).stdout.strip() == "0"


async def start(host: Host, topology: Topology) -> None:
    argv = ["ovn-nbctl", *nb.client(topology), f"--timeout={host.patience(30)}", "set", "NB_Global", ".", "nb_cfg=1"]
    await host.run(argv, reason="newer releases of OVN need a sequence number to forward after a boot")

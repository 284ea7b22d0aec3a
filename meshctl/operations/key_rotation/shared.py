"""Replace the keys that all hosts share. The monitors get them in one transaction, and each host follows by itself."""

from meshctl.agent import ceph_keys
from meshctl.agent.ceph_keys import STAGED, UNIT
from meshctl.contract.cluster import Cluster
from meshctl.host.base import Host, text
from meshctl.host.managed import HEADER
from meshctl.roles.ceph_config.parse import render_keyring
from meshctl.services.ceph import key_types
from meshctl.services.systemd import agent
from meshctl.services.systemd.removal import present
from meshctl.services.systemd.resident import keep_running, unit_file
from meshctl.topology import Node

from . import clients
from .state import ADMIN, INCUS, Keys, read_keys

_SPACING = 20
"""The seconds between the restarts of two monitors."""
_HAS_STAGED_KEY = 'grep -s "key = " "$1" | grep -qsFf - "$2"'
_SERVICE = f"""# {HEADER}
[Unit]
Description=Installs Ceph's new keys as soon as the monitors have them (meshctl)
ConditionPathExists={STAGED}

[Service]
ExecStart={{}}
Restart=on-failure
RestartSec=5

[Install]
WantedBy=multi-user.target
"""


def entities(keys: Keys) -> set[str]:
    """Return the shared entities whose clients run only briefly."""
    return {entity for entity in keys.secrets if entity in {ADMIN, "mon."} or entity.startswith("client.bootstrap-")}


async def rotate(cluster: Cluster, *, with_incus: bool) -> None:
    keys = await read_keys(cluster)
    types = dict.fromkeys(sorted({"mon.", *entities(keys)}), keys.best_type)
    if with_incus and INCUS in keys.due:
        kernels = await cluster.each(lambda _node, host: key_types.best_for_kernel(host))
        types[INCUS] = key_types.OLD if key_types.OLD in kernels.values() else keys.best_type
        await clients.wait_until_unused(cluster, INCUS)
    if keys.due & types.keys():
        secrets = {entity: key_types.new_key(kind) for entity, kind in types.items()}
        keyring = render_keyring(secrets, {"mon.": {"mon": "allow *"}, **keys.caps})
        await cluster.each(lambda node, host: _stage(node, host, cluster, keyring))
        await cluster.leader.run(["ceph", "auth", "import", "-i", STAGED], reason="all hosts have the new keys")
    await cluster.each(lambda _node, host: _wait_for_switch(host, len(cluster.topology.voters)))
    await cluster.each(lambda _node, host: agent.remove_service(host, UNIT, STAGED, reason="the host has the new keys"))


async def finish_switch(cluster: Cluster) -> None:
    """Wait for the hosts if a killed run has given the monitors new keys. Ceph may not answer until then."""
    argv = ["sh", "-c", _HAS_STAGED_KEY, "sh", ceph_keys.ADMIN, STAGED]
    if any(result.ok for result in (await cluster.each(lambda _node, host: host.query(argv, ok=None))).values()):
        await cluster.each(lambda _node, host: _wait_for_switch(host, len(cluster.topology.voters)))


async def _stage(node: Node, host: Host, cluster: Cluster, keyring: str) -> None:
    turn = cluster.topology.voters.index(node) if node.voter else 0
    command = agent.command(cluster.topology, "follow-shared-keys", node.name, (turn + 0.5) * _SPACING)
    await host.put({**agent.files(), STAGED: text(keyring, mode=0o600, secret=True)})
    await keep_running(host, UNIT, {unit_file(UNIT): text(_SERVICE.format(" ".join(command)))})


async def _wait_for_switch(host: Host, monitors: int) -> None:
    async def pending() -> str:
        return f"{UNIT} has not finished" if await present(host, STAGED) else ""

    await host.until("the new keys", pending, timeout=120 + _SPACING * monitors, every=2)

"""Let instances run as an interim user while the key of Incus is replaced, because a running client keeps its key."""

from meshctl.contract.cluster import Cluster
from meshctl.roles.ceph_config.parse import render_keyring
from meshctl.roles.ceph_config.role import INTERIM_KEYRING, keyring_file
from meshctl.services import incus
from meshctl.services.ceph import key_types
from meshctl.services.ceph.daemon_keys import delete_key
from meshctl.services.systemd.removal import erase

from . import clients
from .state import INCUS, INTERIM, read_keys


async def _switch_pools(cluster: Cluster, old: str, new: str) -> None:
    for name, pool in (await incus.read(cluster.leader, "/1.0/storage-pools?recursion=1", incus.pools)).items():
        if clients.entity_of(pool) == old:
            argv = ["incus", "storage", "set", name, f"{pool.kind}.user.name={new.removeprefix('client.')}"]
            await cluster.leader.run(argv, reason=f"instances start as {new} from now on")


async def enter(cluster: Cluster) -> None:
    """Create the interim user with the capabilities of Incus, and let instances start as that user."""
    keys = await read_keys(cluster)
    secret = keys.secrets.get(INTERIM) or key_types.new_key(key_types.type_of(keys.secrets[INCUS]))
    keyring = keyring_file(render_keyring({INTERIM: secret}, {INTERIM: keys.caps[INCUS]}))
    await cluster.each(lambda _node, host: host.put({INTERIM_KEYRING: keyring}))
    await cluster.leader.run(["ceph", "auth", "import", "-i", INTERIM_KEYRING], reason="instances need a second user")
    await _switch_pools(cluster, INCUS, INTERIM)


async def leave(cluster: Cluster) -> None:
    await _switch_pools(cluster, INTERIM, INCUS)


async def delete(cluster: Cluster) -> None:
    reason = "all instances use the new key"
    await clients.wait_until_unused(cluster, INTERIM)
    await cluster.each(lambda _node, host: erase(host, INTERIM_KEYRING, reason=reason))
    await delete_key(cluster.leader, INTERIM, reason=reason)

"""The order of a rotation, and the command `upgrade --rotate-keys`."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from functools import partial
from typing import Any

from meshctl.contract.cluster import Cluster
from meshctl.engine.events import Report, Step
from meshctl.engine.steps import for_cluster, host_step, in_turn, with_healing
from meshctl.errors import RefusedError
from meshctl.operations import reboot
from meshctl.operations.gates import health_gate
from meshctl.operations.maintenance import cleanup_steps, return_instances_steps
from meshctl.operations.operation import Operation, Part, Parts, Session
from meshctl.roles.ceph_config.role import CephConfigRole
from meshctl.services.ceph import key_types

from . import clients, daemons, interim, shared
from .state import ADMIN, INCUS, INTERIM, RECORD, Keys, read_keys, record_due, set_cipher

RUNBOOK = (
    "restart the managers, OSDs, metadata servers and gateways with new keys, host by host",
    "reboot each host that has instances on Ceph, so that they run as an interim user",
    "replace the keys of the monitors, of the administrator and of Incus, and restart the monitors",
    "reboot those hosts again, and delete the interim user",
)
NEW_TYPE = "if Ceph then has the key type aes256k, restart its daemons with such keys, host by host"


class Rotation:
    """The steps that replace keys. Without `everything`, they replace those of the old type that no instance uses."""

    def __init__(self, session: Session, *, everything: bool) -> None:
        self._session, self._everything = session, everything
        self._holders: set[str] = set()
        self._keys: Keys | None = None
        roles, nodes, step = session.roles, session.cluster.topology.nodes, self._step
        self._first = [with_healing(step("list keys", self._begin))]
        self._daemons = in_turn(*(host_step(node, "daemon keys", daemons.rotation(roles)) for node in nodes))
        self._enter = [with_healing(step("interim user", partial(self._switch, interim.enter, INCUS)))]
        self._shared = in_turn(
            step("shared keys", partial(shared.rotate, with_incus=everything)), health_gate(roles, name="new keys")
        )
        self._leave = [with_healing(step("usual user", partial(self._switch, interim.leave, INTERIM)))]
        self._reboots = [
            {node.name: _renamed(reboot.cycle(session, node), suffix) for node in nodes if everything}
            for suffix in (" for the interim user", " for the new key")
        ]
        self._last = in_turn(step("finish keys", self._finish), health_gate(roles, name="rotated"))

    @property
    def parts(self) -> list[Part]:
        if not self._everything:
            return [self._first, self._daemons, self._shared, self._last]
        away, back = (hosts.values() for hosts in self._reboots)
        return [self._first, self._daemons, self._enter, *away, self._shared, self._leave, *back, self._last]

    async def run(self, parts: Parts) -> None:
        if not await parts.one(self._first) or not (keys := self._keys) or not keys.record:
            return
        enters = self._everything and INCUS in keys.due
        leaves = enters or (self._everything and INTERIM in keys.secrets)
        if (
            await parts.one(self._daemons)
            and (not enters or await self._move_instances(parts, self._enter, self._reboots[0]))
            and await parts.one(self._shared)
            and (not leaves or await self._move_instances(parts, self._leave, self._reboots[1]))
        ):
            await parts.one(self._last)

    def _step(self, name: str, work: Callable[[Cluster], Awaitable[None]]) -> Step:
        return host_step(self._session.cluster.first_node, name, for_cluster(work))

    async def _move_instances(self, parts: Parts, switch: Part, reboots: dict[str, list[Step]]) -> bool:
        """Reboot the hosts that use the former user. A drain would leave their mounts of CephFS."""
        return await parts.one(switch) and await parts.each([reboots[one] for one in reboots if one in self._holders])

    async def _switch(self, switch: Callable[[Cluster], Awaitable[None]], former: str, cluster: Cluster) -> None:
        await switch(cluster)
        self._holders = await clients.holders(cluster, former)

    async def _begin(self, cluster: Cluster) -> None:
        keys = await read_keys(cluster)
        if not self._everything and keys.best_type == key_types.OLD:
            return
        if not keys.can_rotate:
            advice = f"Run `meshctl upgrade {cluster.topology.source} --release trixie` first."
            raise RefusedError(cluster.leader.name, "a rotation of keys needs Ceph 17 or later", advice=advice)
        ours = await _managed_entities(cluster, keys)
        chosen = ours if self._everything else (ours - {INCUS}) & keys.of_old_type
        if keys.record:
            cluster.note("this run resumed a rotation of Ceph's keys, and kept those that were already new")
            chosen -= {"mon."}  # It is listed only after it has been replaced with the administrator's key.
        for entity in sorted({ADMIN, INCUS} & (chosen | keys.due)):
            await clients.refuse_other_users(cluster, entity)
        if chosen:
            await set_cipher(cluster, keys, "auth_preferred_cipher")
            await record_due(cluster, keys, chosen)
        self._keys = await read_keys(cluster)

    async def _finish(self, cluster: Cluster) -> None:
        if self._everything and INTERIM in (await read_keys(cluster)).secrets:
            await interim.delete(cluster)
        await (role := CephConfigRole(cluster.topology)).prepare(cluster)  # New monitors are made from its keyring.
        await cluster.each(lambda node, host: role.apply(node, host, cluster))
        keys = await read_keys(cluster)
        if others := sorted(keys.secrets.keys() - await _managed_entities(cluster, keys) - {INTERIM}):
            cluster.note(f"meshctl does not replace the keys of {', '.join(others)}")
        await set_cipher(cluster, keys, "auth_service_cipher")
        if not keys.of_old_type:
            await set_cipher(cluster, keys, "auth_allowed_ciphers")
        if keys.due or INTERIM in keys.secrets:
            cluster.note(f"finish the rotation with `meshctl upgrade {cluster.topology.source} --rotate-keys`")
        else:
            await cluster.leader.run(["ceph", "config-key", "rm", RECORD], reason="the rotation is complete")


async def _managed_entities(cluster: Cluster, keys: Keys) -> set[str]:
    of_hosts = await cluster.each(lambda node, _host: daemons.entities_of(node, cluster))
    return {INCUS}.union(shared.entities(keys), *of_hosts.values()) & keys.secrets.keys()


def _renamed(steps: list[Step], suffix: str) -> list[Step]:
    return [replace(one, id=one.id + suffix, needs=tuple(need + suffix for need in one.needs)) for one in steps]


class RotateKeys(Operation):
    """The operation that replaces all keys that meshctl has created in Ceph."""

    async def run(self, session: Session) -> Report:
        roles, nodes = session.roles, session.cluster.topology.nodes
        await shared.finish_switch(session.cluster)
        first = [cleanup_steps(roles, nodes), in_turn(return_instances_steps(roles, nodes), health_gate(roles))]
        rotation = Rotation(session, everything=True)
        parts = Parts(session, [*first, *rotation.parts])
        if await parts.each(first):
            await rotation.run(parts)
        return parts.end()

    def as_json(self) -> dict[str, Any]:
        return {"packages": {}}

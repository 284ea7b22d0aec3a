"""Compare the storage pools that Incus reports with the topology."""

from collections.abc import Mapping

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.role import Problem
from meshctl.services.incus import Resource
from meshctl.services.incus.creation import Wanted, wrong_settings

from . import wanted

_CREATE_ADVICE = bootstrap_first("Run bootstrap again to create the pool, or to finish a partly created pool.")


def pool(host: str, pool: Wanted, pools: Mapping[str, Resource]) -> list[Problem]:
    """Check that a storage pool exists on all members, with the driver, source and settings of the topology."""
    name, names = pool.name, ", ".join(pool.per_member)
    current, command = pools.get(name), f"incus storage show {name}"
    if current is None:
        return [
            Problem(host, f"there is no storage pool {name}", name, ", ".join(pools) or "none", command, _CREATE_ADVICE)
        ]
    if not current.created_on(pool.per_member):
        seen = f"{current.status} on {', '.join(sorted(current.locations))}"
        what = f"storage pool '{name}' is not created on all members"
        return [Problem(host, what, f"Created on {names}", seen, command, _CREATE_ADVICE)]
    if (current.kind, place(current)) != (pool.kind, wanted.place(pool)):
        return [_source_problem(host, pool, current, command)]
    return wrong_settings(host, pool, current, command) if pool.once else []


def place(there: Resource) -> str:
    """Return the name of the Ceph pool or CephFS that backs an existing storage pool."""
    if there.kind == "ceph":
        return there.config.get("ceph.osd.pool_name") or there.config.get("source", "")
    return there.config.get("cephfs.path", "") if there.kind == "cephfs" else ""


def _source_problem(host: str, pool: Wanted, there: Resource, command: str) -> Problem:
    expected, seen = _describe_source(pool.kind, wanted.place(pool)), _describe_source(there.kind, place(there))
    keys = (f"incus.storage.{pool.name}",) * 2 if pool.once else ("ceph.pool", "incus.remote_pool")
    advice = (
        f"In the topology, configure the existing source ({keys[0]}) or choose a different name ({keys[1]}). "
        "Existing volumes are not moved."
    )
    what = f"storage pool '{pool.name}' has a different driver or source than the topology configures"
    return Problem(host, what, expected, seen, command, advice, final=True)


def _describe_source(kind: str, place: str) -> str:
    return {"ceph": f"ceph, OSD pool {place or 'none'}", "cephfs": f"CephFS {place or 'none'}"}.get(kind, kind)

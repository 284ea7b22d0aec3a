"""Back up and restore S3 users, buckets and objects through the gateway of one host (see `objects.py`)."""

import json
from collections.abc import AsyncIterator, Collection, Iterator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from meshctl.agent.sizes import format_size
from meshctl.backup import restore_marks
from meshctl.backup.archives import streams
from meshctl.backup.omissions import record_omissions
from meshctl.backup.repository.inventory import tags
from meshctl.backup.repository.progress import Progress
from meshctl.backup.repository.stored import Stored
from meshctl.backup.repository.upload import Part, Upload
from meshctl.backup.restore_marks import S3
from meshctl.contract.backup import HISTORY, UNMANAGED, Lost, Omission, Piece, Saved, piece
from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, HostsError, RefusedError
from meshctl.host.base import Host
from meshctl.services.apt.distributions import BOTO
from meshctl.services.apt.software import installed
from meshctl.services.ceph.gateway_hosts import runs_gateway
from meshctl.services.ceph.gateway_scheme import gateway_in_effect
from meshctl.services.ceph.usage import stored
from meshctl.services.parsing import parse_output, parser
from meshctl.services.tls import https_paths
from meshctl.services.together import together
from meshctl.topology.cephpools import BUCKETS

from .worker import objects
from .worker.objects import OWN_USERS

FILE = f"{S3}.json"
DIFFERENCES = (
    (
        "S3 objects are uploaded again, so their modification time is the time of the restore, "
        "and large objects have a different ETag."
    ),
    "Earlier versions, tags, locks and ACLs of S3 objects are not restored, because only their content is saved.",
)
_PROGRAM = Path(objects.__file__).read_text()
_STATS = ("radosgw-admin", "bucket", "stats")
_USERS = ("radosgw-admin", "user", "list")
_SECONDS = 900.0


@dataclass(frozen=True, slots=True)
class Gateway:
    """The host that runs `objects.py`, with the endpoint and CA file of its gateway."""

    host: Host
    endpoint: str
    ca: str

    def command(self, *words: str) -> list[str]:
        """Return the command line that runs a subcommand of `objects.py`."""
        return ["python3", "-c", _PROGRAM, self.endpoint, self.ca, *words]

    async def change(self, *words: str, given: object, reason: str) -> None:
        """Run a subcommand of `objects.py`, and pass `given` as JSON on standard input."""
        await self.host.run(self.command(*words), stdin=json.dumps(given).encode(), reason=reason, timeout=_SECONDS)


async def _gateway(cluster: Cluster) -> Gateway | None:
    """Return a reachable gateway, or None if the topology has no gateways.

    Raises HostError if no host with a gateway is reachable.
    """
    section = cluster.topology.ceph.gateway
    if section is None:
        return None
    nodes = [node for node in cluster.topology.nodes if runs_gateway(cluster.topology, node)]
    node = next((one for one in nodes if one.name in cluster.hosts), None)
    if node is None:
        raise HostError(
            nodes[0].name, "no host with an S3 gateway answers", advice="Power on a host that has a gateway."
        )
    host = cluster.host(node)
    section = await gateway_in_effect(host, section)
    ca = (await https_paths(host)).trusted if section.tls else ""
    return Gateway(host, section.endpoint(str(node.loopback)), ca)


async def save(cluster: Cluster, stamp: str, base: str) -> AsyncIterator[Piece | Omission]:
    """Back up the S3 users, settings and objects. If one bucket fails, the remaining buckets are still saved."""
    if (gateway := await _gateway(cluster)) is None:
        return
    if not await installed(gateway.host, BOTO):
        raise HostError(gateway.host.name, f"saving S3 needs {BOTO}", advice="Run bootstrap to install the package.")
    described, failures = await _describe(gateway), []
    yield piece(FILE, described)
    for omission in _omissions(buckets := json.loads(described)["buckets"]):
        yield omission
    for name in (name for name in buckets if "/" not in name):
        try:
            async for one in streams.changes(gateway.host, f"{S3}/{name}", gateway.command("save", name), stamp, base):
                yield one
        except CommandError as error:
            failures.append(error)
    if failures:
        raise HostsError(failures)


async def _describe(gateway: Gateway) -> bytes:
    return b"".join([one async for one in gateway.host.receive(gateway.command("describe"))])


def _omissions(buckets: Mapping[str, Any]) -> Iterator[Omission]:
    for name, bucket in buckets.items():
        if "/" in name:
            what = f"the S3 bucket {name}, which belongs to a tenant of the gateway ({format_size(bucket['size'])})"
            yield Omission(what, UNMANAGED, f"{S3}:{name}")
        elif bucket["versions"] > 0:
            what = f"earlier versions of the objects in the S3 bucket {name} ({format_size(bucket['versions'])})"
            yield Omission(what, HISTORY, f"{S3}:{name}")


async def save_to_repository(upload: Upload, cluster: Cluster) -> None:
    """Back up the S3 users and the selected buckets."""
    only = upload.selection.only
    if (only and not any(name.startswith(f"{S3}:") for name in only)) or (gateway := await _gateway(cluster)) is None:
        return
    upload.configuration.files[FILE] = described = await _describe(gateway)
    buckets = json.loads(described)["buckets"]
    names = upload.select(S3, [name for name in buckets if "/" not in name])
    await together(*(_save_bucket(upload, cluster, gateway, name) for name in names))
    record_omissions(_omissions(buckets), upload.selection, upload.configuration.left_out, gateway.host.name)


async def _save_bucket(upload: Upload, cluster: Cluster, gateway: Gateway, name: str) -> None:
    index = upload.parents.get(directory := f"{S3}/{name}")
    data = index and index.value("objects") and upload.inventory.find(index.value("objects"))
    saved = await upload.transfer(
        cluster,
        f"the S3 bucket {name}",
        "save_bucket",
        gateway.host.name,
        tags=[*upload.tags, *tags(source=directory)],
        gateway=(gateway.endpoint, gateway.ca),
        name=name,
        parent=(data.id, index.id) if index and data else None,
        share=upload.share,
    )
    upload.parts[directory] = Part(directory, [one["id"] for one in saved])


async def left_out(cluster: Cluster, included: Collection[str]) -> list[Omission]:
    """List the S3 data that the backup does not include: the objects, with their size, and the users' keys.

    The keys are listed because a rebuilt cluster would generate different keys.
    """
    if cluster.topology.ceph.gateway is None or S3 in included:
        return []
    used = (await stored(next(iter(cluster.hosts.values())))).get(BUCKETS, 0)
    return [Omission(f"the S3 objects ({format_size(used)}) and the keys of the S3 users", S3, size=used)]


async def lost(cluster: Cluster, chain: Sequence[Saved], only: Sequence[str]) -> Lost:
    """Find the S3 users and buckets to restore: missing users, and missing or empty buckets.

    The saved keys of users that still exist are restored only if the cluster has no buckets. A cluster with buckets is
    in use, so the operator may have revoked a key on purpose.
    """
    saved = json.loads(chain[-1].files.get(FILE, b'{"users": {}, "buckets": {}}'))
    names = restore_marks.chosen(S3, [one.partition("/")[2] for one in streams.directories(chain[-1], f"{S3}/")], only)
    users = {name: one for name, one in saved["users"].items() if not only or _owns(name, names, saved["buckets"])}
    if not (users or names) or (gateway := await _gateway(cluster)) is None:
        if users or names:
            cluster.note(
                "the S3 users and buckets are not restored: add `ceph.gateway` to the topology, and run bootstrap"
            )
        return Lost((), _nothing)
    host = gateway.host
    if not await installed(host, BOTO):
        raise RefusedError(host.name, f"restoring S3 needs {BOTO}", advice="Run bootstrap to install the package.")
    counts = parse_output(host.name, _STATS, _counts, (await host.query(_STATS, timeout=_SECONDS)).stdout)
    existing = parse_output(host.name, _USERS, json.loads, (await host.query(_USERS)).stdout)
    users = {name: one for name, one in users.items() if name not in existing or not counts}
    buckets = _buckets_to_restore(
        cluster,
        {name: saved["buckets"][name] for name in names},
        counts,
        await _interrupted_buckets(host, chain, names),
    )
    what = [*(f"keys of the S3 user {name}" for name in users), *(f"S3 bucket {name}" for name in buckets)]
    return Lost(what, partial(_restore, chain, users, "keep" if counts else "add", buckets), DIFFERENCES)


def _owns(user: str, names: Sequence[str], buckets: Mapping[str, Any]) -> bool:
    return any(buckets[name]["owner"] == user for name in names)


async def _interrupted_buckets(host: Host, chain: Sequence[Saved], names: Sequence[str]) -> set[str]:
    """Return the buckets whose restore was interrupted.

    Raises UsageError if the backup archives in `chain` do not add up to a complete copy of a bucket.
    """
    for name in names:
        streams.first(chain, f"{S3}/{name}")
    return await restore_marks.unfinished(host, S3)


def _buckets_to_restore(
    cluster: Cluster, saved: Mapping[str, Any], counts: Mapping[str, int], begun: Collection[str]
) -> dict[str, Any]:
    lacking = {
        name: one
        for name, one in saved.items()
        if name in begun or name not in counts or (one["size"] and not counts[name])
    }
    if kept := [name for name in saved if name not in lacking and counts[name]]:
        cluster.note(f"these S3 buckets are not empty, so they are not overwritten: {', '.join(kept)}")
    return lacking


@parser
def _counts(output: str) -> dict[str, int]:
    """Return the number of objects per bucket from `bucket stats`, except for internal and tenant buckets."""
    owned = (one for one in json.loads(output) if one["owner"] not in OWN_USERS and not one["tenant"])
    return {one["bucket"]: one["usage"].get("rgw.main", {}).get("num_objects", 0) for one in owned}


async def _nothing(_cluster: Cluster) -> None:
    return


async def _restore(
    chain: Sequence[Saved], users: Mapping[str, Any], keys: str, buckets: Mapping[str, Any], cluster: Cluster
) -> None:
    if not (users or buckets) or (gateway := await _gateway(cluster)) is None:
        return

    async def load(name: str, stream: streams.Stream) -> None:
        await gateway.host.send(
            gateway.command("load", name), stream.with_removed(), reason=f"restoring the objects of {name}"
        )

    async def download(saved: Stored, name: str) -> None:
        place = {"gateway": (gateway.endpoint, gateway.ca), "snapshots": saved.snapshots[f"{S3}/{name}"]}
        async with saved.reader(cluster, gateway.host) as worker, _recreated(gateway, {name: buckets[name]}):
            await worker.call("restore_bucket", Progress(cluster.progress).listener(name), name=name, **place)

    await gateway.change("users", keys, given=users, reason="restoring the S3 keys that clients use")
    if isinstance(chain[-1], Stored):
        await restore_marks.restore_each(S3, buckets, partial(download, chain[-1]))
        return
    async with _recreated(gateway, buckets):
        await streams.replay(chain, {f"{S3}/{name}": partial(load, name) for name in buckets})


@asynccontextmanager
async def _recreated(gateway: Gateway, buckets: Mapping[str, Any]) -> AsyncIterator[None]:
    """Create the buckets, and apply their settings after the block has uploaded the objects."""
    async with restore_marks.marked(gateway.host, S3, buckets):
        for name, bucket in buckets.items():
            await gateway.change("create", name, given=bucket, reason=f"the cluster lacks the S3 bucket {name}")
        yield
        for name, bucket in buckets.items():
            await gateway.change(
                "configure", name, given=bucket, reason=f"restoring the settings of the S3 bucket {name}"
            )

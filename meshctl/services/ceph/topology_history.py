"""Keep earlier topologies in Ceph's config-key store until a complete bootstrap has applied the new topology.

They are needed to distinguish a setting that was deleted from the topology from a setting made by hand.
"""

import errno
import hashlib
import json
from collections.abc import Iterable

from meshctl.host.base import Host
from meshctl.services import ceph

PREFIX = "meshctl/earlier/"
_DUMP: ceph.Command = {"prefix": "config-key dump", "key": PREFIX}


def key(text: str) -> str:
    """Return the config-key for a topology's text."""
    return PREFIX + hashlib.sha256(text.encode()).hexdigest()[:16]


async def read(host: Host) -> tuple[str, list[str]]:
    """Return the current topology stored in the cluster ("" if there is none) and the earlier topologies."""
    kept, dumped = await ceph.ask(host, ceph.HANDOVER, _DUMP, ok=(0, -errno.ENOENT))
    return "" if kept.status else kept.read(lambda output: str(json.loads(output)["topology"])), dumped.read(_texts)


def _texts(output: str) -> list[str]:
    return [str(json.loads(value)) for value in json.loads(output).values()]


async def remember(host: Host, text: str) -> None:
    """Store a topology in Ceph. The text is escaped to ASCII, because `config-key dump` hides non-ASCII values."""
    await ceph.keep_copy(host, key(text), json.dumps(text).encode())


async def forget(host: Host, texts: Iterable[str]) -> None:
    """Delete stored topologies."""
    await ceph.delete_copies(host, map(key, texts))

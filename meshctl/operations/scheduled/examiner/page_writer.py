"""Render the status page from a published examination, and give it to the hosts' web servers."""

import asyncio
import logging
from collections.abc import Mapping
from datetime import timedelta

from meshctl.agent.system import System
from meshctl.condition.addresses import AddressCache
from meshctl.condition.graphs import Mark, updated_marks
from meshctl.condition.page import Served, page
from meshctl.condition.published import Published
from meshctl.condition.timeline.build import fetch_timeline
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.page_server import FILE, PUBLIC
from meshctl.topology import Topology
from meshctl.topology.duties import page_servers

LONGEST_GRAPH = timedelta(days=14)

# The web server creates the directory when it starts. A lost connection must not leave a part of a page.
_STORE = f"""
set -eu
[ -d {PUBLIC} ] || exec cat >/dev/null
umask 022
draft={FILE}.$1
cat >"$draft"
[ "$(stat -c %s "$draft")" = "$2" ]
mv "$draft" {FILE}
"""

_log = logging.getLogger(__name__)


class PageWriter:
    """The pages of one examiner, with the data that it reads less often than it examines."""

    def __init__(self, system: System, name: str, topology: Topology) -> None:
        self._system, self._name, self._topology = system, name, topology
        self._servers = {node.name for node in page_servers(topology)}
        self._addresses = AddressCache(system.monotonic)
        self._marks: tuple[Mark, ...] = ()
        self._has_old_marks = False
        self._unwritten: set[str] = set()

    async def write(
        self, published: Published, cluster: Cluster, hosts: Mapping[str, Host], seconds: float, *, is_settled: bool
    ) -> None:
        """Write the page to the hosts that serve it, if there are any. `cluster` has the same hosts, but read-only.

        The logs of the last two weeks are read once, when the faults have settled and nobody waits for the next result.
        """
        if not self._servers:
            return
        found = published.examination(self._topology)
        if is_settled:
            found = await self._addresses.add_to(found, cluster, seconds)
        else:
            found = self._addresses.add_known_to(found)
        since = published.time - LONGEST_GRAPH
        if published.timeline:
            self._marks = updated_marks(self._marks, published.timeline, since)
        served = Served(published.examiner, published.majority, self._marks)
        content = page(found, published.time, published.timeline, published.margin, served).encode()
        self._store_here(content)
        await self._store_elsewhere(content, hosts, seconds)
        if is_settled and not self._has_old_marks:
            self._marks = updated_marks((), await fetch_timeline(cluster, found.unreachable, seconds, since), since)
            self._has_old_marks = True

    def _store_here(self, content: bytes) -> None:
        """Write this host's page directly, because its own SSH server may have failed."""
        if self._system.path(PUBLIC).is_dir():
            draft = self._system.path(f"{FILE}.{self._name}")
            draft.write_bytes(content)
            draft.chmod(0o644)
            draft.replace(self._system.path(FILE))

    async def _store_elsewhere(self, content: bytes, hosts: Mapping[str, Host], seconds: float) -> None:
        others = [host for name, host in hosts.items() if name in self._servers and name != self._name]
        argv, reason = ["sh", "-c", _STORE, "sh", self._name, str(len(content))], "the status page has changed"
        writes = (host.run(argv, stdin=content, reason=reason, timeout=seconds) for host in others)
        answers = await asyncio.gather(*map(answer_or_error, writes))
        errors = {error.host: error.message for error in answers if isinstance(error, HostError)}
        for name in errors.keys() - self._unwritten:
            _log.warning("could not write the status page to %s: %s", name, errors[name])
        self._unwritten = set(errors)

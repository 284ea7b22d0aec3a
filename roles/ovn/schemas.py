"""Keep a northd that is newer than the databases' schemas from running, and convert the schemas when that is possible.

Such a northd takes over like any other, but all its writes fail, so no instance gets a port. The schemas cannot be
converted while an old database server is in the cluster, because Open vSwitch 3.1 and earlier cannot read the
conversion record that newer versions write (see ovsdb(7)).
"""

import asyncio
from collections.abc import Awaitable, Sequence

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.maintenance import STOP_TIMEOUT
from meshctl.contract.role import Problem
from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services import apt
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.units import start_units, units
from meshctl.services.tls import CA, CERTIFICATE, KEY
from meshctl.topology import Topology

from . import parse
from .databases import NORTHD, Database, databases

Versions = tuple[tuple[int, ...], ...]
"""The schema versions of the northbound and the southbound database."""


async def packaged(host: Host, topology: Topology) -> Versions:
    """Return the versions of the schemas that came with the host's packages."""
    return await _versions(host, [["ovsdb-tool", "schema-version", db.schema_file] for db in databases(topology)])


async def served(host: Host, topology: Topology) -> Versions:
    """Return the versions of the schemas that the host's database servers use."""
    client = ("ovsdb-client", "-t", host.reply_timeout(15), "get-schema-version")
    return await _versions(host, [[*client, db.socket, db.schema] for db in databases(topology)])


async def if_available(reading: Awaitable[Versions]) -> Versions | None:
    """Return the versions, or None if OVN is not installed or does not answer. The caller then asks again later."""
    try:
        return await reading
    except CommandError:
        return None


async def _versions(host: Host, commands: Sequence[Sequence[str]]) -> Versions:
    answers = await asyncio.gather(*(host.query(argv) for argv in commands))
    return tuple(parse_output(host.name, one.argv, parse.schema_version, one.stdout) for one in answers)


def is_newer(first: Versions, second: Versions) -> bool:
    """Return whether one of the `first` schemas is newer than its counterpart."""
    return any(one > other for one, other in zip(first, second, strict=True))


async def convert(host: Host, topology: Topology) -> None:
    """Convert both databases to the schemas that came with the host's packages."""
    for database in databases(topology):
        if (await host.query(_client("needs-conversion", database, topology))).stdout.strip() == "yes":
            argv = _client("convert", database, topology)
            await host.run(argv, reason=f"{database.schema} has an older schema than the installed package")


def _client(verb: str, database: Database, topology: Topology) -> Sequence[str]:
    tls = ("-p", KEY, "-c", CERTIFICATE, "-C", CA)
    return ["ovsdb-client", "-t", "15", *tls, verb, database.clients(topology), database.schema_file]


async def mask_northd(host: Host) -> None:
    """Stop northd and keep it from starting, unless it is masked already."""
    if not (await units(host, NORTHD))[NORTHD].masked:
        reason = "the new northd must wait for the schema conversion"
        await host.run(["systemctl", "stop", NORTHD], reason=reason, timeout=STOP_TIMEOUT)
        await host.run(["systemctl", "mask", NORTHD], reason=reason)


async def unmask_northd(host: Host) -> None:
    """Start northd if it is masked."""
    if (await units(host, NORTHD))[NORTHD].masked:
        await host.run(["systemctl", "unmask", NORTHD], reason="the databases now have the new schema")
        await start_units(host, NORTHD, reason="the databases now have the new schema", timeout=STOP_TIMEOUT)


async def problems(host: Host, topology: Topology) -> list[Problem]:
    """Return the problem of a running northd that is newer than the schemas.

    A northd that was started before its package was upgraded still runs the old code, which fits the old schemas.
    """
    own, used = await asyncio.gather(packaged(host, topology), served(host, topology))
    if not is_newer(own, used) or NORTHD in await apt.outdated_units(host):
        return []
    return [
        Problem(
            host.name,
            "ovn-northd cannot write to the databases",
            expected=f"the schemas {_text(own)}",
            seen=_text(used),
            command="grep 'commit failed' /var/log/ovn/ovn-northd.log",
            advice=bootstrap_first(
                f"Run `meshctl bootstrap {topology.source}`. It converts the schemas, or stops this northd while "
                "another voter has an older OVN."
            ),
            final=True,
        )
    ]


def _text(versions: Versions) -> str:
    return " and ".join(".".join(map(str, version)) for version in versions)

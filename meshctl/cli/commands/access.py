# ruff: noqa: PLC0415  (imports happen where they are needed)
"""`access`: who may use Incus from elsewhere, and the line that does it there."""

import platform
import re
from collections.abc import Iterable, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.options import Options, topology_argument
from meshctl.cli.view.entrance import add_remote
from meshctl.cli.view.output import columns, emit_json

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from meshctl.contract.cluster import Cluster
    from meshctl.contract.trust import Client, Entrance, Trust
    from meshctl.topology import Topology

_FILE = click.Path(path_type=Path, dir_okay=False)


def _word(_ctx: click.Context, _param: click.Parameter, name: str | None) -> str | None:
    """A client's name, which is a single word on every command line."""
    if name and not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}", name):
        raise click.BadParameter(f"{name!r} is no name like laptop (letters, digits, _, . and -; 63 at most)")
    return name


@click.command(short_help="Use Incus from your laptop: a token for it, or who has access.")
@topology_argument
@click.option("--name", callback=_word, metavar="NAME", help="What the client is called; default: this machine's.")
@click.option("--project", "projects", multiple=True, metavar="PROJECT", help="All that it may use; may be repeated.")
@click.option("--certificate", type=_FILE, help="Trust this client certificate, instead of making a token.")
@click.option("--revoke", metavar="NAME", help="End a client's access.")
@click.option("--list", "listing", is_flag=True, help="List who has access.")
@click.option("--s3", metavar="USER", help="Instead, print rclone's configuration for this S3 user, with its keys.")
@click.pass_obj
def access(
    options: Options,
    topology: Path,
    *,
    name: str | None,
    projects: tuple[str, ...],
    certificate: Path | None,
    revoke: str | None,
    listing: bool,
    s3: str | None,
) -> int:
    """Let a laptop, or any other machine, use Incus: prints the line to type there.

    Works while hosts are down. The line has a token that is good for one client; without --project that may do
    everything.
    """
    import asyncio

    from meshctl.cli import s3_access
    from meshctl.errors import UsageError
    from meshctl.topology import load

    asked = [bool(name or projects or certificate), revoke is not None, listing, s3 is not None]
    if sum(asked) > 1:
        raise UsageError("--list, --revoke and --s3 have no other options", advice="Leave out one of them.")
    loaded = load(topology)
    if listing:
        work = _list(options, loaded)
    elif s3 is not None:
        work = s3_access.show(options, loaded, s3)
    elif revoke is not None:
        work = _revoke(options, loaded, revoke)
    else:
        from meshctl.contract.trust import Client

        client = Client(name or _here(), tuple(sorted(set(projects))) or None)
        work = _admit(options, loaded, client, certificate) if certificate else _invite(options, loaded, client)
    asyncio.run(work)
    return 0


def _here() -> str:
    """This machine's name, as a client's."""
    return re.sub(r"[^A-Za-z0-9_-].*", "", platform.node()) or "laptop"


@asynccontextmanager
async def _cluster(options: Options, topology: "Topology") -> "AsyncIterator[tuple[Trust, Cluster]]":
    """Those hosts that are there. Without the lock: all that changes is the list of clients, which Incus guards."""
    from meshctl.cli.reach import reached
    from meshctl.contract.cluster import Cluster
    from meshctl.operations.clients import doorkeeper

    state = options.state(topology)
    state.ensure()
    async with reached(topology, options, state, accept_new=False, some=True) as hosts:
        yield doorkeeper(topology), Cluster(topology, hosts, state)


async def _list(options: Options, topology: "Topology") -> None:
    async with _cluster(options, topology) as (clients, cluster):
        found = await clients.listed(cluster)
    if options.json:
        tell("access-list", found)
    elif not found:
        click.echo(f"Nobody but its hosts has access. {options.line('access', topology)} makes a token.")
    else:
        rows = [[one.name, _may(one), one.fingerprint[:12] or "token not used yet"] for one in found]
        click.echo(columns([["NAME", "MAY USE", "CERTIFICATE"], *rows]))


def tell(command: str, clients: Iterable["Client"]) -> None:
    """Clients as JSON."""
    emit_json(command, {"clients": [_as_json(one) for one in clients]})


async def _revoke(options: Options, topology: "Topology", name: str) -> None:
    async with _cluster(options, topology) as (clients, cluster):
        found = await clients.revoke(name, cluster)
    if options.json:
        tell("access-revoke", found)
    else:
        click.echo(f"{name} has no access any more.")


async def _invite(options: Options, topology: "Topology", client: "Client") -> None:
    async with _cluster(options, topology) as (clients, cluster):
        entrance, token = await clients.entrance(cluster), await clients.invite(client, cluster)
    show(options, topology, client, entrance, token)


async def _admit(options: Options, topology: "Topology", client: "Client", file: Path) -> None:
    certificate = certificate_in(file)
    async with _cluster(options, topology) as (clients, cluster):
        entrance, admitted = await clients.entrance(cluster), await clients.admit(client, certificate, cluster)
    show(options, topology, admitted, entrance, None)


def certificate_in(file: Path) -> bytes:
    """The certificate in a file, without a key that may be beside it. Raises UsageError when there is none."""
    from meshctl.errors import UsageError
    from meshctl.pki.certs import inspect
    from meshctl.topology.projects import CertificateSection

    found = CertificateSection(certificate=str(file)).read(Path())
    if not found.der or not inspect(found.certificate):
        advice = "`incus remote generate-certificate` on the laptop makes ~/.config/incus/client.crt."
        wrong = "has no certificate in PEM form" if file.exists() else "is not there"
        raise UsageError(f"{file} {wrong}", advice=advice)
    return found.der


def show(options: Options, topology: "Topology", client: "Client", entrance: "Entrance", token: str | None) -> None:
    """The line to type on the client, and what else it may want to know."""
    first = entrance.addresses[0] if entrance.addresses else ""
    command = add_remote(topology.cluster, token or f"https://{first}") if token or first else None
    if options.json:
        told = {"client": _as_json(client), "token": token, "command": command, **entrance.as_json()}
        emit_json("access", told)
        return
    click.echo("\n".join(_lines(topology.cluster, client, entrance, command, token)))


def _lines(
    cluster: str, client: "Client", entrance: "Entrance", command: str | None, token: str | None
) -> Iterator[str]:
    yield f"On {client.name}:\n\n    {command}\n" if command else f"{client.name} has access from within the mesh."
    if token:
        yield f"This works once. Then {client.name} may use {_may(client)}: incus list {cluster}:"
    elif command:
        yield f"It shows the cluster's fingerprint, {entrance.fingerprint}"
    for other in entrance.addresses[1:2]:
        yield f"Should that host be off one day: incus remote set-url {cluster} https://{other}"
    if entrance.web:
        yield f"Web interface: {entrance.web}"


def _may(client: "Client") -> str:
    return "everything" if client.projects is None else ", ".join(client.projects) or "nothing"


def _as_json(client: "Client") -> dict[str, Any]:
    projects = "all" if client.projects is None else list(client.projects)
    return {"name": client.name, "projects": projects, "fingerprint": client.fingerprint or None}

# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `access` command, which grants, lists and revokes remote access to Incus."""

import platform
import re
from collections.abc import Iterable, Iterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.entrance import add_remote
from meshctl.cli.view.output import emit_json
from meshctl.cli.view.tables import table
from meshctl.cli.view.wrapping import echo, echo_lines

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    from meshctl.contract.cluster import Cluster
    from meshctl.contract.trust import Client, Entrance, Trust
    from meshctl.topology import Topology

_FILE = click.Path(path_type=Path, dir_okay=False)


def _check_client_name(_ctx: click.Context, _param: click.Parameter, name: str | None) -> str | None:
    """Check that a client name is a single word that needs no quoting in a shell."""
    if name and not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,62}", name):
        raise click.BadParameter(f"{name!r} is not a valid client name (use up to 63 letters, digits, _, . and -)")
    return name


@click.command(
    short_help="Grant, list or revoke remote access to Incus.",
    epilog=examples("access --name laptop", "access --browser", "access --revoke laptop"),
)
@topology_argument
@click.option(
    "--name",
    callback=_check_client_name,
    metavar="NAME",
    help="Name of the client (default: this machine's host name, or `browser`).",
)
@click.option(
    "--project",
    "projects",
    multiple=True,
    metavar="PROJECT",
    help="Restrict the client to this project; may be repeated.",
)
@click.option("--certificate", type=_FILE, help="Trust this client certificate instead of creating a token.")
@click.option("--browser", is_flag=True, help="Create a certificate for the web interface in this directory.")
@click.option("--revoke", metavar="NAME", help="Revoke the access of this client.")
@click.option("--list", "listing", is_flag=True, help="List the clients that have access.")
@click.option("--s3", metavar="USER", help="Print an rclone configuration with the keys of this S3 user.")
@click.pass_obj
def access(
    options: Options,
    topology: Path,
    *,
    name: str | None,
    projects: tuple[str, ...],
    certificate: Path | None,
    browser: bool,
    revoke: str | None,
    listing: bool,
    s3: str | None,
) -> int:
    """Give a laptop or another machine access to Incus, and print the command to run on that machine.

    The printed command contains a token that is valid for one client. Without --project, the client has full access.
    Access can be managed while some hosts are down.
    """
    import asyncio

    from meshctl.cli import s3_access
    from meshctl.errors import UsageError
    from meshctl.topology import load

    modes = [bool(name or projects or certificate or browser), revoke is not None, listing, s3 is not None]
    if sum(modes) > 1:
        raise UsageError(
            "--list, --revoke and --s3 cannot be combined with other options",
            advice="Run a separate command for each action.",
        )
    if browser and certificate:
        raise UsageError("--browser creates a new certificate", advice="Use either --browser or --certificate.")
    loaded = load(topology)
    if listing:
        work = _list(options, loaded)
    elif s3 is not None:
        work = s3_access.show(options, loaded, s3)
    elif revoke is not None:
        work = _revoke(options, loaded, revoke)
    else:
        from meshctl.contract.trust import Client

        client = Client(
            name or ("browser" if browser else _default_client_name()), tuple(sorted(set(projects))) or None
        )
        grant = _admit_browser if browser else _invite
        work = _admit(options, loaded, client, certificate) if certificate else grant(options, loaded, client)
    asyncio.run(work)
    return 0


def _default_client_name() -> str:
    """Return a client name derived from this machine's host name."""
    return re.sub(r"[^A-Za-z0-9_-].*", "", platform.node()) or "laptop"


@asynccontextmanager
async def _cluster(options: Options, topology: "Topology") -> "AsyncIterator[tuple[Trust, Cluster]]":
    """Connect to the available hosts, and yield the Incus trust store and the cluster.

    No cluster lock is needed, because only the list of clients changes and Incus handles concurrent edits itself.
    """
    from meshctl.contract.cluster import Cluster
    from meshctl.operations.clients import trust_ability
    from meshctl.operations.connection import connect_for_job

    state = options.state(topology)
    state.ensure()
    async with connect_for_job(topology, options, state, accept_new=False, some=True) as hosts:
        yield trust_ability(topology), Cluster(topology, hosts, state)


async def _list(options: Options, topology: "Topology") -> None:
    async with _cluster(options, topology) as (clients, cluster):
        found = await clients.listed(cluster)
    if options.json:
        emit_clients("access-list", found)
    elif not found:
        echo(f"Only the cluster's hosts have access. To create a token, run: {options.line('access', topology)}")
    else:
        rows = [
            [client.name, _allowed_projects(client), client.fingerprint[:12] or "token not used yet"]
            for client in found
        ]
        echo(table([["NAME", "MAY USE", "CERTIFICATE"], *rows]))


def emit_clients(command: str, clients: Iterable["Client"]) -> None:
    """Print a list of clients as JSON."""
    emit_json(command, {"clients": [_as_json(one) for one in clients]})


async def _revoke(options: Options, topology: "Topology", name: str) -> None:
    async with _cluster(options, topology) as (clients, cluster):
        found = await clients.revoke(name, cluster)
    if options.json:
        emit_clients("access-revoke", found)
    else:
        echo(f"{name} no longer has access.")


async def _invite(options: Options, topology: "Topology", client: "Client") -> None:
    async with _cluster(options, topology) as (clients, cluster):
        entrance, token = await clients.entrance(cluster), await clients.invite(client, cluster)
    show(options, topology, client, entrance, token)


async def _admit(options: Options, topology: "Topology", client: "Client", file: Path) -> None:
    certificate = certificate_in(file)
    async with _cluster(options, topology) as (clients, cluster):
        entrance, admitted = await clients.entrance(cluster), await clients.admit(client, certificate, cluster)
    show(options, topology, admitted, entrance, None)


async def _admit_browser(options: Options, topology: "Topology", client: "Client") -> None:
    from meshctl.cli import browser_access

    async with _cluster(options, topology) as (clients, cluster):
        login = await browser_access.create_login(clients, cluster, client, Path())
    if options.json:
        files = {"certificate_file": str(login.bundle), "password_file": str(login.password)}
        emit_json("access-browser", {"client": _as_json(login.client), **files, **login.entrance.as_json()})
    else:
        echo_lines([f"{client.name} may now use {_allowed_projects(client)}. To log in:", *browser_access.steps(login)])
        echo_lines(_bootstrap_lines(topology, client, login.entrance))


def certificate_in(file: Path) -> bytes:
    """Read the certificate in a PEM file and return it as DER, ignoring any private key.

    Raises UsageError if the file contains no certificate.
    """
    from meshctl.errors import UsageError
    from meshctl.pki.certs import inspect
    from meshctl.topology.projects import CertificateSection

    found = CertificateSection(certificate=str(file)).read(Path())
    if not found.der or not inspect(found.certificate):
        advice = "Run `incus remote generate-certificate` on the client to create ~/.config/incus/client.crt."
        wrong = "does not contain a PEM certificate" if file.exists() else "does not exist"
        raise UsageError(f"{file} {wrong}", advice=advice)
    return found.der


def show(options: Options, topology: "Topology", client: "Client", entrance: "Entrance", token: str | None) -> None:
    """Print the command to run on the client, followed by connection details."""
    first = entrance.addresses[0] if entrance.addresses else ""
    command = add_remote(topology.cluster, token or f"https://{first}") if token or first else None
    if options.json:
        document = {"client": _as_json(client), "token": token, "command": command, **entrance.as_json()}
        emit_json("access", document)
        return
    echo_lines(_lines(topology, client, entrance, command, token))


def _lines(
    topology: "Topology", client: "Client", entrance: "Entrance", command: str | None, token: str | None
) -> Iterator[str]:
    cluster = topology.cluster
    yield f"On {client.name}:\n\n    {command}\n" if command else f"{client.name} has access from within the mesh."
    yield from _bootstrap_lines(topology, client, entrance)
    if token:
        yield f"The token works once and lets {client.name} use {_allowed_projects(client)}."
        yield f"To test the connection: incus list {cluster}:"
    elif command:
        yield f"Check that the command shows the cluster's fingerprint, {entrance.fingerprint}"
    if topology.floating:
        yield f"The address {topology.floating.address} moves to another host if its host fails."
    for other in () if topology.floating else entrance.addresses[1:2]:
        yield f"If that host is down, switch to another host: incus remote set-url {cluster} https://{other}"
    if entrance.web:
        yield f"Web interface: {entrance.web}"


def _bootstrap_lines(topology: "Topology", client: "Client", entrance: "Entrance") -> Iterator[str]:
    if entrance.administrators_need_bootstrap if client.projects is None else entrance.tenants_need_bootstrap:
        yield f"Then run `meshctl bootstrap {topology.source}`. {client.name} has no rights until then."


def _allowed_projects(client: "Client") -> str:
    return "everything" if client.projects is None else ", ".join(client.projects) or "nothing"


def _as_json(client: "Client") -> dict[str, Any]:
    projects = "all" if client.projects is None else list(client.projects)
    return {"name": client.name, "projects": projects, "fingerprint": client.fingerprint or None}

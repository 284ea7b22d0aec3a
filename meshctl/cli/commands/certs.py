# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `certs list` and `certs renew` commands."""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.exits import UNHEALTHY
from meshctl.cli.helptext import examples
from meshctl.cli.options import Group, Options, select_nodes
from meshctl.cli.prompt.consent import ask, must_ask, yes_option
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import coloured, emit_json
from meshctl.cli.view.tables import fitted_rows
from meshctl.cli.view.wrapping import echo, terminal_width

if TYPE_CHECKING:
    from meshctl.cli.converge import Job
    from meshctl.operations.certificate_list import Entry
    from meshctl.topology import Topology

_COLOURS = {"expired": "red", "expiring": "yellow"}


@click.group("certs", cls=Group, short_help="List or renew the cluster's certificates.", epilog=examples("certs list"))
def group() -> None:
    """Manage the certificates of OVN, Incus, the status page and S3. The hosts renew them before they expire."""


@group.command("list", short_help="List every certificate with its expiry date.", epilog=examples("certs list"))
@topology_argument
@click.pass_obj
def list_(options: Options, topology: Path) -> int:
    """List the certificates on all hosts and in the state directory.

    Exits with 4 if a certificate has expired or expires within 14 days.
    """
    import asyncio

    from meshctl.operations.certificate_list import list_certificates
    from meshctl.topology import load

    entries = asyncio.run(list_certificates(load(topology), options))
    _show(entries, options)
    return 0 if all(entry.state == "ok" for entry in entries) else UNHEALTHY


@group.command(short_help="Issue new certificates without an outage.", epilog=examples("certs renew --node node2"))
@topology_argument
@click.option("--node", "nodes", multiple=True, metavar="NODE", help="Renew only on this host; may be repeated.")
@click.option("--ca", is_flag=True, help="Also replace the CAs, or resume an interrupted replacement.")
@yes_option
@click.pass_obj
def renew(options: Options, topology: Path, nodes: tuple[str, ...], *, ca: bool, yes: bool) -> int:
    """Issue a new certificate and key to every host, one host at a time.

    OVN must pass its health check at the start and after each host. Finally, Incus receives a copy of the first host's
    new certificate, with which it connects to OVN. With --ca, the hosts trust the old and the new CAs during the
    renewal, and only the new ones afterwards. Browsers and S3 clients then need the new CA file.
    """
    import asyncio

    from meshctl.cli import converge
    from meshctl.errors import UsageError
    from meshctl.topology import load

    loaded = load(topology)
    names = [node.name for node in select_nodes(loaded, nodes)]
    if ca and nodes:
        raise UsageError("--ca applies to the whole cluster", advice="Omit --node or --ca.")
    what = "Renew the CAs and all certificates" if ca else f"Renew the certificates of {', '.join(names)}"
    if must_ask(options, yes=yes):
        asyncio.run(_check_key(options, loaded, ca=ca))
        ask(options, loaded, f"{what} in")
    return converge.run(job(options, loaded, nodes, ca=ca))


async def _check_key(options: Options, topology: "Topology", *, ca: bool) -> None:
    """Raise SecretsError if the renewal would fail because the key of the operator's CA cannot be decrypted."""
    from meshctl.operations.certificates import issuer
    from meshctl.operations.job import inspect_cluster

    certificates = issuer(topology)
    async with inspect_cluster(options, topology) as cluster:
        await (certificates.trust if ca else certificates.renewal)(topology).foresee(cluster)


def job(options: Options, topology: "Topology", nodes: Sequence[str], *, ca: bool) -> "Job":
    """Create the job that renews the certificates of the named nodes, or of all nodes if `nodes` is empty."""
    from meshctl.cli.converge import Job
    from meshctl.operations.certificates import renewal_steps, replace_ca_steps
    from meshctl.operations.operation import Steps

    steps = replace_ca_steps(topology) if ca else renewal_steps(topology, select_nodes(topology, nodes))
    words = " --ca" if ca else "".join(f" --node {name}" for name in nodes)
    return Job("certs renew", topology, options, Steps(steps), words)


def _show(found: "Sequence[Entry]", options: Options) -> None:
    if options.json:
        ok = all(entry.state == "ok" for entry in found)
        emit_json("certs", {"ok": ok, "certificates": [entry.as_json() for entry in found]})
        return
    if not found:
        echo("There are no certificates yet.")
        return
    style = coloured(sys.stdout)
    rows = [["NODE", "PATH", "SUBJECT", "ISSUER", "EXPIRES", "DAYS", ""]]
    rows += [[e.node or "here", e.path, e.facts.subject, e.facts.issuer, *_expiry_cells(e)] for e in found]
    for text, entry in zip(fitted_rows(rows, terminal_width(sys.stdout)), [None, *found], strict=True):
        colour = _COLOURS.get(entry.state) if entry else None
        echo(style(text, colour) if colour else text)


def _expiry_cells(entry: "Entry") -> list[str]:
    from meshctl.pki.certs import NEVER

    if entry.facts.not_after == NEVER:
        return ["never", "", ""]
    return [f"{entry.facts.not_after:%Y-%m-%d}", str(entry.days_left), "" if entry.state == "ok" else entry.state]

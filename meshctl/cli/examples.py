# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The example topologies that ship with meshctl, for `init --example`."""

import re
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

import click

import meshctl
from meshctl.cli.files import write_new
from meshctl.cli.view.tables import columns

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

DIRECTORY = Path(meshctl.__file__).parent / "examples"

SUMMARIES = {
    "triangle": "Three hosts, each cabled directly to the other two",
    "small-pcs": "Three small PCs with a dual-port 10G card each",
    "three-ports": "Three PCs with two mesh ports and one LAN port each",
    "three-pcs": "The same, with LAN ports that have different names",
    "home-lan": "Three PCs with separate LAN ports for SSH and instances",
    "home": "The usual guests of a home, with a router and a NAS",
    "one-port": "Three mini PCs whose only port carries everything",
    "thunderbolt": "Three mini PCs in a Thunderbolt ring",
    "rented": "Three rented servers with one NIC and a provider's VLAN",
    "witness": "Two servers and a small third machine that only votes",
    "homelab-single": "One host that can grow to three",
    "dual": "Three hosts with two cables per pair",
    "bonded": "Three hosts with two bonded cables per pair",
    "ring": "Four hosts in a ring",
    "five": "Five hosts in a full mesh",
    "switched": "Three hosts on a switch, in one subnet",
    "vlans": "Three hosts on a switch, with one VLAN per pair",
    "ipv6-only": "Three hosts with an IPv6-only mesh",
    "uplink": "Three hosts with BGP sessions to two provider routers",
    "colo": "Three servers in a data centre, with tenants",
}
"""A one-line description of each example, by name."""


def example_file(name: str) -> Path:
    """Return the path of an example. Raises UsageError, which lists all examples, if the name is unknown."""
    from meshctl.errors import UsageError

    if name not in SUMMARIES:
        advice = f"Choose one of these examples:\n{columns(list(SUMMARIES.items()))}"
        raise UsageError(f"there is no example named {name!r}", advice=advice)
    return DIRECTORY / f"{name}.yaml"


def example_text(example: Path, *, embed_certificates: bool) -> str:
    """Return the text of an example topology for a new cluster, which gets the newest series of Incus.

    The `yaml-language-server` comment is removed, because its schema file is not copied with the example.
    """
    from meshctl.discover.sheet import series_line
    from meshctl.topology import read
    from meshctl.topology.site import INCUS_SERIES
    from meshctl.topology.standalone import standalone

    text = standalone(example) if embed_certificates else read(example)
    if "\nincus_series:" not in text:
        text = re.sub(r"(?m)^cluster: .*\n", lambda line: f"{line[0]}{series_line(INCUS_SERIES[-1])}\n", text, count=1)
    return re.sub(r"\A# yaml-language-server:.*\n", "", text)


def sample_certificates(example: Path) -> list[Path]:
    """Return the client certificate files that an example refers to."""
    text = example.read_text(encoding="utf-8")
    return [file for file in sorted(DIRECTORY.glob("*.crt")) if f"certificate: {file.name}" in text]


def provide_certificate(sample: Path, out: Path | None) -> str:
    """Copy a sample certificate to the directory of the new topology file, and return a note for the operator.

    `out` is the path of the topology file. If it is None, nothing is copied, because the certificate is embedded in the
    topology. An existing certificate file is kept.
    """
    advice = "`bootstrap` refuses it, so replace it with your own certificate or delete it from incus.certificates."
    if out is None:
        return f"the topology embeds the sample client certificate {sample.name}. {advice}"
    target, pem = out.with_name(sample.name), sample.read_text(encoding="utf-8")
    if target.exists():
        return f"{target} already exists and was kept. Check that this client should have access to the cluster."
    write_new(target, pem)
    return f"{target} was created and is only a sample client certificate. {advice}"


def provide_user_data(example: Path, out: Path | None) -> Iterator[str]:
    """Copy an example's cloud-init files to the directory of the new topology file, and yield a note for each."""
    for name in re.findall(r"cloud_init_file: (\S+)", example.read_text(encoding="utf-8")):
        if out is None:
            yield f"copy {DIRECTORY / name} to the directory of the topology file."
        elif (target := out.with_name(name)).exists():
            yield f"{target} already exists and was kept."
        else:
            write_new(target, (DIRECTORY / name).read_text(encoding="utf-8"))
            yield f"{target} was created. It sets up an instance of the example."


def complete_example(_ctx: click.Context, _param: click.Parameter, prefix: str) -> "list[CompletionItem]":
    """Return the shell completions for the name of an example."""
    from click.shell_completion import CompletionItem

    return [CompletionItem(name, help=summary) for name, summary in SUMMARIES.items() if name.startswith(prefix)]

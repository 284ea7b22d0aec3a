# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `graph` command, which draws a topology without contacting its hosts."""

from pathlib import Path

import click

from meshctl.cli.files import rewrite
from meshctl.cli.topology_path import topology_argument


@click.command(
    short_help="Draw the cabling and the task graph.",
    epilog="\b\nExample:\n  meshctl graph --view cabling --out cabling.svg",
)
@topology_argument
@click.option(
    "--view",
    "views",
    type=click.Choice(["cabling", "layers", "steps"]),
    multiple=True,
    default=("cabling", "layers"),
    help="Choose what to draw; may be repeated. The default is cabling and layers.",
)
@click.option(
    "--format",
    "kind",
    type=click.Choice(["svg", "mermaid"]),
    help="Choose the format. The default is svg if --out ends in .svg, and mermaid otherwise.",
)
@click.option("--out", type=click.Path(path_type=Path, dir_okay=False), help="Write to this file instead of printing.")
def graph(topology: Path, views: tuple[str, ...], kind: str | None, out: Path | None) -> None:
    """Draw the cabling of a topology and the task graph of its bootstrap. No host is contacted.

    The "layers" view shows the five layers with the roles that the topology uses. The "steps" view shows every
    step on every host. SVG output needs Graphviz on this machine.
    """
    from meshctl.diagrams import formats
    from meshctl.diagrams.views import VIEWS
    from meshctl.topology import load

    if out and not kind and out.suffix.lower() in {".png", ".jpg", ".jpeg", ".gif", ".webp", ".pdf", ".dot"}:
        raise click.UsageError(f"graph writes only SVG and Mermaid. Use --out {out.with_suffix('.svg')}.")
    loaded = load(topology)
    diagrams = [VIEWS[view](loaded) for view in dict.fromkeys(views)]
    as_svg = kind == "svg" or (kind is None and out is not None and out.suffix.lower() == ".svg")
    text = formats.svg(diagrams) if as_svg else formats.mermaid(diagrams)
    if out:
        rewrite(out, text, "--out")
    click.echo(f"Wrote {out}." if out else text.rstrip())

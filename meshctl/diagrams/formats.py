"""Write diagrams as Mermaid text, or as SVG with the help of Graphviz."""

import re
import subprocess
from collections.abc import Iterator, Sequence
from html import escape

from meshctl.diagrams.views import Diagram
from meshctl.errors import UsageError

_STYLE = """
graph [fontname=Helvetica labelloc=t bgcolor=white pad=0.2 ranksep=0.25]
node [fontname=Helvetica fontsize=12 shape=box style="rounded,filled" fillcolor="#e8eefc" color="#3f51b5" height=0.3]
edge [fontname=Helvetica fontsize=10 color="#9aa4b0" arrowsize=0.6]
"""
_TIMEOUT = 120


def mermaid(diagrams: Sequence[Diagram]) -> str:
    """Return one Mermaid flowchart with a subgraph for each diagram."""
    lines = (line for number, diagram in enumerate(diagrams) for line in _subgraph(diagram, f"g{number}"))
    return "\n".join(["%% Drawn by meshctl graph", "flowchart TB", *lines, ""])


def _subgraph(diagram: Diagram, prefix: str) -> Iterator[str]:
    ids = {key: f"{prefix}n{number}" for number, key in enumerate(diagram.boxes)}
    yield f"  subgraph {prefix} [{_mermaid_text(diagram.title)}]"
    yield "    direction TB"
    for key, text in diagram.boxes.items():
        yield f"    {ids[key]}[{_mermaid_text(*text)}]"
    for line in diagram.lines:
        link = ("-->" if diagram.directed else "---") + (f"|{_mermaid_text(*line.label)}|" if line.label else "")
        yield f"    {ids[line.start]} {link} {ids[line.end]}"
    yield "  end"


def _mermaid_text(*lines: str) -> str:
    escaped = (re.sub(r"[^\w .:/-]", lambda match: f"#{ord(match[0])};", line) for line in lines)
    return '"' + "<br>".join(escaped) + '"'


def svg(diagrams: Sequence[Diagram]) -> str:
    """Return one SVG image with the diagrams stacked vertically. Raises UsageError if Graphviz is missing or fails."""
    parts, width, height = [], 0, 0
    for diagram in diagrams:
        image = _run_graphviz("\n".join(_dot_source(diagram)))
        wide, high, rest = re.split(r'<svg width="(\d+)pt" height="(\d+)pt"', image)[1:]
        parts.append(f'<svg y="{height}" width="{wide}" height="{high}"{rest}')
        width, height = max(width, int(wide)), height + int(high)
    size = f'width="{width}pt" height="{height}pt" viewBox="0 0 {width} {height}"'
    return f'<!-- Drawn by meshctl graph -->\n<svg xmlns="http://www.w3.org/2000/svg" {size}>\n{"".join(parts)}</svg>\n'


def _dot_source(diagram: Diagram) -> Iterator[str]:
    ids = {key: number for number, key in enumerate(diagram.boxes)}
    yield f"digraph meshctl {{ label={_dot_text(diagram.title, ' ')}"
    yield _STYLE
    if not diagram.directed:
        yield "rankdir=LR ranksep=0.5 nodesep=0.5 edge [dir=none penwidth=2]"
    for key, text in diagram.boxes.items():
        yield f"{ids[key]} [label={_dot_text(*text)}]"
    for line in diagram.lines:
        attributes = f"label={_dot_text(*line.label)}" if line.label else ""
        yield f"{ids[line.start]} -> {ids[line.end]} [{attributes}]"
    yield "}"


def _dot_text(*lines: str) -> str:
    return f"<{'<br/>'.join(map(escape, lines))}>"


def _run_graphviz(source: str) -> str:
    argv = ["dot", "-Tsvg"]
    try:
        done = subprocess.run(argv, input=source, capture_output=True, encoding="utf-8", timeout=_TIMEOUT, check=False)
    except (FileNotFoundError, PermissionError) as error:  # The latter comes from an unreadable directory in PATH.
        advice = "Install Graphviz with `sudo apt-get install graphviz`, or use --format mermaid."
        raise UsageError("SVG output needs Graphviz, which is not installed on this machine", advice=advice) from error
    except subprocess.TimeoutExpired as error:
        raise UsageError(f"Graphviz did not finish within {_TIMEOUT} s", advice="Use --format mermaid.") from error
    if done.returncode:
        raise UsageError(f"`dot -Tsvg` failed: {done.stderr.strip()}", advice="Use --format mermaid.")
    return done.stdout

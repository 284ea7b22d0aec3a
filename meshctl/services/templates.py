"""Load the Jinja templates of roles in strict mode, so that a misspelt variable is an error instead of empty text."""

from functools import cache
from pathlib import Path

from jinja2 import Environment, PackageLoader, StrictUndefined

from meshctl.host.managed import HEADER
from meshctl.topology import endpoint


def program(source: Path, settings: str = "") -> str:
    """Return a program for the hosts, with the header and the lines in `settings` after any first line with `#!`."""
    content = source.read_text(encoding="utf-8")
    start = content.index("\n") + 1 if content.startswith("#!") else 0
    return f"{content[:start]}# {HEADER}\n{settings}{content[start:]}"


@cache  # also caches the compiled templates
def environment(package: str) -> Environment:
    """Return the Jinja environment for the templates of a role package.

    Example: `environment(__package__).get_template("frr.conf.j2").render(…)`.

    Blocks leave no empty lines behind, and the last newline is kept. `{{ address | endpoint(PORT) }}` puts an IPv6
    address in brackets. A template starts with `# {{ managed }}`, the header of every file that meshctl writes.
    """
    jinja = Environment(
        loader=PackageLoader(package),
        autoescape=False,  # noqa: S701  (configuration files, not HTML; escaping would corrupt them)
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
    )
    jinja.filters["endpoint"] = endpoint
    jinja.globals["managed"] = HEADER
    return jinja

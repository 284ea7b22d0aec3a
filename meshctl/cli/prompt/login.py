# ruff: noqa: PLC0415  (imports happen where they are needed)
"""Describe hosts with command-line options when there is no topology file yet."""

from collections import Counter
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import click

if TYPE_CHECKING:
    from meshctl.topology import Topology

    Command = TypeVar("Command", bound=Callable[..., Any])

_AS_IN_FILES = "Write names, addresses, user and port as in a topology file; see docs/reference/topology.md."


def login_options(command: "Command") -> "Command":
    """Add the `--user`, `--port` and `--identity` options, which correspond to a topology's `ssh` section."""
    for option in (
        click.option("--identity", help="SSH private key file (default: the keys that `ssh` would use)."),
        click.option("--port", type=click.IntRange(1, 65535), help="SSH port (default: from ~/.ssh/config, or 22)."),
        click.option(
            "--user", help="SSH user, either root or a user with sudo (default: from ~/.ssh/config, or root)."
        ),
    ):
        command = option(command)
    return command


def minimal_topology(cluster: str, addresses: Mapping[str, str], login: Mapping[str, Any]) -> "Topology":
    """Build a topology that contains only hosts and SSH settings. Raises UsageError for invalid values."""
    from pydantic import ValidationError

    from meshctl.errors import UsageError
    from meshctl.topology.document import Document
    from meshctl.topology.resolve import resolve

    users = {*(one.rpartition("@")[0] for one in addresses.values()), login["user"] or ""} - {""}
    if len(users) > 1:
        raise UsageError(f"the hosts have different users: {', '.join(sorted(users))}", advice="Use one for all hosts.")
    login = {**login, "user": min(users, default=login["user"])}
    addresses = {name: one.rpartition("@")[2] for name, one in addresses.items()}
    if twice := [word for word, count in Counter(addresses.values()).items() if count > 1]:
        raise UsageError(f"--host {twice[0]} is given twice", advice="Specify each host only once.")
    nodes = {name: {"address": address} for name, address in addresses.items()}
    mesh = {"loopbacks": "10.50.1.0/24", "links": "192.168.11.0/24"}
    ssh = {key: login[key] for key in ("user", "port", "identity") if login[key] is not None}
    content = {"cluster": cluster, "ssh": ssh, "nodes": nodes, "cables": [], "mesh": mesh}
    try:
        return resolve(Document.model_validate(content), Path("the command line"))
    except ValidationError as error:
        fault = error.errors()[0]
        where = ".".join(str(part) for part in fault["loc"] if part != "[key]")
        raise UsageError(f"{where}: {fault['msg']}; found {fault['input']!r}", advice=_AS_IN_FILES) from error

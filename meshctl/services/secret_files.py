"""Passwords and tokens that the topology names as files beside it."""

from codecs import BOM_UTF8

from meshctl.errors import RefusedError
from meshctl.topology import Node, Topology
from meshctl.topology.named_files import beside


def read_secret(topology: Topology, node: Node, key: str, file: str) -> str:
    """Return the one line of the file that `key` names. Raises RefusedError, which never shows the content."""
    path = beside(topology, file)
    try:
        content = path.read_bytes().removeprefix(BOM_UTF8).strip().decode(errors="replace")
        fault = "" if content and content.isascii() and content.isprintable() else "it is not one line of ASCII"
    except OSError as error:
        fault = str(error.strerror)
    if fault:
        advice = "Write the password or token there, and nothing else."
        raise RefusedError(node.name, f"{key}: {path}: {fault}", advice=advice)
    return content

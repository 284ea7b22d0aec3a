"""The file with the page's user name and the hash of its password."""

import re
import secrets

from meshctl.errors import RefusedError
from meshctl.host.base import File, Host, text
from meshctl.services.secret_files import read_secret
from meshctl.topology import Node, Topology
from meshctl.topology.monitoring import Page

from .files import LOGIN

SHORTEST, LONGEST = 12, 256
"""The limits for the length of the password. openssl would truncate a longer one."""


def read_password(topology: Topology, page: Page, node: Node) -> str:
    """Return the password. Raises RefusedError if its file is unusable, or if it is too short or too long."""
    password = read_secret(topology, node, "monitoring.page.secret", page.secret)
    if not SHORTEST <= len(password) <= LONGEST:
        what = f"monitoring.page.secret: the password in {page.secret} must have {SHORTEST} to {LONGEST} characters"
        raise RefusedError(node.name, what, advice="Create one with `openssl rand -base64 15`.")
    return password


async def login_file(host: Host, user: str, password: str) -> File:
    """Return the file for nginx. It keeps the host's salt, so that it changes only with the user or the password."""
    stored = re.search(r":\$6\$([0-9a-f]{16})\$", await host.read(LOGIN) or "")
    argv = ["openssl", "passwd", "-6", "-salt", stored[1] if stored else secrets.token_hex(8), "-stdin"]
    hashed = await host.query(argv, stdin=f"{password}\n".encode())
    return text(f"{user}:{hashed.stdout.strip()}\n", mode=0o600, secret=True)

"""Find out whether a host is unpacking packages."""

from tests.lab.conftest import Lab


def is_unpacking(lab: Lab, node: str) -> bool:
    """Return whether several packages wait for their configuration. An upgrade restarts sshd, so SSH may fail."""
    return lab.there(node, "dpkg-query", "-W", "-f", "'${db:Status-Status}\\n'").stdout.count("unpacked") > 1

"""Clients of OVN's northbound database, with different certificates."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from meshctl.lab.login import ssh_argv
from tests.lab.conftest import Lab

DAEMONS = "pgrep -x 'ovsdb-server|ovn-northd|ovn-controller|ovs-vswitchd' | sort -n"

# A new client each time, with the certificates that the host has at that moment, at each of the three databases. A
# client that starts between two of the host's files being replaced is right to fail: it asks once more.
NEW_CLIENTS = """
rm -f /tmp/enough; n=0
ask() {
    ovn-nbctl -t 5 -p /etc/ovn/pki/key.pem -c /etc/ovn/pki/cert.pem -C /etc/ovn/pki/ca.pem --no-leader-only \\
        --columns=_uuid --db=ssl:$1:6641 list NB_Global 2>&1 >/dev/null
}
while ! [ -e /tmp/enough ]; do
    for a in 10.50.1.1 10.50.1.2 10.50.1.3; do
        ask $a >/dev/null || { sleep 0.3; ask $a || echo "$a did not let us in"; }
        n=$((n+1))
    done
done
echo "asked $n"
"""


@contextmanager
def asked_all_the_while(lab: Lab) -> Iterator[None]:
    """New clients on node2 are let in by every database from beginning to end."""
    client = subprocess.Popen(ssh_argv(lab.name, "node2", [NEW_CLIENTS]), stdout=subprocess.PIPE, text=True)
    try:
        yield
    finally:
        lab.ssh("node2", "touch /tmp/enough")
        said = client.communicate(timeout=60)[0].splitlines()
    assert said[:-1] == []
    assert int(said[-1].removeprefix("asked ")) > 10


def is_admitted(lab: Lab, node: str, certificate: str, key: str) -> bool:
    """Return whether the database on node1 answers a client on `node` that has these files."""
    client = f"ovn-nbctl -t 5 -p {key} -c {certificate} -C /etc/ovn/pki/ca.pem --no-leader-only"
    lab.ssh(node, f"test -s {certificate} -a -s {key}")
    return lab.there(node, f"{client} --db=ssl:10.50.1.1:6641 list NB_Global").returncode == 0

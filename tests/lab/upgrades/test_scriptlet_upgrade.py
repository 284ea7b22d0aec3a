"""The authorization scriptlet survives the move from Incus 6.0 to 7.0 and a new host, and can be removed afterwards."""

import os

import pytest

from tests.lab.conftest import running_lab
from tests.lab.in_lan import example, write
from tests.lab.security.clients import Client
from tests.lab.steps import fingerprint

pytestmark = [pytest.mark.lab, pytest.mark.long]


def write_topology(path, series, **incus):
    content = example("triangle", virtual_machines=False, projects={"shop": {"pools": ["local"]}}, **incus)
    content["packages"] = {"extra": ["qemu-utils", "qemu-block-extra"]}  # The lab's stand-in for `rbd map` needs them.
    return write(path, content | {"incus_series": series})


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = write_topology(tmp_path_factory.mktemp("scriptlet") / "t.yaml", "6.0")
    for lab in running_lab(f"script{os.getpid()}", "--image", "bare", topology=topology):
        lab.ok("bootstrap", lab.topology, "--yes", timeout=1500)
        yield lab


def test_the_clients_keep_their_rights_at_every_step(lab):
    owner = Client.trusted_by_hand(lab, "owner")
    tenant = Client.trusted_by_hand(lab, "tenant", "--restricted --projects shop")
    lab.bootstrap()
    assert (owner.is_administrator(), tenant.names("/1.0/certificates")) == (True, ["tenant"])

    write_topology(lab.topology, "7.0")
    lab.ok("upgrade", lab.topology, "--backports", "--yes", timeout=1500)
    assert (owner.is_administrator(), tenant.names("/1.0/certificates")) == (True, ["tenant"])

    lab.ok("lab", "renew", lab.topology, "node3")
    lab.ok("replace", lab.topology, "node3", "--yes", "node3", "--host-key", fingerprint(lab, "node3"), timeout=1500)
    lab.ok("verify", lab.topology)

    write_topology(lab.topology, "7.0", authorization="certificates")
    lab.bootstrap()
    assert "authorization." not in lab.ssh("node1", "incus config show")
    assert (owner.is_administrator(), tenant.names("/1.0/projects")) == (True, ["shop"])

"""A cluster with a tenant moves from Incus 6.0 to 7.0 as meshctl advises, and a new machine follows.

The clients keep the rights that the authorization scriptlet gives them.
"""

import re
import shlex

import pytest

from tests.lab.advice import doctor
from tests.lab.in_lan import example, write
from tests.lab.security.clients import Client
from tests.lab.steps import NODES, fingerprint, hardware, refused, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long, pytest.mark.stages]


def write_topology(path, series=None, **incus):
    content = example("triangle", virtual_machines=False, projects={"shop": {"pools": ["local"]}}, **incus)
    content["packages"] = {"extra": ["qemu-utils", "qemu-block-extra"]}  # The lab's stand-in for `rbd map` needs them.
    if series:
        content["incus_series"] = series
    return write(path, content)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """Yield a cluster with Incus 6.0, on hosts whose repository has both series."""
    topology = write_topology(tmp_path_factory.mktemp("series") / "my.yaml", "6.0")
    yield from running_cluster("series", "--image", "bare", topology=topology)


@pytest.fixture(scope="module")
def clients(lab):
    """Return an administrator and a tenant, whose certificates the owner has added by hand."""
    owner = Client.trusted_by_hand(lab, "owner")
    tenant = Client.trusted_by_hand(lab, "tenant", "--restricted --projects shop")
    lab.bootstrap()
    return owner, tenant


def check_rights(owner, tenant):
    assert (owner.is_administrator(), tenant.names("/1.0/certificates")) == (True, ["tenant"])


def running_series(lab):
    return {re.search(r"Server version: (\d+\.\d+)", lab.ssh(node, "incus version"))[1] for node in NODES}


def hosts_with_note(report):
    return {note["host"] for note in report["notes"] if note["issue"] == "incus-lacks-fixes"}


def test_an_existing_cluster_keeps_its_series_without_the_key_and_gets_a_note(lab):
    write_topology(lab.topology)
    assert lab.bootstrap()["ok"]
    assert running_series(lab) == {"6.0"}
    report = doctor(lab, 60)
    assert (report["issues"], hosts_with_note(report)) == ([], set(NODES))


def test_an_edit_changes_nothing_until_the_advised_upgrade_has_run(lab, clients):
    check_rights(*clients)
    write_topology(lab.topology, "7.0")
    command = re.search(r"Run `meshctl (upgrade [^`]+)`", refused(lab, "bootstrap", "--yes"))[1]
    assert lab.ssh("node1", "find /etc/apt -name '*backports*'") == ""
    lab.ok(*shlex.split(command), "--yes", timeout=1500)
    assert running_series(lab) == {"7.0"}
    check_rights(*clients)
    again = lab.report(*shlex.split(command), "--yes")
    assert (again["changed"], again["packages"]["node1"]) == (0, [])


def test_a_downgrade_is_refused(lab):
    write_topology(lab.topology, "6.0")
    assert "the cluster runs Incus 7.0, which cannot be downgraded to 6.0" in refused(lab, "bootstrap", "--yes")


def test_a_new_machine_gets_the_series_of_the_members_without_the_key(lab):
    """No bootstrap has followed the upgrade, so the machine joins members that have the configuration of Incus 6.0."""
    write_topology(lab.topology)
    hardware(lab, "renew", "node3")
    lab.ok("replace", lab.topology, "node3", "--yes", "node3", "--host-key", fingerprint(lab, "node3"), timeout=1500)
    assert running_series(lab) == {"7.0"}
    lab.ok("verify", lab.topology)


def test_the_note_is_gone_and_the_scriptlet_can_be_removed(lab, clients):
    owner, tenant = clients
    write_topology(lab.topology, "7.0", authorization="certificates")
    assert lab.bootstrap()["ok"]
    assert hosts_with_note(doctor(lab, 60)) == set()
    assert "authorization." not in lab.ssh("node1", "incus config show")
    assert (owner.is_administrator(), tenant.names("/1.0/projects")) == (True, ["shop"])

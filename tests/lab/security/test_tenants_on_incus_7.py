"""On Incus 7, a tenant's project that 0.4.0 has set up is repaired, and its guests move during maintenance."""

import os
import re

import pytest

from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import IMAGE, runs

pytestmark = [pytest.mark.lab, pytest.mark.long]

TENANT = """
incus:
  projects:
    shop: {pools: {remote: 8GiB}, networks: [overlay], instance: {disk: 256MiB}, images: shared}
"""
SHOP = "incus --project shop"
MACHINE = "--empty --vm -c limits.memory=256MiB -c security.secureboot=false --target node2"
# Incus 7 itself no longer accepts this state, in which an upgrade from 6.0 leaves the project.
EARLIER_PROFILE = """INSERT INTO profiles_config (profile_id, key, value)
SELECT profiles.id, 'migration.stateful', 'true' FROM profiles JOIN projects ON projects.id = project_id
WHERE projects.name = 'shop' AND profiles.name = 'default'"""
# A tenant cannot shorten the timeout for a shutdown, so the container's init must obey SIGPWR.
OBEDIENT_IMAGE = re.sub("exec /bin/busybox udhcpc.*", "trap exit 30; while :; do sleep 1; done", IMAGE)
QEMU = "pgrep -af '^[^ ]*qemu-system.*/shop_machine/'"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("tenant") / "t.yaml"
    topology.write_text((ROOT / TRIANGLE).read_text() + TENANT)
    for lab in running_lab(f"seven{os.getpid()}", "--backports", topology=str(topology)):
        lab.bootstrap()
        lab.ssh("node1", "sh -s default box box", given=OBEDIENT_IMAGE)
        lab.ssh("node1", f"{SHOP} launch -q box first --target node2 </dev/null")
        lab.ssh("node1", f"{SHOP} create -q machine {MACHINE} </dev/null")
        yield lab


def test_a_bootstrap_lets_the_tenant_create_containers_again(lab):
    lab.ssh("node1", "incus admin sql global -", given=EARLIER_PROFILE)
    lab.ssh("node1", f"{SHOP} start machine")
    launch = f"{SHOP} launch -q box second --target node1 </dev/null"
    assert "Stateful containers are forbidden" in lab.there("node1", launch).stderr
    before = lab.ssh("node2", QEMU)
    lab.bootstrap()
    lab.ssh("node1", launch)
    assert lab.ssh("node1", f"{SHOP} config get machine migration.stateful") == "true\n"
    assert lab.ssh("node2", QEMU) == before
    assert lab.bootstrap()["changed"] == 0


def test_maintenance_moves_the_tenants_container_and_migrates_its_machine_live(lab):
    lab.ok("evacuate", lab.topology, "node2", "--yes")
    others = ("node1", "node3")
    assert any(runs(lab, node, "shop_first") for node in others)
    assert " -incoming " in "".join(lab.there(node, QEMU).stdout for node in others)
    lab.ok("restore", lab.topology, "node2", "--yes")
    assert runs(lab, "node2", "shop_first")
    assert " -incoming " in lab.ssh("node2", QEMU)


def test_the_manuals_option_lets_the_owner_move_a_machine_without_secure_boot(lab):
    lab.ssh("node1", f"{SHOP} stop --force machine")
    move = f"{SHOP} move -q machine --target node3"
    assert "volatile.apply_nvram" in lab.there("node1", move).stderr
    lab.ssh("node1", f"{move} -c security.secureboot=false")
    assert lab.ssh("node1", f"{SHOP} list machine -f csv -c L") == "node3\n"

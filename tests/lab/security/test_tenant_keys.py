"""A restricted client sets odd keys and meshctl's marks on real Incus, and the owner's instance is healed as usual."""

import json
import os
from pathlib import Path

import pytest

from meshctl.agent.instances import marks
from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import runs, until
from tests.lab.healing.outages import NODES, taken_over, without_power
from tests.life.workload import running_workload
from tests.unit.topology.certificates import keyed

pytestmark = [pytest.mark.lab, pytest.mark.long]

CLIENT = Path(__file__).with_name("tenant_client.py").read_text()
TENANT = """
incus:
  projects:
    shop: {pools: {remote: 2GiB}, networks: [overlay], instance: {disk: 256MiB}}
  certificates:
    alice: {certificate: alice.crt, projects: [shop]}
"""
IMAGE = r"""
set -eu
cd "$(mktemp -d)"; mkdir -p rootfs/bin rootfs/sbin rootfs/dev rootfs/proc rootfs/sys rootfs/etc
cp /usr/bin/busybox rootfs/bin/; ln -s busybox rootfs/bin/sh
printf '#!/bin/sh\nexec /bin/busybox sleep 100000\n' >rootfs/sbin/init; chmod +x rootfs/sbin/init
printf 'architecture: x86_64\ncreation_date: 1\n' >metadata.yaml
tar -czf image.tgz metadata.yaml rootfs
incus image import image.tgz --alias bb --project shop </dev/null >&2
"""
FORGED = {"limits.memory": "1TiB", marks.POWER: "RUNNING", marks.START: marks.PENDING}
KEYS = {
    "first": {"boot.autostart.priority": f"{100:05000d}", "boot.autostart.delay": "1200"},
    "giant-node1": FORGED,
    "giant-node2": FORGED,
}


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    """Yield a cluster with the tenant's `first` and the owner's `on-node3` running, and two stopped instances."""
    folder, (certificate, key) = tmp_path_factory.mktemp("tenant"), keyed("alice")
    (folder / "alice.crt").write_text(certificate)
    (folder / "t.yaml").write_text((ROOT / TRIANGLE).read_text() + TENANT)
    for lab in running_lab(f"keys{os.getpid()}", topology=str(folder / "t.yaml")):
        lab.bootstrap()
        for name, text in {"client.py": CLIENT, "alice.crt": certificate, "alice.key": key}.items():
            lab.ssh("node1", f"cat >/root/{name}", given=text)
        lab.ssh("node1", "sh", given=IMAGE)
        lab.ssh("node1", "incus launch bb first --project shop --target node3")
        for node in NODES[:2]:
            lab.ssh("node1", f"incus create bb giant-{node} --project shop --target {node}")
        with running_workload(lab, tmp_path_factory.mktemp("workload")) as workload:
            workload.launch("on-node3", "--target node3")
            yield lab


def test_the_owners_instance_is_healed_whatever_the_tenant_has_set(lab):
    requests = [("PATCH", f"/1.0/instances/{name}?project=shop", {"config": keys}) for name, keys in KEYS.items()]
    client = "python3 /root/client.py 10.50.1.1 /root/alice.crt /root/alice.key"
    answers = json.loads(lab.ssh("node1", client, given=json.dumps(requests)))
    assert [answer[:2] for answer in answers] == [[200, ""]] * len(KEYS)
    until(lab, "node1", "incus cluster get node3 user.meshctl.host | grep runs:shop_first=1", 90)
    with without_power(lab, "node3"):
        taken_over(lab, "node3")  # This gives up long before the tenant's delay would end.
        until(lab, "node1", "incus list first --project shop -f csv -c s | grep RUNNING", 120)
        assert [runs(lab, node, f"shop_giant-{node}") for node in NODES[:2]] == [False, False]

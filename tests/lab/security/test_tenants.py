"""Tenants against a real Incus: what a certificate that is restricted to a project sees and does, and what it can't."""

import json
import os
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.lab.conftest import ROOT, TRIANGLE, Lab, running_lab
from tests.unit.topology.certificates import keyed

pytestmark = [pytest.mark.lab, pytest.mark.long]

CLIENT = Path(__file__).with_name("tenant_client.py").read_text()

TENANTS = """
incus:
  projects:
    shop:
      pools: {local: 2GiB}
      networks: [overlay]
      limits: {instances: 3, memory: 1GiB}
      instance: {memory: 64MiB, disk: 100MiB}
      allow: [snapshots]
    bakery: {pools: [local], networks: [overlay]}
  certificates:
    alice: {certificate: alice.crt, projects: [shop]}
"""

IMAGE = r"""
set -eu
d=$(mktemp -d); cd "$d"; mkdir -p rootfs/bin rootfs/sbin rootfs/dev rootfs/proc rootfs/sys rootfs/etc rootfs/root
cp /usr/bin/busybox rootfs/bin/; ln -s busybox rootfs/bin/sh
printf '#!/bin/sh\nexec /bin/busybox sleep 100000\n' >rootfs/sbin/init; chmod +x rootfs/sbin/init
printf 'architecture: x86_64\ncreation_date: 1\n' >metadata.yaml
tar -czf image.tgz metadata.yaml rootfs
for project in default shop bakery; do incus image import image.tgz --alias bb --project $project </dev/null >&2; done
incus create bb theirs --storage local </dev/null >&2
incus create bb theirs --project bakery </dev/null >&2
incus network create other --type=ovn network=UPLINK </dev/null >&2
incus storage volume create local secret </dev/null >&2
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """A cluster with two tenants; one has his certificate on node1, and there are an image, a network and a volume."""
    folder = tmp_path_factory.mktemp("tenants")
    certificate, key = keyed("alice")
    (folder / "alice.crt").write_text(certificate)
    (folder / "t.yaml").write_text((ROOT / TRIANGLE).read_text() + TENANTS)
    for lab in running_lab(f"tenants{os.getpid()}", topology=str(folder / "t.yaml")):
        lab.bootstrap()
        for name, text in {"client.py": CLIENT, "alice.crt": certificate, "alice.key": key}.items():
            lab.ssh("node1", f"cat >/root/{name}", given=text)
        lab.ssh("node1", "sh", given=IMAGE)
        yield lab


def ask(lab: Lab, *requests: tuple[Any, ...]) -> list[tuple[int, str, Any]]:
    """What Incus answers to the tenant."""
    command = "python3 /root/client.py 10.50.1.1 /root/alice.crt /root/alice.key"
    return [tuple(one) for one in json.loads(lab.ssh("node1", command, given=json.dumps(requests)))]


def instance(name: str, project: str = "shop", more: str = "", **stated: Any) -> tuple[Any, ...]:
    """A request to make one."""
    body = {"name": name, "type": "container", "source": {"type": "image", "alias": "bb"}, **stated}
    return "POST", f"/1.0/instances?project={project}{more}", body


def volume(name: str, pool: str, project: str = "shop") -> tuple[Any, ...]:
    body = {"name": name, "type": "custom", "config": {"size": "10MiB"}}
    return "POST", f"/1.0/storage-pools/{pool}/volumes/custom?project={project}", body


def root(pool: str) -> dict[str, str]:
    return {"type": "disk", "path": "/", "pool": pool, "size": "50MiB"}


SEES = {
    "/1.0/projects": ["/1.0/projects/shop"],
    "/1.0/networks?project=shop": ["/1.0/networks/overlay"],
    "/1.0/instances?project=shop": ["/1.0/instances/web?project=shop"],
    "/1.0/instances?all-projects=true": ["/1.0/instances/web?project=shop"],
    "/1.0/storage-pools/local/volumes/custom?project=shop": [
        "/1.0/storage-pools/local/volumes/custom/data?project=shop&target=node1"
    ],
}

MAY = [
    instance("web"),
    ("PUT", "/1.0/instances/web/state?project=shop", {"action": "start"}),
    ("POST", "/1.0/instances/web/snapshots?project=shop", {"name": "before"}),
    volume("data", "local"),
    ("POST", "/1.0/profiles?project=shop", {"name": "own", "config": {"limits.cpu": "1"}}),
    ("GET", "/1.0/projects/shop"),
    ("GET", "/1.0/networks/overlay?project=shop"),
    ("GET", "/1.0/storage-pools/local?project=shop"),
]

MAY_NOT = [
    ("GET", "/1.0/projects/bakery"),
    ("GET", "/1.0/projects/default"),
    ("GET", "/1.0/instances?project=bakery"),
    ("GET", "/1.0/instances?project=default"),
    ("GET", "/1.0/profiles/default?project=default"),
    ("GET", "/1.0/networks/other?project=shop"),
    ("GET", "/1.0/networks/other?project=default"),
    ("GET", "/1.0/networks/UPLINK?project=shop"),
    ("GET", "/1.0/storage-pools/remote?project=shop"),
    ("GET", "/1.0/storage-pools/local/volumes/custom/secret?project=default"),
    ("GET", "/1.0/warnings"),
    instance("a", "bakery"),
    instance("b", "default"),
    instance("c", devices={"root": root("remote")}),
    instance("d", devices={"eth0": {"type": "nic", "network": "other"}}),
    instance("e", devices={"eth0": {"type": "nic", "nictype": "macvlan", "parent": "eth0"}}),
    instance("f", devices={"host": {"type": "disk", "source": "/srv", "path": "/srv"}}),
    instance("g", config={"security.privileged": "true"}),
    instance("h", config={"security.nesting": "true"}),
    instance("i", config={"limits.memory": "2GiB"}),
    instance("j", devices={"root": root("local") | {"size": "3GiB"}}),
    instance("k", more="&target=node2"),
    volume("l", "remote"),
    volume("m", "local", "bakery"),
    ("POST", "/1.0/instances/web/backups?project=shop", {"name": "x"}),
    ("POST", "/1.0/networks?project=shop", {"name": "n", "type": "ovn", "config": {"network": "UPLINK"}}),
    ("PATCH", "/1.0/networks/overlay?project=shop", {"config": {"ipv4.nat": "false"}}),
    ("PATCH", "/1.0/projects/shop", {"config": {"limits.instances": "100"}}),
    ("POST", "/1.0/projects", {"name": "o"}),
    ("POST", "/1.0/storage-pools", {"name": "p", "driver": "dir"}),
    ("POST", "/1.0/certificates", {"name": "q", "type": "client", "token": True}),
    ("PATCH", "/1.0", {"config": {"user.x": "1"}}),
    ("POST", "/1.0/cluster/members/node3/state", {"action": "evacuate"}),
]


def test_what_a_tenant_may_do(lab: Lab) -> None:
    answers = zip(MAY, ask(lab, *MAY), strict=True)
    assert [(request, answer[:2]) for request, answer in answers if answer[0] not in {200, 201}] == []
    seen = ask(lab, *(("GET", path) for path in SEES))
    assert dict(zip(SEES, (metadata for _, _, metadata in seen), strict=True)) == SEES


def test_what_a_tenant_may_not_do(lab: Lab) -> None:
    answers = list(zip(MAY_NOT, ask(lab, *MAY_NOT), strict=True))
    assert [request for request, (status, _, told) in answers if status < 400 and told not in ([], {})] == []


def test_later_edits_touch_nothing_else(lab: Lab) -> None:
    """What is kept for another operator is the topology itself."""
    file = Path(lab.topology)
    text = file.read_text()
    edits = {
        "limits: {instances: 3, memory: 1GiB}": "limits: {instances: 5, memory: 2GiB}",
        "  certificates:": "    florist: {pools: [local], networks: [overlay]}\n  certificates:",
        "allow: [snapshots]": "allow: []",
    }
    for old, new in edits.items():
        text = text.replace(old, new)
        file.write_text(text)
        times = [time.monotonic()]
        lab.call("plan", lab.topology)
        times.append(time.monotonic())
        changed = {step["id"] for step in lab.bootstrap()["steps"] if step["changed"]}
        times.append(time.monotonic())
        print(f"planned in {times[1] - times[0]:.1f} s, applied in {times[2] - times[1]:.1f} s")
        assert changed == {"incus_projects@node1"}
        assert lab.report("plan", lab.topology)["changes"] == []


def test_tenants_are_hidden_from_each_other(lab: Lab) -> None:
    """Incus alone would show a restricted client all certificates, and the addresses of all networks."""
    leaks = [("GET", "/1.0/certificates"), ("GET", "/1.0/network-allocations?project=shop")]
    (_, _, certificates), (_, _, allocations) = ask(lab, *leaks)
    assert len(certificates) == 1
    assert {one["used_by"].split("?")[0] for one in allocations if one["type"] == "network"} == {
        "/1.0/networks/overlay"
    }

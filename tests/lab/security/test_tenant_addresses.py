"""A tenant gets the addresses on the uplink that the topology grants, and no others."""

import os
from pathlib import Path

import pytest

from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.maintenance.writers import issues

pytestmark = [pytest.mark.lab, pytest.mark.long]

TEXT = f"""{(ROOT / TRIANGLE).read_text()}
incus:
  projects:
    blog: {{pools: [remote], uplinks: [UPLINK], own_networks: {{lan: {{}}}}MORE}}
    shop: {{pools: [remote], networks: [overlay]}}
"""
FORWARD = "incus network forward create lan 203.0.113.{} --project blog </dev/null"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("addresses") / "my.yaml"
    topology.write_text(TEXT.replace("MORE", ""))
    for lab in running_lab(f"addr{os.getpid()}", topology=str(topology)):
        assert lab.bootstrap()["ok"]
        yield lab


def refused(lab, command):
    return "restricted uplink subnets" in lab.there("node1", command).stderr


def test_a_new_tenant_gets_no_address(lab):
    assert refused(lab, FORWARD.format(20))
    assert refused(lab, "incus network create a --project blog --type ovn ipv4.address=203.0.113.17/29 </dev/null")
    lab.ssh("node1", "incus network create b --project blog --type ovn </dev/null")
    assert lab.bootstrap()["changed"] == 0


def test_a_cluster_of_an_earlier_release_keeps_what_is_in_use(lab):
    lab.ssh("node1", "incus project unset blog restricted.networks.subnets; incus network unset UPLINK ipv4.routes")
    lab.ssh("node1", FORWARD.format(50))
    lab.ok("verify", lab.topology)
    assert "of blog uses 203.0.113.50/32 and keeps it" in " ".join(lab.call("plan", lab.topology).stdout.split())
    assert lab.bootstrap()["ok"]
    assert refused(lab, FORWARD.format(20))
    lab.ssh("node1", "incus network forward set lan 203.0.113.50 user.note=mine --project blog")


def test_a_grant_opens_its_addresses_and_must_cover_what_is_in_use(lab):
    Path(lab.topology).write_text(TEXT.replace("MORE", ", addresses: [203.0.113.64/30]"))
    told = lab.call("bootstrap", lab.topology, "--yes")
    assert told.returncode == 6
    lab.ssh("node1", " ".join((told.stdout + told.stderr).split()).split("or run `")[1].split("`")[0])
    assert lab.bootstrap()["ok"]
    lab.ssh("node1", FORWARD.format(65))
    assert refused(lab, FORWARD.format(50))
    assert (lab.bootstrap()["changed"], issues(lab)) == (0, {})


@pytest.mark.parametrize(
    "command",
    [
        "incus profile device set default eth0 ipv4.routes.external=203.0.113.20/32 --project shop",
        "incus network set b volatile.network.ipv4.address=203.0.113.20 --project blog",
    ],
)
def test_what_incus_cannot_forbid_is_named_with_its_remedy(lab, command):
    def notes():
        return [
            one
            for one in lab.report("doctor", lab.topology, "--timeout=30")["notes"]
            if one["issue"] == "tenant-address"
        ]

    lab.ssh("node1", command)
    (note,) = notes()
    assert note["evidence"].endswith("uses 203.0.113.20/32")
    lab.ssh("node1", note["fix"].split("`")[3])
    assert notes() == []

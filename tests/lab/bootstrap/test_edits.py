"""Edits of the topology of a running cluster have their whole effect, or are refused before any change."""

import os
from pathlib import Path

import pytest

from tests.lab.conftest import ROOT, TRIANGLE, running_lab
from tests.lab.guests import wait_for
from tests.lab.servers import address, fetches, launch_servers
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

TEXT = (ROOT / TRIANGLE).read_text()
NETWORK_ONLY = ("--yes", "--only", "links", "incus_network")
ACLS = """incus:
  acls:
    web: {{ingress: [{{action: allow, protocol: tcp, destination_port: 80}}], egress: [{{action: allow}}]}}
  networks:
    front: {{address: 10.20.1.1/24, config: {{security.acls: "{}"}}}}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("edits") / "my.yaml"
    topology.write_text(TEXT)
    for lab in running_lab(f"edit{os.getpid()}", topology=str(topology)):
        assert lab.bootstrap()["ok"]
        yield lab


def edit(lab, text):
    Path(lab.topology).write_text(text)


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (TEXT.replace("10.50.1.0/24", "10.60.1.0/24"), "loopback address is 10.50.1.1, and cannot be changed"),
        (TEXT + "incus: {port: 9443}\n", "back to 8443"),
        (TEXT.replace("node3", "store3"), "Change the name back to node3"),
    ],
    ids=["loopbacks", "port", "name"],
)
def test_what_cannot_be_changed_is_refused_also_in_a_limited_run(lab, text, said):
    edit(lab, text)
    runs = [lab.call("plan", lab.topology), lab.call("bootstrap", lab.topology, "--yes", "--only", "links", "firewall")]
    edit(lab, TEXT)
    assert [run.returncode for run in runs] == [4, 6]
    for run in runs:
        assert said in " ".join((run.stdout + run.stderr).split())
        assert "away" not in run.stdout + run.stderr
    lab.ok("verify", lab.topology)


def test_an_acl_applies_to_running_instances_although_incus_leaves_them_out(lab):
    """Incus goes through the instances in no fixed order, and stops at the first of the other project."""
    edit(lab, TEXT + ACLS.format(""))
    lab.ok("bootstrap", lab.topology, *NETWORK_ONLY)
    lab.ssh("node1", "incus project create blog -c features.networks=true </dev/null")
    lab.ssh("node1", "for n in $(seq 20); do incus create -q --empty a$n -s local --project blog; done </dev/null")
    launch_servers(lab, www="-n front --target node1", visitor="-n front --target node2")
    assert fetches(lab, "visitor", f"{address(lab, 'www')}:8081")
    for acls, is_open in (("web", False), ("", True)):
        edit(lab, TEXT + ACLS.format(acls))
        lab.ok("bootstrap", lab.topology, *NETWORK_ONLY)
        wait_for("the port", lambda o=is_open: fetches(lab, "visitor", f"{address(lab, 'www')}:8081") is o, 20)
        assert fetches(lab, "visitor", address(lab, "www"))
    lab.ssh("node1", "incus network set front security.acls=web")
    assert "network's ACLs are not applied to eth0 of" in lab.call("verify", lab.topology).stdout
    lab.ssh("node1", "incus delete -f www visitor && incus network delete front")
    edit(lab, TEXT)


def test_a_lower_mtu_names_the_instances_to_restart(lab):
    edit(lab, TEXT.replace("mesh:\n", "mesh:\n  mtu: 9000\n"))
    lab.ok("bootstrap", lab.topology, *NETWORK_ONLY)
    launch_servers(lab, c1="--target node1", c2="--target node2")
    edit(lab, TEXT)
    assert "`incus restart c1 && incus restart c2`" in " ".join(lab.call("plan", lab.topology).stdout.split())
    assert "incus restart c1" in lab.ok("bootstrap", lab.topology, *NETWORK_ONLY)
    assert not fetches(lab, "c1", f"{address(lab, 'c2')}/large")
    told = check(lab.call("-o", "json", "doctor", lab.topology, "--timeout=30").stdout, "meshctl/doctor/1")
    assert [one["issue"] for one in told["issues"]] == ["instance-mtu-too-large"] * 2
    for issue in told["issues"]:
        lab.ssh("node1", issue["fix"].split("`")[1])
    wait_for("the download", lambda: fetches(lab, "c1", f"{address(lab, 'c2')}/large"), 30)
    lab.ok("status", lab.topology, "--timeout=30")

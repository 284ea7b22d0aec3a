"""Tenants on a real Incus: their hosts, their addresses, their rights, and their guests in maintenance and healing.

The tests share one cluster and run in this order. Each subject has a project of its own.
"""

import os
import re
import shutil

import pytest

from meshctl.agent.instances import marks
from meshctl.lab.names import paths
from meshctl.services import tls
from tests.lab.advice import doctor, issues
from tests.lab.conftest import running_lab
from tests.lab.guests import IMAGE, runs, until
from tests.lab.healing.outages import taken_over
from tests.lab.security.clients import Client
from tests.lab.security.ovn_clients import is_admitted
from tests.lab.security.tenant_requests import MAY, MAY_NOT, SEES
from tests.lab.steps import edit, others, output_of, refused, replace_host, without_power, write_triangle
from tests.life.workload import running_workload

pytestmark = [pytest.mark.lab, pytest.mark.long]

TENANTS = """
incus:
  groups: {gpu: [node3, node2]}
  projects:
    ai: {pools: [remote], groups: [gpu]}
    blog: {pools: [remote], uplinks: [UPLINK], own_networks: {lan: {}}}
    mill: {pools: {remote: 8GiB}, networks: [overlay], instance: {disk: 256MiB}, images: shared}
    shop:
      pools: {local: 2GiB}
      networks: [overlay]
      limits: {instances: 3, memory: 1GiB}
      instance: {memory: 64MiB, disk: 100MiB}
      allow: [snapshots]
    bakery: {pools: [local], networks: [overlay]}
  certificates:
    alice: {certificate: alice.crt, projects: [shop]}
    bob: {certificate: bob.crt, projects: [mill]}
"""
FORWARD = "incus network forward create lan 203.0.113.{} --project blog </dev/null"
MILL = "incus --project mill"
MACHINE = "--empty --vm -c limits.memory=256MiB -c security.secureboot=false --target node2"
# Incus 7 itself no longer accepts this state, in which an upgrade from 6.0 leaves the project.
EARLIER_PROFILE = """INSERT INTO profiles_config (profile_id, key, value)
SELECT profiles.id, 'migration.stateful', 'true' FROM profiles JOIN projects ON projects.id = project_id
WHERE projects.name = 'mill' AND profiles.name = 'default'"""
# A tenant cannot shorten the timeout for a shutdown, so the container's init must obey SIGPWR.
OBEDIENT_IMAGE = re.sub("exec /bin/busybox udhcpc.*", "trap exit 30; while :; do sleep 1; done", IMAGE)
QEMU = "pgrep -af '^[^ ]*qemu-system.*/mill_machine/'"
OF_OTHERS = """set -e; exec </dev/null
incus create -q bb theirs --storage local
incus create -q bb theirs --project bakery
incus network create other --type=ovn network=UPLINK
incus storage volume create local secret
"""
FORGED = {"limits.memory": "1TiB", marks.POWER: "RUNNING", marks.START: marks.PENDING}
KEYS = {
    "early": {"boot.autostart.priority": f"{100:05000d}", "boot.autostart.delay": "1200"},
    "giant-node1": FORGED,
    "giant-node2": FORGED,
}


@pytest.fixture(scope="module")
def directory(tmp_path_factory):
    return tmp_path_factory.mktemp("tenants")


@pytest.fixture(scope="module")
def lab(directory):
    yield from running_lab(f"tenants{os.getpid()}", topology=write_triangle(directory))


@pytest.fixture(scope="module", autouse=True)
def clients(lab, directory):
    """Build the cluster, and return the tenants' clients by name."""
    found = {name: Client.with_certificate(lab, name) for name in ("alice", "bob")}
    for name, client in found.items():
        (directory / f"{name}.crt").write_text(client.certificate)
    write_triangle(directory, TENANTS)
    lab.bootstrap()
    lab.ssh("node1", "sh -s default box box", given=OBEDIENT_IMAGE)
    return found


def test_instances_stay_in_their_group_when_a_host_is_replaced(lab):
    """The replacement needs no state directory, because the hosts keep the CA."""
    create = "incus create -q --empty model --project ai </dev/null --target"
    assert "isn't allowed" in lab.there("node1", create, "node1").stderr
    lab.ssh("node1", create, "node3")
    shutil.rmtree(paths(lab.name).state)
    assert replace_host(lab, "node3")["ok"]
    assert is_admitted(lab, "node3", tls.CERTIFICATE, tls.KEY)
    assert list(paths(lab.name).state.glob("*.pem")) == []
    assert lab.ssh("node1", "incus list --project ai -f csv -c L") == "node2\n"
    assert "node3" in lab.ssh("node1", "incus cluster group show gpu")
    assert lab.report("plan", lab.topology)["changes"] == []
    lab.ssh("node1", "incus delete model --project ai")


def lacks_address(lab, command):
    return "restricted uplink subnets" in lab.there("node1", command).stderr


def test_a_new_tenant_gets_no_address(lab):
    assert lacks_address(lab, FORWARD.format(20))
    assert lacks_address(
        lab, "incus network create a --project blog --type ovn ipv4.address=203.0.113.17/29 </dev/null"
    )
    lab.ssh("node1", "incus network create b --project blog --type ovn </dev/null")
    assert lab.bootstrap()["changed"] == 0


def test_a_cluster_of_an_earlier_release_keeps_what_is_in_use(lab):
    lab.ssh("node1", "incus project unset blog restricted.networks.subnets; incus network unset UPLINK ipv4.routes")
    lab.ssh("node1", FORWARD.format(50))
    lab.ok("verify", lab.topology)
    assert "of blog uses 203.0.113.50/32 and keeps it" in output_of(lab.call("plan", lab.topology))
    assert lab.bootstrap()["ok"]
    assert lacks_address(lab, FORWARD.format(20))
    lab.ssh("node1", "incus network forward set lan 203.0.113.50 user.note=mine --project blog")


def test_a_grant_opens_its_addresses_and_must_cover_what_is_in_use(lab):
    edit(lab, "own_networks: {lan: {}}", "own_networks: {lan: {}}, addresses: [203.0.113.64/30]")
    lab.ssh("node1", refused(lab, "bootstrap", "--yes").split("or run `")[1].split("`")[0])
    assert lab.bootstrap()["ok"]
    lab.ssh("node1", FORWARD.format(65))
    assert lacks_address(lab, FORWARD.format(50))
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
        return [one for one in doctor(lab, 30)["notes"] if one["issue"] == "tenant-address"]

    lab.ssh("node1", command)
    (note,) = notes()
    assert note["evidence"].endswith("uses 203.0.113.20/32")
    lab.ssh("node1", note["fix"].split("`")[3])
    assert notes() == []


def test_a_bootstrap_lets_the_tenant_create_containers_again(lab):
    """The project has the profile that release 0.4.0 gave it."""
    lab.ssh("node1", f"{MILL} launch -q box first --target node2 </dev/null")
    lab.ssh("node1", f"{MILL} create -q machine {MACHINE} </dev/null")
    lab.ssh("node1", "incus admin sql global -", given=EARLIER_PROFILE)
    lab.ssh("node1", f"{MILL} start machine")
    launch = f"{MILL} launch -q box second --target node1 </dev/null"
    assert "Stateful containers are forbidden" in lab.there("node1", launch).stderr
    before = lab.ssh("node2", QEMU)
    lab.bootstrap()
    lab.ssh("node1", launch)
    assert lab.ssh("node1", f"{MILL} config get machine migration.stateful") == "true\n"
    assert lab.ssh("node2", QEMU) == before
    assert lab.bootstrap()["changed"] == 0


def test_maintenance_moves_the_tenants_container_and_migrates_its_machine_live(lab):
    lab.ok("evacuate", lab.topology, "node2", "--yes")
    assert any(runs(lab, node, "mill_first") for node in others("node2"))
    assert " -incoming " in "".join(lab.there(node, QEMU).stdout for node in others("node2"))
    lab.ok("restore", lab.topology, "node2", "--yes")
    assert runs(lab, "node2", "mill_first")
    assert " -incoming " in lab.ssh("node2", QEMU)


def test_the_manuals_option_lets_the_owner_move_a_machine_without_secure_boot(lab):
    lab.ssh("node1", f"{MILL} stop --force machine")
    move = f"{MILL} move -q machine --target node3"
    assert "volatile.apply_nvram" in lab.there("node1", move).stderr
    lab.ssh("node1", f"{move} -c security.secureboot=false")
    assert lab.ssh("node1", f"{MILL} list machine -f csv -c L") == "node3\n"


@pytest.fixture(scope="module")
def alice(lab, clients):
    """Give the shop an image and the others some things to hide, and return the shop's client."""
    for project in ("default", "shop", "bakery"):
        lab.ssh("node1", f"sh -s {project} bb bb", given=IMAGE)
    lab.ssh("node1", OF_OTHERS)
    return clients["alice"]


def test_what_a_tenant_may_do(alice):
    answers = zip(MAY, alice.ask(*MAY), strict=True)
    assert [(request, answer[:2]) for request, answer in answers if answer[0] not in {200, 201}] == []
    seen = alice.ask(*(("GET", path) for path in SEES))
    assert dict(zip(SEES, (metadata for _, _, metadata in seen), strict=True)) == SEES


def test_what_a_tenant_may_not_do(alice):
    answers = zip(MAY_NOT, alice.ask(*MAY_NOT), strict=True)
    assert [request for request, (status, _, told) in answers if status < 400 and told not in ([], {})] == []


def test_later_edits_touch_nothing_else(lab):
    edit(lab, "limits: {instances: 3, memory: 1GiB}", "limits: {instances: 5, memory: 2GiB}")
    edit(lab, "  certificates:", "    florist: {pools: [local], networks: [overlay]}\n  certificates:")
    edit(lab, "allow: [snapshots]", "allow: []")
    assert {step["id"] for step in lab.bootstrap()["steps"] if step["changed"]} == {"incus_projects@node1"}
    assert lab.report("plan", lab.topology)["changes"] == []


def test_tenants_are_hidden_from_each_other(alice):
    """Incus alone would show a restricted client all certificates, and the addresses of all networks."""
    leaks = [("GET", "/1.0/certificates"), ("GET", "/1.0/network-allocations?project=shop")]
    (_, _, certificates), (_, _, allocations) = alice.ask(*leaks)
    assert len(certificates) == 1
    assert {one["used_by"].split("?")[0] for one in allocations if one["type"] == "network"} == {
        "/1.0/networks/overlay"
    }


def test_the_owners_instance_is_healed_whatever_the_tenant_has_set(lab, clients, tmp_path):
    """The tenant sets odd keys and meshctl's own marks."""
    lab.ssh("node1", f"{MILL} launch -q box early --target node3 </dev/null")
    for node in others("node3"):
        lab.ssh("node1", f"{MILL} create -q box giant-{node} --target {node} </dev/null")
    requests = [("PATCH", f"/1.0/instances/{name}?project=mill", {"config": keys}) for name, keys in KEYS.items()]
    with running_workload(lab, tmp_path) as workload:
        workload.launch("on-node3", "--target node3")
        assert [answer[:2] for answer in clients["bob"].ask(*requests)] == [[200, ""]] * len(KEYS)
        until(lab, "node1", "incus cluster get node3 user.meshctl.host | grep runs:mill_early=1", 90)
        with without_power(lab, "node3"):
            taken_over(lab, "node3")  # This gives up long before the tenant's delay would end.
            until(lab, "node1", f"{MILL} list early -f csv -c s | grep RUNNING", 120)
            assert [runs(lab, node, f"mill_giant-{node}") for node in others("node3")] == [False, False]

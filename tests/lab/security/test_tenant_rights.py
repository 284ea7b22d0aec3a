"""The rights of certificates and users, and the owner's DNS zone, on both series of Incus. The tests run in order."""

import json
import os
from dataclasses import dataclass

import pytest

from meshctl.topology.lint.rules import risk_names
from meshctl.topology.risks import UNPATCHED_INCUS
from tests.lab.advice import doctor, follow, issue
from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import wait_for
from tests.lab.in_lan import example, write
from tests.lab.network.lan_guests import build_image
from tests.lab.security.clients import ADDRESS, OIDC, Client, provider
from tests.unit.topology.certificates import certificate

pytestmark = [pytest.mark.lab, pytest.mark.long]

ZONE, OWN_NAS = "guests.example.net", "10.20.1.50"
USERS = {"ben": {"projects": ["shop"]}, "carla": {"view": ["shop"]}}
ROUTES = " ".join(f"authorization.client.{kind}=" for kind in ("tls", "tls-restricted", "oidc"))
ON_INCUS_7 = pytest.mark.parametrize("site", [()], ids=["incus7"], indirect=True)
# Incus sends a whole zone in one message. An A record ends with its type, class, TTL, length and address.
TRANSFER = rf"""
import re, socket
name = b"".join(bytes([len(label)]) + label for label in b"{ZONE}.".split(b"."))
query = b"\0\1\0\0\0\1" + bytes(6) + name + b"\0\xfc\0\1"
with socket.create_connection(("{ADDRESS}", 8853), 20, ("{ADDRESS}", 0)) as link:
    link.sendall(len(query).to_bytes(2) + query)
    stream = link.makefile("rb")
    zone = stream.read(int.from_bytes(stream.read(2)))
for address in re.findall(rb"(?s)\x03nas" + re.escape(name) + rb"\0\x01\0\x01....\0\x04(....)", zone):
    print(socket.inet_ntoa(address))
"""


def write_topology(path, *, accept_unpatched=True, **more):
    """Write a topology with two hosts, of which the second receives forwarded requests."""
    small = {"pools": ["local"], "images": "shared", "instance": {"disk": "100MiB"}}
    nas = {"image": "small", "networks": {"eth0": {"network": "own", "address": OWN_NAS}}}
    incus = {
        "virtual_machines": False,
        "zone_transfers": 8853,
        "zones": {ZONE: {"config": {"peers.test.address": ADDRESS}}},
        "networks": {
            "own": {"address": "10.20.1.1/24", "zone": ZONE},
            "shopnet": {"address": "10.20.5.1/24", "zone": ZONE},
        },
        "images": {"small": {"file": "small.tar"}},
        "instances": {"nas": nas | {"disks": {"root": {"pool": "local"}}}},
        "projects": {
            "shop": small | {"networks": ["shopnet"]},
            "bakery": small | {"uplinks": ["UPLINK"], "own_networks": {"lan": {"address": "10.20.6.1/24"}}},
        },
    }
    content = example("triangle", **incus | more)
    content["nodes"] = {"node1": content["nodes"]["node1"], "node2": {"address": "172.31.0.12"}}
    content["cables"] = ["node1:eth1 <-> node2:eth1"]
    content["accept"] = [name for name in risk_names() if accept_unpatched or name != UNPATCHED_INCUS]
    return write(path, content)


@dataclass(frozen=True)
class Site:
    lab: Lab
    owner: Client
    tenant: Client
    collector: Client

    @property
    def is_incus_6(self):
        return self.lab.ssh("node1", "incus --version").startswith("6.")

    def apply(self, **incus):
        write_topology(self.lab.topology, **incus)
        return self.lab.bootstrap()


@pytest.fixture(scope="module", params=[(), ("--no-backports",)], ids=["incus7", "incus6"])
def site(request, tmp_path_factory):
    """Yield a cluster without the scriptlet, whose clients were added by hand."""
    directory = tmp_path_factory.mktemp("rights")
    build_image(directory)
    topology = write_topology(directory / "t.yaml", authorization="certificates")
    for lab in running_lab(f"rights{os.getpid()}", *request.param, topology=topology):
        lab.bootstrap()
        yield Site(
            lab,
            Client.trusted_by_hand(lab, "owner"),
            Client.trusted_by_hand(lab, "tenant", "--restricted --projects shop,bakery"),
            Client.trusted_by_hand(lab, "collector", "--type metrics --restricted --projects shop"),
        )


@pytest.fixture(scope="module")
def log_in(site):
    with provider(site.lab) as function:
        yield function


def test_certificates_keep_their_rights_when_the_scriptlet_becomes_the_default(site):
    assert "owner" in site.tenant.names("/1.0/certificates")
    site.apply()
    assert site.tenant.names("/1.0/certificates") == ["tenant"]
    assert site.tenant.names("/1.0/projects") == ["bakery", "shop"]
    assert (site.owner.is_administrator(), site.tenant.is_administrator()) == (True, False)
    assert site.collector.may("GET", "/1.0/metrics")
    assert site.lab.bootstrap()["changed"] == 0


def test_a_tenants_guest_does_not_take_over_the_owners_name(site):
    ((status, _, _),) = site.tenant.ask(
        ("PATCH", "/1.0/networks/lan?project=bakery", {"config": {"dns.zone.forward": ZONE}})
    )
    assert (status == 200) == site.is_incus_6, "only Incus 6.0 lets a tenant's network name the owner's zone"
    guest = {"name": "nas", "start": True, "source": {"type": "image", "alias": "small"}}
    for project in ("shop", "bakery"):
        assert site.tenant.may("POST", f"/1.0/instances?project={project}", guest)
        listing = f"incus list nas --project {project} -f csv -c 4"
        wait_for("an address", lambda listing=listing: "10.20." in site.lab.ssh("node1", listing), 60)
    record = {"name": "nas", "entries": [{"type": "A", "value": "10.20.5.2"}]}
    assert not site.tenant.may("POST", f"/1.0/network-zones/{ZONE}/records", record)
    assert site.lab.ssh("node1", "python3 -", given=TRANSFER).split() == [OWN_NAS]


def test_users_have_only_their_listed_rights(site, log_in):
    site.apply(oidc=OIDC, users=USERS)
    ben, carla = log_in("ben"), log_in("carla")
    edit = "PATCH", "/1.0/instances/nas?project=shop", {"config": {"user.note": "x"}}
    assert (ben.names("/1.0/projects"), ben.may(*edit), ben.is_administrator()) == (["shop"], True, False)
    assert (carla.may("GET", "/1.0/instances/nas?project=shop"), carla.may(*edit)) == (True, False)
    trusted = site.lab.ssh("node1", "incus config trust list -f json")
    (fingerprint,) = (one["fingerprint"] for one in json.loads(trusted) if one["name"] == "owner")
    for stranger in (log_in("mallory"), log_in(fingerprint)):
        assert (stranger.may("GET", "/1.0/instances/nas"), stranger.is_administrator()) == (False, False)


def test_access_still_invites_a_laptop(site):
    lab, laptop = site.lab, "INCUS_CONF=/run/laptop incus"
    told = lab.ok("access", lab.topology, "--name", "laptop")
    token = lab.report("access", lab.topology, "--name", "laptop")["token"]
    lab.ssh("node1", f"{laptop} remote add home {token} </dev/null")
    assert ("meshctl bootstrap" in told) == site.is_incus_6
    assert (lab.bootstrap()["changed"] > 0) == site.is_incus_6
    assert lab.ssh("node1", f"{laptop} list home: -f csv -c n") == "nas\n"
    assert site.tenant.may("GET", "/1.0/resources?target=node2"), "another member also admits a forwarded request"
    lab.ssh("node1", f"{laptop} query home:/1.0/resources?target=node2")


@ON_INCUS_7  # Incus 6.0 always asks the scriptlet.
def test_the_gate_notices_that_incus_does_not_ask_the_scriptlet(site, log_in):
    lab = site.lab
    lab.ssh("node1", f"incus config set {ROUTES}")
    assert log_in("mallory").is_administrator()
    wait_for("doctor to notice", lambda: "user who is not listed is not refused" in json.dumps(doctor(lab, 60)), 120)
    lab.bootstrap()
    assert not log_in("mallory").is_administrator()


def test_a_new_tenant_on_incus_6_needs_the_accepted_risk(site):
    lab, new = site.lab, {"dora": {"certificate": certificate("dora"), "projects": ["shop"]}}
    careful = {"accept_unpatched": False, "oidc": OIDC, "users": USERS}
    site.apply(**careful)
    assert ("unpatched-incus" in {one["issue"] for one in doctor(lab, 60)["issues"]}) == site.is_incus_6
    write_topology(lab.topology, **careful, certificates=new)
    assert lab.call("bootstrap", lab.topology, "--yes").returncode == (6 if site.is_incus_6 else 0)


def test_the_removal_of_the_scriptlet_ends_the_login_and_locks_no_certificate_out(site, log_in):
    site.apply(authorization="certificates")
    assert "authorization." not in site.lab.ssh("node1", "incus config show")
    assert (site.owner.is_administrator(), site.tenant.names("/1.0/projects")) == (True, ["bakery", "shop"])
    assert not log_in("ben").may("GET", "/1.0/projects/shop")


@ON_INCUS_7  # Incus 6.0 gives names only to the project default.
def test_doctors_advice_takes_the_name_from_a_tenant_outside_the_topology(site):
    lab = site.lab
    options = "-c restricted=true -c restricted.networks.access=shopnet -c features.images=false"
    lab.ssh("node1", f"incus project create florist {options} </dev/null")
    lab.ssh("node1", "incus stop nas --project shop && incus delete nas --project shop")
    lab.ssh("node1", "incus launch -q small nas --project florist -s local -n shopnet </dev/null")
    wait_for("a second address", lambda: len(lab.ssh("node1", "python3 -", given=TRANSFER).split()) == 2, 60)
    follow(lab, "node1", issue(lab, "tenant-names")["fix"])
    assert lab.ssh("node1", "python3 -", given=TRANSFER).split() == [OWN_NAS]

"""The agent writes the addresses of instances outside OVN into the DNS zone, and leaves the owner's records alone."""

import json

import pytest

from meshctl.agent import names
from tests.fakes.system import SimulatedSystem

RECORDS = "/1.0/network-zones/example.net/records"
MAC = "10:66:6a:00:00:01"


def interface(*addresses, mac=MAC):
    return {
        "hwaddr": mac,
        "addresses": [{"address": one, "scope": "link" if "fe80" in one else "global"} for one in addresses],
    }


class Incus(SimulatedSystem):
    """A cluster with the instance `web`, which has one NIC."""

    def __init__(self, network="home", member="node1", project="default", power="RUNNING"):
        super().__init__()
        self.instances = [[1, "web", project, member, 0, 0, ""]]
        self.network, self.power = network, power
        self.interfaces, self.config = {"eth0": interface("192.0.2.9")}, {}
        self.records, self.changes = {}, []
        self.publisher = names.Publisher(self, "node1", "example.net")

    def sql(self, *_statements):
        config = [[1, "volatile.eth0.hwaddr", MAC], [1, "volatile.last_state.power", self.power]]
        devices = [[1, "eth0", 1, 0, "network", self.network]]
        return [config, devices, self.instances, [], [["ovn", "default", "overlay"]]]

    def incus(self, method, path, body=None, seconds=0):
        assert seconds
        if method == "GET":
            return {
                f"{RECORDS}?recursion=1": list(self.records.values()),
                "/1.0/instances/web/state?project=default": {"network": self.interfaces},
                "/1.0/instances/web?project=default": {"config": self.config},
            }[path]
        self.changes.append(method)
        name = body["name"] if method == "POST" else path.removeprefix(f"{RECORDS}/")
        if method == "DELETE":
            return self.records.pop(name)
        self.records[name] = {"name": name, **body}
        return None

    def check(self):
        """Run the agent of node1 once, and return the values of each record."""
        self.publisher.check()
        return {name: [one["value"] for one in record["entries"]] for name, record in self.records.items()}


def test_a_record_follows_the_address_and_is_written_only_when_it_differs():
    incus = Incus()
    incus.interfaces = {
        "eth0": interface("fd00::9", "fe80::9", "192.0.2.9"),
        "docker0": interface("172.17.0.1", mac="2"),
    }
    assert incus.check() == incus.check() == {"web": ["192.0.2.9", "fd00::9"]}
    incus.interfaces = {"eth0": interface("192.0.2.10", "fd00::10")}
    assert (incus.check(), incus.changes) == ({"web": ["192.0.2.10", "fd00::10"]}, ["POST", "PUT"])


@pytest.mark.parametrize("remaining", ["192.0.2.9", "fd00::9"])
def test_an_ip_version_is_deleted_only_after_it_has_been_missing_for_minutes(remaining):
    incus, both = Incus(), {"eth0": interface("192.0.2.9", "fd00::9")}
    for _restart in range(2):
        incus.interfaces = both
        published = incus.check()
        incus.interfaces = {"eth0": interface(remaining)}
        assert incus.check() == published
        incus.sleep(names.GRACE - 1)
        assert incus.check() == published
    incus.sleep(1)
    assert incus.check() == {"web": [remaining]}


def test_the_time_that_an_instance_was_stopped_does_not_count_as_missing():
    incus = Incus()
    published = incus.check()["web"]
    incus.interfaces = {"eth0": interface("fd00::9")}
    incus.check()
    incus.power = "STOPPED"
    incus.check()
    incus.sleep(names.GRACE)
    incus.power = "RUNNING"
    assert incus.check() == {"web": [*published, "fd00::9"]}


@pytest.mark.parametrize(
    "options", [{"network": "overlay"}, {"member": "node2"}, {"project": "shop"}, {"power": "STOPPED"}], ids=str
)
def test_only_running_local_instances_of_the_owner_outside_ovn_are_published(options):
    assert Incus(**options).check() == {}


def test_a_record_stays_while_its_instance_moves_or_has_no_address():
    incus = Incus()
    published = incus.check()
    incus.interfaces = None
    assert incus.check() == published
    incus.power, incus.instances[0][3] = "STOPPED", "node2"
    assert incus.check() == published


@pytest.mark.parametrize(("attribute", "value"), [("instances", []), ("network", "overlay")])
def test_a_record_is_deleted_with_its_instance_or_its_last_nic_outside_ovn(attribute, value):
    incus = Incus()
    incus.check()
    setattr(incus, attribute, value)
    assert incus.check() == {}


def test_the_owners_records_are_neither_changed_nor_deleted():
    incus = Incus()
    incus.records = {
        name: {"name": name, "config": None, "entries": [{"value": "192.0.2.1"}]} for name in ("web", "nas")
    }
    incus.check()
    assert incus.changes == []


@pytest.mark.parametrize(
    ("network_config", "expected"),
    [
        (json.dumps({"ethernets": {"eth0": {"addresses": ["192.0.2.60/24"]}, "eth1": {}}}), {"web": ["192.0.2.60"]}),
        ("version: 2", {}),
        ('{"ethernets": []}', {}),
    ],
)
def test_a_machine_without_an_agent_gets_its_fixed_addresses(network_config, expected):
    incus = Incus()
    incus.interfaces, incus.config = {"eth0": interface()}, {"cloud-init.network-config": network_config}
    assert incus.check() == expected


def test_an_instance_cannot_fill_the_zone_or_write_other_text_into_it(caplog):
    incus = Incus()
    incus.interfaces = {"eth0": interface(*(f"192.0.2.{number}" for number in range(200, 0, -1)))}
    published = incus.check()
    assert published == {"web": ["192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"]}
    for text in ("192.0.2.1\nother A 192.0.2.2", "fd00::1%x\nother A 192.0.2.2"):
        incus.interfaces = {"eth0": interface(text)}
        assert incus.check() == published
    assert "the name of web is not updated" in caplog.text

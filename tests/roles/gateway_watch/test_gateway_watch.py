"""The priorities of a host without an uplink, and the uplinks in the failure margin."""

import json

from meshctl.agent.gateway import neighbours, witnesses
from meshctl.agent.gateway.priorities import changes
from meshctl.agent.observer.uplink import has_carrier
from meshctl.condition.margin import collect_facts, may_fail
from meshctl.contract.condition import State
from meshctl.roles.gateway_watch import status
from tests.fakes.system import SimulatedSystem
from tests.roles import golden

TRIANGLE = golden.topology("triangle")


def changed(priority, saved, *, serves):
    listing = {"data": [[["uuid", "U"], priority, ["map", [["meshctl-priority", saved]] if saved else []]]]}
    return " ".join(changes(json.dumps(listing), serves=serves))


def test_the_priority_is_saved_once_and_restored():
    assert changed(700, "", serves=False) == '-- set HA_Chassis U priority=0 external_ids:meshctl-priority="700"'
    assert changed(0, "700", serves=False) == changed(700, "", serves=True) == ""
    assert changed(0, "700", serves=True).startswith("-- set HA_Chassis U priority=700 -- remove")


def test_only_the_expiry_that_an_earlier_release_set_is_removed():
    routers = {"incus-net2-lr": "120", "incus-net3-lr": "300", "mine": "120"}
    rows = [[name, ["map", [["mac_binding_age_threshold", value]]]] for name, value in routers.items()]
    listing = json.dumps({"data": [*rows, ["incus-net4-lr", ["map", []]]]})
    removal = "-- --if-exists remove Logical_Router incus-net2-lr options mac_binding_age_threshold"
    assert " ".join(neighbours.changes(listing)) == removal


class Gateway(SimulatedSystem):
    """A host that is the gateway of incus-net2 and of a router that Incus did not create."""

    TABLES = (
        [[["uuid", "here"]]],
        [
            ["cr-incus-net2-lr-lrp-ext", ["uuid", "here"]],
            ["cr-incus-net3-lr-lrp-ext", ["uuid", "there"]],
            ["cr-incus-net4-lr-lrp-ext", ["set", []]],
            ["cr-mine", ["uuid", "here"]],
        ],
        [
            [["uuid", "heard"], "incus-net2-lr-lrp-ext", "02:00:00:00:00:01"],
            [["uuid", "silent"], "incus-net2-lr-lrp-ext", "02:00:00:00:00:02"],
            [["uuid", "gone"], "incus-net2-lr-lrp-ext", "02:00:00:00:00:03"],
            [["uuid", "on-second-uplink"], "incus-net2-lr-lrp-ext", "02:00:00:00:00:04"],
            [["uuid", "other-gateway"], "incus-net3-lr-lrp-ext", "02:00:00:00:00:03"],
            [["uuid", "inside"], "incus-net2-lr-lrp-int", "02:00:00:00:00:03"],
            [["uuid", "foreign"], "mine", "02:00:00:00:00:03"],
        ],
    )
    destroyed = ()

    def run(self, *argv):
        if "destroy" in argv:
            self.destroyed = argv[argv.index("MAC_Binding") + 1 :]
        return {
            "MAC_Binding": "\n".join(json.dumps({"data": table}) for table in self.TABLES),
            "external_ids:ovn-bridge-mappings": '"UPLINK:incusovn1,lan:br0"\n',
            "incusovn1": "    1     0  02:00:00:00:00:01   59\n    1     0  02:00:00:00:00:02   60\n",
            "br0": " port  VLAN  MAC                Age\nLOCAL    20  02:00:00:00:00:04    0\n",
        }.get(argv[-1], "")


def test_only_the_gateway_forgets_and_only_silent_neighbours():
    host = Gateway()
    neighbours.forget_silent(host, "node1")
    assert host.destroyed == ("silent", "gone")


def test_a_nic_that_was_unplugged_has_no_carrier():
    assert not has_carrier(SimulatedSystem(), "no-such-nic")


def test_the_last_host_with_an_uplink_may_not_fail():
    carriers = {"node1": True, "node2": False, "node3": False}
    condition = status.derive_condition(TRIANGLE, carriers, [])
    facts = collect_facts(TRIANGLE, carriers, {"gateway_watch": condition})
    assert (condition.state, [one.host for one in condition.findings]) == (State.DEGRADED, ["node2", "node3"])
    assert [name for name in carriers if may_fail(facts, name)] == ["node1"]
    assert status.derive_condition(TRIANGLE, dict.fromkeys(carriers, False), []).state is State.BROKEN


def witness_changes(entry, names):
    """Return the commands for a group that has node1 and, optionally, node3 with this priority and these IDs."""
    rows = [[["uuid", "a"], "node1", 7, ["map", []]]]
    rows += [[["uuid", "b"], "node3", entry[0], ["map", [[key, "1"] for key in entry[1:]]]]] if entry else []
    members = ["set", [row[0] for row in rows]] if entry else rows[0][0]
    tables = ([["incus-net2", members], ["mine", rows[0][0]]], rows)
    return " ".join(witnesses.changes("\n".join(json.dumps({"data": table}) for table in tables), names))


def test_a_witness_joins_the_gateway_groups_of_incus_once():
    added = witness_changes(None, ["node3"])
    assert 'chassis_name="node3" priority=0' in added
    assert (added.count("add HA_Chassis_Group"), "incus-net2" in added) == (1, True)
    assert witness_changes((0, "meshctl-witness"), ["node3"]) == ""


def test_a_former_witness_leaves_unless_it_has_become_a_gateway():
    assert witness_changes((0, "meshctl-witness"), []).endswith("remove HA_Chassis_Group incus-net2 ha_chassis b")
    assert witness_changes((9, "meshctl-witness"), []) == ""
    assert witness_changes((0, "meshctl-witness", "meshctl-priority"), []) == ""

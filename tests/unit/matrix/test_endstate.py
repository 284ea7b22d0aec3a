"""What the matrix compares of two clusters, and what it does not."""

from tests.matrix.endstate import northbound, without_markings

BEFORE = """HA_Chassis table
UUID,node1,{},23317
UUID,node2,{},5509

QoS table
UUID,node1,{},7
"""


def test_the_gateways_priorities_don_t_count_but_its_hosts_do() -> None:
    again = BEFORE.replace("23317", "18765").replace("5509", "11972")
    assert northbound(again) == northbound(BEFORE)
    assert northbound(BEFORE.replace("UUID,node2,{},5509\n", "")) != northbound(BEFORE)
    assert northbound(BEFORE.replace(",7", ",8")) != northbound(BEFORE), "numbers of other tables count"


def test_the_gateway_must_be_the_host_with_the_highest_priority() -> None:
    def hosted_by(host, text):
        return northbound(f"{text}\nLogical_Router_Port table\nUUID,{{hosting-chassis={host}}}")

    assert hosted_by("node2", BEFORE.replace("5509", "30000")) == hosted_by("node1", BEFORE)
    assert hosted_by("node2", BEFORE) != hosted_by("node1", BEFORE)


def test_only_the_marking_of_a_host_that_lost_power_is_expected() -> None:
    false_alarm, vote, marking = "meshctl/failover/node2", "meshctl/failover/node3/node1", "meshctl/failover/node3"
    assert without_markings({"keys": [false_alarm, vote, marking]}, {"node3"}) == {"keys": [false_alarm, vote]}

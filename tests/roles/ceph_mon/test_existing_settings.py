"""What was set by hand in Ceph's configuration."""

from meshctl.roles.ceph_mon import parse
from meshctl.roles.ceph_mon.existing import unmanaged_settings
from meshctl.roles.ceph_mon.settings import FOUNDING, permanent_changes
from tests.roles import golden
from tests.roles.ceph_mon.monitor_hosts import DATA


def test_what_meshctl_has_not_set_is_listed():
    present = parse.settings((DATA / "config_dump.json").read_text())
    assert [one.what for one in unmanaged_settings(present)] == [
        "paxos_propose_interval of mon in Ceph's configuration"
    ]
    commands = [*permanent_changes(golden.topology("triangle"), {}), *(setting.set for setting in FOUNDING)]
    made = {(str(one["who"]), str(one["name"])): str(one["value"]) for one in commands}
    assert list(unmanaged_settings({**made, ("osd.1", "osd_mclock_max_capacity_iops_ssd"): "9000"})) == []

"""A host installs staged keys only after the monitors have them."""

import pytest

from meshctl.agent import ceph_keys
from meshctl.agent.system import System

MONITOR, OSD = "/var/lib/ceph/mon/ceph-node1/keyring", "/var/lib/ceph/osd/ceph-3/keyring"
INCUS = "/etc/ceph/ceph.client.incus.keyring"


def keyring(entity, key):
    return f'[{entity}]\n\tkey = {key}\n\tcaps mon = "allow *"\n'


class Host(System):
    """The monitors accept the first key in `accepted`, and each sleep moves on to the next."""

    def __init__(self, root, *accepted):
        super().__init__(1, root)
        self.accepted, self.seen, self.label = list(accepted), [], ""
        for path, entity in {
            ceph_keys.ADMIN: "client.admin",
            INCUS: "client.incus",
            MONITOR: "mon.",
            OSD: "osd.3",
        }.items():
            self.write(path, keyring(entity, "old"))
        self.write(ceph_keys.STAGED, keyring("client.admin", "new") + keyring("mon.", "new-monitor"))
        self.path("/run").mkdir()

    def write(self, path, text):
        self.path(path).parent.mkdir(parents=True, exist_ok=True)
        self.path(path).write_text(text)

    def sleep(self, _seconds):
        self.seen.append((self.accepted.pop(0), self.read(ceph_keys.ADMIN).split()[3]))

    def run(self, *argv, **_options):
        if argv[0] == "rados" and f"= {self.accepted[0]}\n" not in self.read(argv[1].partition("=")[2]):
            raise OSError("Permission denied")
        if argv[0] == "ceph" and not self.accepted:
            raise OSError("osd.3 is down")
        if argv[0] == "ceph":
            self.label = self.path("/run").joinpath(argv[-1]).read_text()
        return ""

    def ceph(self, *_commands):
        return [[{"pending_key": "pending"}]]


def test_neither_a_killed_controller_nor_a_lost_quorum_installs_the_keys(tmp_path):
    host = Host(tmp_path, "old", "no quorum", "old", "new")
    ceph_keys.follow_shared_keys(host, "node1", "10")
    assert host.seen == [("old", "old"), ("no quorum", "old"), ("old", "old"), ("new", "new")]
    assert (host.read(MONITOR), host.read(INCUS)) == (keyring("mon.", "new-monitor"), keyring("client.incus", "old"))
    assert host.path(MONITOR).stat().st_mode & 0o777 == 0o600
    assert not host.path(ceph_keys.STAGED).exists()


def test_a_switch_that_a_power_cut_has_interrupted_needs_no_quorum(tmp_path):
    host = Host(tmp_path, "no quorum")
    host.write(ceph_keys.ADMIN, keyring("client.admin", "new"))
    ceph_keys.follow_shared_keys(host, "node1", "10")
    assert host.read(MONITOR) == keyring("mon.", "new-monitor")


def test_an_osd_gets_no_key_that_its_disk_lacks(tmp_path):
    host = Host(tmp_path)
    with pytest.raises(OSError, match="is down"):
        ceph_keys.stage_daemon_keys(host, "osd.3")
    assert host.read(OSD) == keyring("osd.3", "old")
    host.accepted = ["old"]
    ceph_keys.stage_daemon_keys(host, "osd.3")
    assert (host.label, host.read(OSD)) == ("pending", keyring("osd.3", "pending"))

"""A host's keys reach the right daemon, and a missing unit does not stop their installation."""

from meshctl.agent import ceph_keys
from tests.fakes.system import SimulatedSystem

GATEWAY = "/var/lib/ceph/radosgw/ceph-rgw.node1/keyring"
MONITOR = "/var/lib/ceph/mon/ceph-node1/keyring"


class Host(SimulatedSystem):
    """A host without the observer, whose monitor's unit is not loaded. `accepted` has the keyrings that work."""

    def __init__(self, root, keyrings):
        super().__init__(root)
        self.commands, self.accepted = [], set()
        for path, (entity, key) in keyrings.items():
            self.path(path).parent.mkdir(parents=True, exist_ok=True)
            self.path(path).write_text(f"[{entity}]\n\tkey = {key}\n")

    def key_in(self, path):
        return self.read(path).split()[-1]

    def ceph(self, *_commands):
        return [[{"pending_key": "pending"}]]

    def run(self, *argv, check=True, seconds=60):
        assert seconds >= 1, "no command answers in time"
        assert len(self.commands) < 20, "the host waits although the monitors have the keys"
        self.commands.append(" ".join(argv))
        is_refused = argv[0] == "rados" and argv[1].removeprefix("--keyring=") not in self.accepted
        if check and (is_refused or "meshctl-observer.service" in argv or "reset-failed" in argv):
            raise OSError("the command has failed")
        return ""


def test_the_pending_key_of_a_gateway_goes_only_into_its_keyring(tmp_path):
    host = Host(tmp_path, {GATEWAY: ("client.rgw.node1", "old")})
    ceph_keys.stage_daemon_keys(host, "client.rgw.node1")
    assert (host.key_in(GATEWAY), host.commands) == ("pending", [])


def test_the_staged_key_is_not_tried_while_the_old_one_works_and_the_monitor_restarts_last(tmp_path):
    keyrings = {ceph_keys.ADMIN: ("client.admin", "old"), ceph_keys.STAGED: ("client.admin", "new")}
    host = Host(tmp_path, {**keyrings, MONITOR: ("mon.", "old")})
    host.accepted, tried_before_switch = {ceph_keys.ADMIN}, []

    def switch_keys(_seconds):
        if ceph_keys.ADMIN in host.accepted:
            tried_before_switch.extend(host.commands)
        host.accepted = {ceph_keys.STAGED}

    host.sleep = switch_keys
    ceph_keys.follow_shared_keys(host, "node1", "10")
    assert tried_before_switch == [f"rados --keyring={ceph_keys.ADMIN} lspools"]
    assert (host.key_in(ceph_keys.ADMIN), host.commands[-1]) == ("new", "systemctl try-restart ceph-mon@node1.service")

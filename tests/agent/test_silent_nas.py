"""A host that shuts down gives up unwritten data only if the NAS of a share has been silent for long enough."""

import pytest

from meshctl.agent.instances.mobility import SHARES
from meshctl.agent.silent_nas import PATIENCE, NfsMount, SilentNas, nfs_mounts
from tests.fakes.system import SimulatedSystem

FILMS, NAS = f"{SHARES}/films", "192.0.2.9"


def mount(place=FILMS, kind="nfs4", options=f"rw,addr={NAS}"):
    return f"90 1 0:57 / {place} rw shared:1 - {kind} nas:/films {options}\n"


class Host(SimulatedSystem):
    """A host that has mounted one share, and has begun to shut down."""

    def __init__(self, root):
        super().__init__(root)
        self.listening = set()
        self.switch = self.path("/sys/fs/nfs/0:57/shutdown")
        self.switch.parent.mkdir(parents=True)
        self.nas = SilentNas(self)
        self.nas.remember(mount())
        self.nas.remember("")

    def accepts_connections(self, address, port):
        return (address, port) in self.listening

    def gives_up_after(self, seconds):
        self.sleep(seconds)
        self.nas.cancel_overdue()
        return self.switch.exists()


@pytest.mark.parametrize(("option", "port"), [("", 2049), (",port=0", 2049), (",port=2050", 2050)])
def test_the_server_of_a_share_is_read_from_the_mount_options(option, port):
    assert nfs_mounts(mount(options=f"rw,addr={NAS}{option}")) == {FILMS: NfsMount("0:57", NAS, port)}


@pytest.mark.parametrize("other", [mount(place="/srv/of-the-owner"), mount(kind="cifs"), mount(options="rw")])
def test_other_mounts_are_left_alone(other):
    assert nfs_mounts(other) == {}


def test_the_requests_are_cancelled_when_the_patience_has_ended(tmp_path):
    host = Host(tmp_path)
    assert [host.gives_up_after(seconds) for seconds in (0, PATIENCE - 1, 1)] == [False, False, True]
    assert host.switch.read_text() == "1"


def test_an_answer_of_the_nas_restarts_the_wait(tmp_path):
    host = Host(tmp_path)
    assert not host.gives_up_after(0)
    host.listening = {(NAS, 2049)}
    assert not host.gives_up_after(PATIENCE)
    host.listening = set()
    assert [host.gives_up_after(seconds) for seconds in (1, PATIENCE - 1, 1)] == [False, False, True]

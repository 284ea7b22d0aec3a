"""A share becomes visible only with the configured flag for symbolic links, and its instances then start."""

import pytest

from meshctl.agent import reserved
from meshctl.agent.shares import LINKS, MOUNTS, Shares, mount_point
from tests.fakes.incus_daemons import IncusDaemons
from tests.fakes.system import SimulatedSystem

PLAIN, PROTECTED = "ro,nosuid,nodev,relatime", "ro,nosuid,nodev,relatime,nosymfollow"


class HostWithShares(SimulatedSystem):
    """A host with these flags on its mounted shares. The remount of a share in `silent` times out."""

    def __init__(self, root, **flags):
        super().__init__(root)
        self.flags, self.silent, self.remounts = flags, set(), []
        self.path(LINKS).mkdir(parents=True)
        self.path(MOUNTS).parent.mkdir(parents=True)
        self._write_table()

    def _write_table(self):
        rows = (f"9 1 0:9 / {mount_point(name)} {flags} - nfs4 nas:/a rw\n" for name, flags in self.flags.items())
        self.path(MOUNTS).write_text("".join(rows))

    def run(self, *argv, **_options):
        if argv[0] == "mount":
            self.remounts.append(name := argv[-1].rpartition(".")[2])
            if name in self.silent:
                raise TimeoutError("mount did not finish")
            self.flags[name] = argv[-3].removeprefix("remount,bind,").removesuffix(",symfollow")
            self._write_table()
        return ""

    def visible(self):
        return sorted(link.name for link in self.path(LINKS).iterdir())


@pytest.mark.parametrize("before", [PLAIN, PROTECTED])
@pytest.mark.parametrize(("follows_links", "after"), [(False, PROTECTED), (True, PLAIN)])
def test_only_the_flag_for_links_changes(tmp_path, before, follows_links, after):
    host = HostWithShares(tmp_path, films=before)
    shares = Shares(host, "node1", {"films": follows_links})
    shares.check()
    shares.check()
    assert (host.flags, host.visible()) == ({"films": after}, ["films"])
    assert len(host.remounts) == (before != after)


def test_a_share_stays_hidden_until_it_has_the_flag_and_holds_up_no_other(tmp_path):
    host = HostWithShares(tmp_path, films=PLAIN, music=PLAIN)
    host.silent = {"films"}
    shares = Shares(host, "node1", {"films": False, "music": False})
    shares.check()
    shares.check()
    assert (host.visible(), host.remounts) == (["music"], ["films", "music"])
    host.silent = set()
    host.sleep(30)
    shares.check()
    assert host.visible() == ["films", "music"]


def test_a_share_that_is_in_use_stays_visible_if_its_remount_fails(tmp_path):
    host = HostWithShares(tmp_path, films=PLAIN)
    host.path(f"{LINKS}/films").symlink_to(mount_point("films"))
    host.silent = {"films"}
    Shares(host, "node1", {"films": False}).check()
    assert host.visible() == ["films"]


class HostWithNas(HostWithShares):
    """A host with the NFS share `films`, and with an NFS mount of the owner."""

    def __init__(self, root):
        super().__init__(root, films=PROTECTED)
        self.state, self.nas_answers = "running", True
        rows = (f"9 1 0:9 / {mount_point('films')}", "8 1 0:8 / /srv/own")
        self.path(MOUNTS).write_text("".join(f"{row} {PROTECTED} - nfs4 nas:/a rw,addr=192.0.2.5\n" for row in rows))
        for device in ("0:8", "0:9"):
            self.path(f"/sys/fs/nfs/{device}").mkdir(parents=True)
        self.shares = Shares(self, "node1", {"films": False})

    def run(self, *argv, **_options):
        return self.state if "is-system-running" in argv else ""

    def accepts_connections(self, address, port):
        assert (address, port) == ("192.0.2.5", 2049)
        return self.nas_answers

    def cancelled_after(self, seconds):
        for _ in range(seconds // 10):
            self.sleep(10)
            self.shares.check()
        return [file.parent.name for file in self.path("/sys/fs/nfs").glob("*/shutdown")]


def test_requests_are_cancelled_only_in_a_shutdown_and_after_two_minutes_of_silence(tmp_path):
    host = HostWithNas(tmp_path)
    host.nas_answers = False
    assert host.cancelled_after(600) == []
    host.state = "stopping"
    host.path(MOUNTS).write_text("")
    assert host.cancelled_after(120) == []
    host.nas_answers = True
    assert host.cancelled_after(600) == []
    host.nas_answers = False
    assert host.cancelled_after(120) == []
    assert host.cancelled_after(10) == ["0:9"]


class HostWithPlayer(IncusDaemons):
    """node3, on which the container `player` has failed to start without the share `films`."""

    def __init__(self, root):
        super().__init__(root)
        self.systemd, self.operations = "running", []
        self.add("player", "node3", devices={"films": {"type": "disk", "source": "/mnt/meshctl/films"}})
        self.running.remove("player")
        self.database.execute(
            "CREATE TABLE warnings (entity_id, uuid, last_message, type_code, status, last_seen_date)"
        )
        self.path(LINKS).mkdir(parents=True)
        self.path(MOUNTS).parent.mkdir(parents=True)
        self.path(MOUNTS).write_text(f"9 1 0:9 / {mount_point('films')} {PROTECTED} - nfs4 nas:/a rw\n")

    def run(self, *argv, **_options):
        answers = {"is-active": "active", "is-system-running": self.systemd, "-c": " ".join(self.running)}
        return answers[argv[1]]

    def incus(self, method, path, body=None, seconds=0):
        if path.startswith("/1.0/operations"):
            return {"running": self.operations}
        return super().incus(method, path, body, seconds)


RESTORE = {
    "status": "Running",
    "description": "Restoring snapshot",
    "resources": {"instances": ["/1.0/instances/player"]},
}


@pytest.mark.parametrize(
    ("attribute", "obstacle"),
    [
        ("reserving", [reserved.instance("player")]),
        ("reserving", [reserved.host("node3")]),
        ("systemd", "stopping"),
        ("operations", [RESTORE]),
    ],
)
def test_an_instance_starts_with_its_share_once_nothing_else_changes_it(tmp_path, attribute, obstacle):
    host = HostWithPlayer(tmp_path)
    shares, usual = Shares(host, "node3", {"films": False}), getattr(host, attribute)
    setattr(host, attribute, obstacle)
    shares.check()
    assert host.done == []
    setattr(host, attribute, usual)
    shares.check()
    assert host.done == ["start player"]
    host.running.remove("player")
    shares.check()
    assert host.done == ["start player"], "one return of the share causes one start"

"""A share becomes visible only after its mount has the configured flag for symbolic links."""

import pytest

from meshctl.agent.shares import LINKS, MOUNTS, Shares, mount_point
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

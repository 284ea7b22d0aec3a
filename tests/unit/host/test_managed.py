"""Files that differ in comments alone."""

import pytest

from meshctl.host.managed import HEADER, same_but_for_comments

CONF = "/etc/ceph/ceph.conf"
NOW = f"# {HEADER}\n# Why it is there.\n[global]\nfsid = 1\n"
SCRIPT = f"#!/bin/sh\n# {HEADER}\ntrue\n"


@pytest.mark.parametrize(
    ("path", "there", "wanted"),
    [
        (CONF, "# Made by meshctl; changes are overwritten.\n[global]\nfsid = 1\n", NOW),
        (CONF, NOW.replace("[global]", "# Another comment.\n[global]"), NOW),
        ("/etc/frr/frr.conf", "! Written by meshctl.\n!\nfrr\n", f"! {HEADER}\n!\nfrr\n"),
        ("/usr/local/lib/meshctl/x", "#!/bin/sh\n# Does this.\ntrue\n", SCRIPT),
    ],
)
def test_what_an_earlier_version_wrote_is_the_same(path: str, there: str, wanted: str) -> None:
    assert same_but_for_comments(path, there.encode(), wanted.encode())


@pytest.mark.parametrize(
    ("path", "there", "wanted"),
    [
        (CONF, "# Mine.\n[global]\nfsid = 1\n", NOW),
        (CONF, NOW.replace("fsid = 1", "# fsid = 1"), NOW),
        (CONF, NOW.replace("fsid = 1", "fsid = 2"), NOW),
        ("/usr/local/lib/meshctl/x", SCRIPT.replace("/bin/sh", "/bin/bash"), SCRIPT),
        ("/etc/motd.d/meshctl", "node1\n", "node1\n# ops is our channel\n"),  # no header: no comments
    ],
)
def test_another_setting_or_another_owner_is_a_difference(path: str, there: str, wanted: str) -> None:
    assert not same_but_for_comments(path, there.encode(), wanted.encode())

"""The twin's topology, and the hardware that the twin gets for an edit."""

from pathlib import Path

import pytest

from meshctl.operations.rehearsal.twin_topology import added_hardware, twin_topology, untested_edits
from meshctl.topology import loads
from meshctl.topology.named_files import named_files
from meshctl.topology.standalone import standalone

EXAMPLES = Path(__file__).parents[3] / "topologies"
TRIANGLE = (EXAMPLES / "triangle.yaml").read_text()
MACHINE = '], install: {serial: example}, bmc: {url: "https://bmc.example.net", user: a, secret: example.txt}}'
WITH_BMC = TRIANGLE.replace("]}", MACHINE, 1)
CONNECTED = f"""{WITH_BMC}
ntp: [time.example.net]
packages: {{mirror: "http://mirror.example.net/debian"}}
secrets: {{age_recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]}}
backup: {{to: "rclone:example:backups", rclone_config: example.conf}}
monitoring: {{ntfy: {{url: "https://ntfy.example.net/a", secret: example.token}}}}
incus:
  web_ui: true
  config: {{loki.api.url: "https://example.net", images.auto_update_interval: 0}}
  images: {{served: example/13, local: {{file: local.tar}}, gone: {{file: example.tar}}}}
  instances:
    a: {{image: served, port: 80}}
    b: {{image: "images:example/13"}}
    c: {{image: gone}}
    d: {{image: local, port: 80}}
    e: {{image: local, port: 80, cloud_init_file: example.yaml}}
"""


@pytest.fixture
def source(tmp_path):
    (tmp_path / "local.tar").touch()
    return tmp_path / "my.yaml"


@pytest.mark.parametrize("file", sorted(EXAMPLES.glob("*.yaml")), ids=lambda file: file.stem)
def test_every_shipped_topology_has_a_twin_without_secrets_or_timers(file):
    twin = twin_topology(standalone(file), file, {"bonding", "8021q", "dm_mod", "zfs", "ceph"}).topology
    assert not twin.timers
    assert not [one for one in named_files(twin) if one.secret]
    assert added_hardware(twin, twin) == []


def test_whatever_needs_a_real_network_is_omitted_and_listed(source):
    twin = twin_topology(CONNECTED, source, ())
    incus = twin.topology.incus
    assert "example" not in twin.text
    assert twin.topology.monitoring
    assert {name: one.port for name, one in incus.instances.items()} == {"d": 80, "e": None}
    assert (incus.web_ui, list(incus.config)) == (False, ["images.auto_update_interval"])
    assert incus.images["local"].file == str(source.with_name("local.tar"))
    for key in ("nodes.node1.bmc", "packages.mirror", "backup", "monitoring.ntfy", "incus.web_ui", "incus.instances.a"):
        assert key in " ".join(twin.differences)


def test_instances_are_absent_before_a_restore_and_need_no_image_afterwards(source):
    assert not twin_topology(CONNECTED, source, (), instances=False).topology.incus.instances
    assert twin_topology(CONNECTED, source, (), ["a"]).topology.incus.instances["a"].port == 80


def test_an_edit_of_an_omitted_key_is_reported(source):
    old, new = (twin_topology(text, source, ()) for text in (CONNECTED, CONNECTED.replace("time.", "clock.")))
    assert untested_edits(old, new) == ["ntp"]


@pytest.mark.parametrize(
    ("old", "new", "added"),
    [
        ("[/dev/sdb]", "[/dev/sdb, /dev/sdc]", ["node1:/dev/sdc"]),
        ("nic: eth3", "nic: eth9", []),
        (".1/24", ".2/24", []),
    ],
)
def test_the_twin_gets_added_hardware_but_does_not_follow_a_typo(source, old, new, added):
    assert added_hardware(loads(TRIANGLE, source), loads(TRIANGLE.replace(old, new, 1), source)) == added

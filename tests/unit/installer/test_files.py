"""The files that `meshctl installer` generates, and the input that it refuses."""

import gzip
import io
import subprocess
from pathlib import Path

import asyncssh
import pytest
import yaml

from meshctl.cli.main import run
from meshctl.errors import MeshctlError
from meshctl.host.identity import TOPOLOGY
from meshctl.host.known_hosts import KnownHosts
from meshctl.host.sshconfig import Login
from meshctl.installer import components, cpio, media, network, overlay, repository
from meshctl.installer.access import Access
from meshctl.installer.archive import Archive, checksum, source, stanzas
from meshctl.state import StateFolder
from meshctl.topology import load
from tests.unit.cli.schemas import check

MAC = "52:54:00:00:00:0a"
KEY = asyncssh.generate_private_key("ssh-ed25519")
EXAMPLES = Path(__file__).parents[3] / "topologies"
COMMAND = ["--state-dir=state", "--ssh-config=none", "installer", "my.yaml", "--out=out"]


@pytest.fixture(autouse=True)
def directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    KEY.write_private_key("key")
    KEY.write_public_key("key.pub")


def topology(node1=None, **sections):
    document = {
        "cluster": "test",
        "nodes": {
            "node1": {"address": "192.0.2.11", "disks": ["/dev/sdb"], "install": {"mac": MAC}, **(node1 or {})},
            "node2": {"address": "node2.example.net", "install": {"serial": "S2"}},
        },
        "cables": ["node1:eth1 <-> node2:eth1"],
        "mesh": {"loopbacks": "10.0.0.0/24"},
        "install": {"gateway": "192.0.2.1/25"},
        "ssh": {"identity": "key", "user": "admin", "port": 2222},
    }
    Path("my.yaml").write_text(yaml.safe_dump(document | sections))
    return load(Path("my.yaml"))


def output(*argv, **options):
    return subprocess.check_output(argv, stderr=subprocess.DEVNULL, **options).decode()


def test_cloud_init_data_has_a_host_key_that_meshctl_trusts_and_is_private(capsys):
    loaded, state = topology(), StateFolder(Path("state"))
    state.write_secret("known_hosts", b"[192.0.2.11]:2222 " + KEY.export_public_key().strip())
    assert run([*COMMAND, "--cloud-init", "-o", "json"]) == 0
    printed = capsys.readouterr().out
    files = check(printed, "meshctl/installer/1")["files"]
    assert [file for file in files if "network" in file] == ["out/node1/network-config"]
    assert "PRIVATE KEY" not in printed
    assert not any(path.stat().st_mode & 0o077 for path in (Path("out"), *Path("out").rglob("*")))
    for node, earlier in zip(loaded.nodes, ([KEY], []), strict=True):
        data = yaml.safe_load(Path(f"out/{node.name}/user-data").read_text())
        keys = [*earlier, asyncssh.import_private_key(data["ssh_keys"]["ed25519_private"])]
        assert {key.public_data for key in KnownHosts(state).trust(node, 2222).keys} == {k.public_data for k in keys}
        assert data["hostname"] == node.name
        assert data["users"][0]["ssh_authorized_keys"] == Path("key.pub").read_text().splitlines()


@pytest.mark.parametrize(
    ("node1", "arguments", "message"),
    [
        ({"address": "192.0.2.200"}, [], "no router is configured in the subnet of 192.0.2.200"),
        ({"management_nic": "bond0"}, [], "cannot create the bond"),
        ({"install": {"serial": "s2"}}, [], "node1 and node2 have the same serial"),
        ({"install": {}}, ["--wipe=node1"], "can recognise node1"),
        ({"host_key": KEY.export_public_key().decode().strip()}, [], "has a host_key"),
        ({}, ["--ssh-key=key"], "not a public SSH key"),
        ({}, ["--ssh-key=missing"], "missing cannot be read"),
        ({}, ["--password-hash=key"], "does not contain a password hash"),
        ({}, ["--console=ttyS0 single"], "expected a serial port"),
        ({}, ["--cloud-init", "--offline"], "cannot be combined"),
        ({}, ["--out=."], "already exists"),
    ],
)
def test_bad_input_is_refused_and_leaves_nothing_behind(node1, arguments, message, capsys):
    topology(node1)
    assert run([*COMMAND, *arguments]) == 1
    error = capsys.readouterr().err
    assert message in error
    assert "PRIVATE KEY" not in error
    assert {path.name for path in Path().rglob("*")} <= {"key", "key.pub", "my.yaml", "state"}


@pytest.mark.parametrize("rule", ["/dev/sda", "/dev/disk/by-id/../../sda", "/dev/disk/by-id/a b"])
def test_a_disk_rule_needs_a_stable_path(rule):
    with pytest.raises(MeshctlError, match="a stable path"):
        topology(install={"disk": rule})


@pytest.mark.parametrize("offline", [False, True])
@pytest.mark.needs("cpio")
def test_a_node_gets_its_address_access_and_package_sources(offline):
    loaded = topology()
    hosts = [Access(node, Login(node.management, loaded.ssh, TOPOLOGY), ["KEY"], "HASH") for node in loaded.nodes]
    entries = overlay.entries(loaded, hosts, offline=offline, wipe=())
    with io.BytesIO() as stream:
        cpio.append(stream, entries)
        output("cpio", "--extract", input=stream.getvalue())
    one, two = (Path(f"meshctl/nodes/{node.name}/files/etc") for node in loaded.nodes)
    config = "systemd/network/50-management.network"
    assert (one / config).read_text().endswith("DNS=192.0.2.1\nAddress=192.0.2.11/25\nGateway=192.0.2.1\n")
    assert "DHCP=yes" in (two / config).read_text()
    assert (one / "ssh/sshd_config.d/10-management.conf").read_text().startswith("Port 2222\n")
    assert output("ssh-keygen", "-yf", one / "ssh/ssh_host_ed25519_key").strip() == hosts[0].public_key
    assert hosts[0].public_key != hosts[1].public_key
    assert {mode for mode, content in entries.values() if b"PRIVATE KEY" in content or b"HASH" in content} == {0o600}
    assert "Enabled: no" not in (one / "apt/sources.list.d/debian.sources").read_text()
    assert (one / "apt/sources.list.d/installer.sources").exists() == offline


@pytest.mark.parametrize(
    ("example", "expected"),
    [
        ("small-pcs", network.Management("lan", "", None, "172.31.11.11/24", "172.31.11.1", ("172.31.11.1",))),
        ("three-ports", network.Management("eth0", "eth0", None, "172.31.14.11/24", "172.31.14.1", ("172.31.14.1",))),
    ],
)
def test_the_uplink_supplies_the_router_and_only_a_bridge_that_bootstrap_expects_is_created(example, expected):
    loaded = load(EXAMPLES / f"{example}.yaml")
    assert network.management(loaded, loaded.nodes[0]) == expected


def test_a_management_vlan_with_ipv6():
    loaded = topology(
        {"address": "2001:db8::11", "management_nic": "eno1.20", "install": {"gateway": "2001:db8::1/64"}}
    )
    management = network.management(loaded, loaded.nodes[0])
    lines = "".join(network.networkd_files(management).values()).splitlines()
    assert {"Name=eno1", "VLAN=eno1.20", "Id=20", "Address=2001:db8::11/64"} <= set(lines)
    assert network.cloud_network(management, MAC)["vlans"]["eno1.20"]["routes"] == [
        {"to": "::/0", "via": "2001:db8::1"}
    ]


def test_an_offline_image_includes_the_packages_of_optional_sections():
    plain = repository.cluster_packages(topology())
    more = repository.cluster_packages(topology(ups={"host": "node1"}, monitoring={}, packages={"extra": ["htop"]}))
    assert {"ceph-osd", "incus", "ovmf"} <= plain
    assert {"nut-server", "prometheus", "htop"} <= more - plain


def test_components_are_selected_with_dependencies_but_without_partman_and_os_prober():
    names = "finish-install fdisk-udeb e2fsprogs-udeb dosfstools-udeb libc6-udeb debootstrap-udeb unrelated"
    available = [
        *({"Package": name} for name in names.split()),
        *(
            {"Package": f"{name}-modules-6.1-di", "Depends": "ata-modules"}
            for name in ("ext4", "isofs", "sata", "scsi")
        ),
        *({"Package": f"ata-modules-{v}-di", "Provides": "ata-modules", "Kernel-Version": v} for v in ("6.1", "6.2")),
        {"Package": "bootstrap-base", "Depends": "libc6-udeb (>= 2), mounted-partitions, debootstrap-udeb | x, absent"},
        {"Package": "grub-installer", "Depends": "os-prober, created-fstab"},
        {"Package": "partman-base", "Provides": "created-fstab, mounted-partitions"},
        {"Package": "os-prober-udeb", "Provides": "os-prober"},
    ]
    selected = components.select(available, stanzas("Package: kernel-image-6.1-di\n\nPackage: libc6-udeb\n"))
    omitted = {"libc6-udeb", "unrelated", "ata-modules-6.2-di", "partman-base", "os-prober-udeb"}
    assert {one["Package"] for one in available} - set(selected) == omitted
    with pytest.raises(MeshctlError, match=r"missing: ext4-modules-6\.2-di"):
        components.select(available, [{"Package": "kernel-image-6.2-di"}])


@pytest.fixture
def cdrom(tmp_path):
    package = tmp_path / "demo.deb"
    package.write_bytes(b"package")
    fields = {"Package": "demo", "Version": "1:2", "Architecture": "all", "Filename": "pool/main/d/demo_2_all.deb"}
    repository.write(tmp_path / "cdrom", {package: fields | {"Size": "7", "SHA256": checksum(package)}})
    return tmp_path / "cdrom"


@pytest.mark.needs("apt-get", "dpkg")
def test_apt_reads_the_repository_and_a_damaged_download_is_replaced(cdrom, tmp_path):
    archive = Archive(tmp_path / "apt")
    archive.update(source(f"copy:{cdrom}", "trixie", "main") + "Trusted: yes\n", None)
    (file,) = archive.download(sorted(archive.with_dependencies(["demo"])))
    file.write_bytes(b"damaged")
    archive.download(["demo"])
    assert file.read_bytes() == b"package"


@pytest.mark.needs("apt-config")
@pytest.mark.parametrize(
    ("example", "offline", "backports"),
    [("three-pcs", True, True), ("three-pcs", False, False), ("triangle", True, True)],
)
def test_an_offline_image_takes_incus_7_from_the_backports(example, offline, backports, tmp_path):
    class Unconnected(Archive):
        def _apt(self, *_argv):
            return ""

    repository.prepare_archive(Unconnected(tmp_path), load(EXAMPLES / f"{example}.yaml"), offline=offline)
    assert ("trixie-backports" in (tmp_path / "etc/apt/sources.list.d/debian.sources").read_text()) == backports
    assert "src:incus" in (tmp_path / "etc/apt/preferences.d/meshctl-backports.pref").read_text()


def test_the_image_has_the_firmware_for_qlogic_and_intel_e810_nics():
    class Flat(Archive):
        def with_dependencies(self, names):
            return set(names)

    names = repository.package_names(Flat(Path("apt")), load(EXAMPLES / "triangle.yaml"), offline=False)
    assert {"firmware-qlogic", "firmware-intel-misc"} <= set(names)


@pytest.mark.needs("apt-get", "dpkg")
def test_an_unsigned_mirror_is_refused(cdrom, tmp_path):
    with pytest.raises(MeshctlError, match="is not signed"):
        Archive(tmp_path / "apt").update(source(f"copy:{cdrom}", "trixie", "main"), None)


@pytest.mark.needs("mformat", "xorriso")
def test_both_media_have_the_same_initrd_and_prefer_an_installed_system(cdrom, tmp_path):
    for name in ("linux", "initrd.gz", "bootnetx64.efi", "grubx64.efi"):
        Path(name).write_text(name)
    media.write(tmp_path, {"preseed.cfg": (0o644, b"answers")}, cdrom, tmp_path, cluster="test", console="ttyS1")
    boot = Path("debian-installer/amd64")
    report = output("xorriso", "-indev", media.IMAGE, "-report_el_torito", "plain", "-report_system_area", "plain")
    assert "UEFI" in report
    assert "0xef" in report
    output("xorriso", "-osirrox", "on", "-indev", media.IMAGE, "-extract", "/", "stick")
    output("md5sum", "-c", "md5sum.txt", cwd="stick")
    initrd = ("stick" / boot / "initrd").read_bytes()
    assert initrd == ("netboot" / boot / "initrd").read_bytes()
    Path("added.gz").write_bytes(gzip.compress(initrd.removeprefix(b"initrd.gz\0\0\0")))
    label = output("/sbin/blkid", "-p", "-s", "LABEL", "-o", "value", media.IMAGE).strip()
    assert cpio.read_member(Path("added.gz"), "meshctl/label").decode() == label
    assert "cdrom/pool/demo_2_all.deb" in output("cpio", "--list", "--file", "netboot" / boot / "packages.cpio")
    for medium, packages in (("stick", label), ("netboot", "packages.cpio")):
        _, default, install = (medium / boot / "grub/grub.cfg").read_text().split("menuentry")
        assert "chainloader" in default
        assert packages in install
        assert "console=ttyS1" in install

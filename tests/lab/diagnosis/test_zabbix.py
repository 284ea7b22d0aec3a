"""The Zabbix server of small-pcs.yaml receives data from the hosts and shows a fault as a problem."""

import asyncio
import os
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest
import yaml

from meshctl.lab.image import mirror
from tests.lab.conftest import ROOT, running_lab
from tests.lab.guests import until

pytestmark = [pytest.mark.lab, pytest.mark.long]

USER_DATA = ROOT / "topologies/zabbix.cloud-init"
IMAGE = Path("/var/cache/meshctl/zabbix-cloud.tar")
INSIDE = "incus exec -T zabbix --"
EXAMPLE = (ROOT / "topologies/small-pcs.yaml").read_text().replace("images:debian/13/cloud", "debian") + (
    "      disks: {root: {pool: local}}\n"  # On the lab's Ceph, installing the packages would take half an hour.
    f"  images: {{debian: {{file: metadata.tar, rootfs: {IMAGE}}}}}\n"
    "  config: {cluster.images_minimal_replica: 1}\n  virtual_machines: false\n"
)
MONITORED = EXAMPLE + "monitoring: {zabbix: {server: 172.31.11.20, secret: psk}}\n"
SEED = {
    "meta-data": "instance-id: {{ container.name }}\nlocal-hostname: {{ container.name }}\n",
    "user-data": '{{ config_get("cloud-init.user-data", "") }}',
    "network-config": '{{ config_get("cloud-init.network-config", "") }}',
}
PREPARE = """cd "$1" && echo 127.0.0.1 localhost >etc/hosts && mkdir -p var/lib/cloud/seed/nocloud-net &&
echo 'datasource_list: [NoCloud]' >etc/cloud/cloud.cfg.d/99-lab.cfg && chroot . systemctl -q enable systemd-networkd &&
mv var/cache/apt/archives/*.deb srv/ && (cd srv && apt-ftparchive packages . >Packages) &&
echo 'deb [trusted=yes] file:/srv ./' >etc/apt/sources.list"""


def write_metadata(directory):
    """Write the metadata of an image whose templates seed cloud-init, as those of the public cloud images do."""
    (directory / "templates").mkdir()
    for name, template in SEED.items():
        (directory / "templates" / name).write_text(template)
    templates = {f"/var/lib/cloud/seed/nocloud-net/{name}": {"when": ["create"], "template": name} for name in SEED}
    metadata = {"architecture": os.uname().machine, "creation_date": 1, "templates": templates}
    (directory / "metadata.yaml").write_text(yaml.safe_dump(metadata))
    subprocess.run(
        ["tar", "--mtime=@1", "-cf", "metadata.tar", "metadata.yaml", "templates"], cwd=directory, check=True
    )


def build_image():
    """Build a root file system with cloud-init and a local repository, because a lab has no internet access."""
    if not IMAGE.exists():
        packages = " ".join(yaml.safe_load(USER_DATA.read_text())["packages"])
        download = f'APT_CONFIG="$MMDEBSTRAP_APT_CONFIG" apt-get -qyd --no-install-recommends install {packages}'
        argv = ["mmdebstrap", "--variant=apt", "--include=systemd-sysv,dbus,udev,iproute2,cloud-init", "--format=tar"]
        argv += [f"--customize-hook={download}", f"--customize-hook={PREPARE}"]
        argv += [f"--aptopt={one}" for one in asyncio.run(mirror.proxy_options()).splitlines()]
        argv += [
            "--dpkgopt=force-unsafe-io",
            "trixie",
            f"{IMAGE}.new",
            *asyncio.run(mirror.sources("trixie")).splitlines(),
        ]
        subprocess.run(argv, capture_output=True, check=True)
        Path(f"{IMAGE}.new").rename(IMAGE)


def found(lab, query, wanted):
    asking = f"{INSIDE} runuser -u zabbix -- psql -Atc {shlex.quote(query)}"
    until(lab, "pc1", f"{asking} | tee /dev/stderr | grep -x {shlex.quote(wanted)} || ! sleep 5", 300)


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    topology = tmp_path_factory.mktemp("zabbix") / "my.yaml"
    topology.write_text(MONITORED)
    shutil.copy(USER_DATA, topology.parent)
    write_metadata(topology.parent)
    build_image()
    yield from running_lab(f"zbx{os.getpid()}", topology=str(topology))


def test_the_entry_becomes_a_server_in_the_lan(lab):
    Path(lab.topology).write_text(EXAMPLE)
    lab.ok("bootstrap", lab.topology, "--yes", timeout=1800)
    assert "Zabbix" in lab.ssh("pc2", "busybox wget -qO- http://172.31.11.20/zabbix/")


def test_hosts_register_and_a_fault_is_a_problem(lab):
    Path(lab.topology).with_name("psk").write_text(lab.ssh("pc1", "incus file pull zabbix/root/zabbix/psk -"))
    Path(lab.topology).write_text(MONITORED)
    assert lab.bootstrap()["ok"]
    assert lab.bootstrap()["changed"] == 0
    lab.ssh("pc2", "! ss -Hltn | grep :10050 && ! systemctl is-enabled zabbix-agent2")
    heard = "history_uint JOIN items USING (itemid) JOIN hosts USING (hostid) WHERE tls_accept = 2"
    found(lab, f"SELECT string_agg(DISTINCT host, ' ') FROM {heard}", "meshctl-small-pcs pc1 pc2 pc3")  # noqa: S608  (ours)
    problems = "SELECT name, severity, r_clock > 0 FROM problem"
    lab.ssh("pc3", "ceph osd pause")
    found(lab, problems, "Ceph is paused|4|f")
    lab.ssh("pc3", "ceph osd unpause")
    found(lab, problems, "Ceph is paused|4|t")

"""Rehearsals of every kind. A lab with one host stands for the owner's cluster, which no rehearsal may change."""

import asyncio
import hashlib
import json
import platform
import shutil
import socket
import subprocess
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from meshctl.cli.commands.rehearse import lab_twin
from meshctl.contract.cluster import Cluster
from meshctl.lab.image.build import image_path
from meshctl.lab.names import lab_namespace, namespaces_of, paths
from meshctl.lab.network.netns import acall_in
from meshctl.operations.rehearsal import run
from meshctl.operations.rehearsal.failures import Fault, try_fault
from meshctl.operations.rehearsal.instances import closed_ports, entries_with_ports
from meshctl.operations.rehearsal.load import Load
from meshctl.operations.rehearsal.original import from_file
from meshctl.operations.rehearsal.packages import relabel_packages
from meshctl.operations.rehearsal.result import Result
from meshctl.operations.rehearsal.stage import Stage
from meshctl.operations.rehearsal.stalls import WRITES, Series
from meshctl.operations.rehearsal.twin import topology_file
from meshctl.state import StateFolder
from meshctl.topology import load, loads, read
from tests.lab.conftest import Lab, running_lab
from tests.lab.nas import Nas, write_key
from tests.lab.steps import write_triangle
from tests.unit.cli.schemas import check

pytestmark = [pytest.mark.lab, pytest.mark.long]

TOPOLOGY = """
cluster: owner
nodes:
  node1: {address: 172.31.0.11, disks: [/dev/sdb]}
mesh: {loopbacks: 10.50.1.0/24}
uplink: {nic: eth3, gateway: 203.0.113.1/24, range: 203.0.113.100-203.0.113.199}
secrets: {age_recipients: [RECIPIENT]}
timeouts: {gate: 300, command: 180}
incus:
  virtual_machines: false
  images:
    httpd: {file: httpd.tar}
  instances:
    web: {image: httpd, port: 80}
"""
WITHOUT_MACHINES = "incus: {virtual_machines: false}\n"
INIT = """#!/bin/busybox sh
trap 'exit 0' PWR
ip link set lo up
ip link set eth0 up
udhcpc -f -i eth0 -s /sbin/lease -T 1 -A 1 &
httpd -p 80
wait
"""
LEASE = (
    '#!/bin/busybox sh\n[ "$1" = bound ] && ip address add "$ip/$mask" dev eth0 && ip route add default via $router\n'
)
BY_HAND = """
incus exec web -- /bin/busybox sh -c 'echo precious >/note; sync /note'
incus project create shop -c features.images=false </dev/null
incus init httpd db --project shop -s local -n overlay </dev/null
incus storage volume create remote data --project shop </dev/null
incus storage volume attach remote data db data /data --project shop
"""
MARKUP = "<img src=x onerror=document.title=1>"
BROKEN = f"""
incus init httpd broken -s local </dev/null
mkdir '/srv/{MARKUP}'
incus config device add broken share disk path=/share readonly=true 'source=/srv/{MARKUP}'
"""
CLUSTER_STATE = """
find /etc /var/lib/meshctl /var/lib/dpkg/status -type f -exec sha256sum {} + | sort
ceph config-key dump meshctl | sha256sum
rbd ls -l incus
incus list --all-projects -f csv -c ensp
incus network list -f csv
systemctl show -p MainPID incus frr ceph-mon@node1 ovn-controller
"""


@dataclass(frozen=True)
class Owner:
    lab: Lab
    directory: Path

    @property
    def key(self):
        return f"--age-identity={self.directory}/key"

    def archive(self, kind):
        return str(next((self.directory / "backups").glob(f"*.{kind}*.age")))

    def fingerprint(self):
        directories = (paths(self.lab.name).state, self.directory / "backups")
        files = {
            path: (path.stat().st_mtime_ns, path.is_file() and hashlib.sha256(path.read_bytes()).hexdigest())
            for directory in directories
            for path in (directory, *directory.rglob("*"))
        }
        return files, self.lab.ssh("node1", f"set -e{CLUSTER_STATE}")

    def rehearse(self, name, code, *arguments):
        before = self.fingerprint()
        result = rehearse(self.lab, self.directory / f"{name}.html", code, self.key, *arguments)
        assert self.fingerprint() == before
        return result

    def edited(self, old, new):
        file = self.directory / "new.yaml"
        file.write_text(Path(self.lab.topology).read_text().replace(old, new))
        return str(file)


def rehearse(lab, page, code, *arguments):
    done = lab.call("-o", "json", "rehearse", lab.topology, f"--report={page}", *arguments, timeout=7200)
    page.with_suffix(".json").write_text(done.stdout)
    result = check(done.stdout, "meshctl/rehearse/1")
    assert done.returncode == code, problems(result)
    assert f"the rehearsal {result['verdict']}" in page.read_text()
    twin = f"twin-{lab.name}"
    assert (paths(twin).base.exists() or bool(namespaces_of(twin))) == ("--keep" in arguments)
    return result


def problems(result):
    return {phase["name"]: json.dumps(phase["problems"]) for phase in result["phases"] if phase["problems"]}


def summaries(result):
    return {phase["name"]: phase["summary"] for phase in result["phases"]}


def write_image(directory):
    root = directory / "httpd/rootfs"
    for name in ("bin", "sbin", "dev", "proc", "sys", "root"):
        (root / name).mkdir(parents=True)
    shutil.copy(image_path("full") / "rootfs/usr/bin/busybox", root / "bin")
    (root / "sbin/init").write_text(INIT)
    (root / "sbin/lease").write_text(LEASE)
    (root.parent / "metadata.yaml").write_text(f"architecture: {platform.machine()}\ncreation_date: 1\n")
    subprocess.run(["tar", "--mode=755", "-cf", "../httpd.tar", "metadata.yaml", "rootfs"], cwd=root.parent, check=True)


@pytest.fixture(scope="module")
def owner(tmp_path_factory):
    """A cluster with an outdated Incus, a repository and two archives.

    The second archive has an instance that needs a host's directory.
    """
    directory = tmp_path_factory.mktemp("owner")
    (directory / "backups").mkdir()
    (directory / "my.yaml").write_text(TOPOLOGY.replace("RECIPIENT", write_key(directory)))
    for lab in running_lab("owner", topology=str(directory / "my.yaml")):
        write_image(directory)
        found = Owner(lab, directory)
        lab.ok(found.key, "bootstrap", lab.topology, "--yes", f"--report={directory}/bootstrap.html", timeout=1200)
        with (nas := Nas(lab, directory)).serving():
            nas.run("backup", f"--out={nas.url('home')}")
        for script in (BY_HAND, BROKEN):
            lab.ssh("node1", f"set -e{script}")
            lab.ok(found.key, "backup", lab.topology, f"--out={directory}/backups")
        version = lab.ssh("node1", "dpkg-query -W incus").split()[1]
        status = relabel_packages(lab.ssh("node1", "cat /var/lib/dpkg/status"), "incus", version, f"{version}~old")
        lab.ssh("node1", "cat >/var/lib/dpkg/status", given=status)
        yield found


def test_bootstrap_writes_the_page(owner):
    page = (owner.directory / "bootstrap.html").read_text()
    assert "owner: the bootstrap passed" in page
    assert 'preflight.verify</span><span class="track"><i class="critical"' in page


def test_a_damaged_base_archive_fails(owner, tmp_path):
    copy = shutil.copytree(owner.directory / "backups", tmp_path / "backups")
    base = copy / Path(owner.archive("full")).name
    content = bytearray(base.read_bytes())
    content[len(content) // 2] ^= 1
    base.write_bytes(content)
    result = owner.rehearse("damaged", 4, f"--backup={copy / Path(owner.archive('after')).name}")
    assert f"{base} is damaged" in problems(result)["check the backup"]


def test_a_restore_and_an_edit_pass_in_an_isolated_twin(owner):
    twin = Lab(f"twin-{owner.lab.name}", owner.lab.topology)
    edit = owner.edited("port: 80}", "port: 80, memory: 128MiB}\n  networks: {extra: {address: 10.20.0.1/24}}")
    backup = (f"--backup={owner.archive('after')}", "--only=web", "--only=shop/db")
    try:
        result = owner.rehearse("good", 0, *backup, f"--apply={edit}", "--keep")
        assert summaries(result)["restore"] == "instances started: 2; ports that answer: 1"
        assert result["left_out"][-1].endswith("~old")
        assert result["writes"]["acknowledged"] > 100
        assert (result["writes"]["lost"], result["restarted"]) == (0, [])
        assert twin.ssh("node1", "incus file pull web/note -") == "precious\n"
        assert twin.ssh("node1", "incus list -f csv -c n,limits.memory") == "web,128MiB\n"
        assert_isolated(twin)
        assert_lost_writes_are_counted(twin)
        asyncio.run(assert_faults_are_noticed(twin))
    finally:
        twin.ok("lab", "down", twin.topology)


def assert_isolated(twin):
    """A host and a restored instance reach a listener inside the lab, but not one on this machine's own address."""

    def reach(listener):
        connect = "timeout 10 bash -c ': </dev/tcp/{}/{}'".format(*listener.getsockname())
        places = ("", "nsenter -n -t $(incus list web -f csv -c p)")
        return [twin.there("node1", f"{place} {connect}").returncode == 0 for place in places]

    twin.ssh("node1", "ip route replace default via 172.31.0.254")
    with asyncio.run(acall_in(lab_namespace(twin.name), lambda: socket.create_server(("203.0.113.1", 0)))) as inside:
        assert reach(inside) == [True, True]
    links = json.loads(subprocess.check_output(["ip", "-j", "-4", "address", "show", "scope", "global"]))
    address = next(one["local"] for link in links for one in link["addr_info"] if one)
    with socket.create_server((address, 0)) as outside:
        assert reach(outside) == [False, False]
        with socket.create_connection(outside.getsockname()) as control, outside.accept()[0] as first:
            assert first.getpeername() == control.getsockname()


def assert_lost_writes_are_counted(twin):
    home, image = "/var/lib/meshctl-load", "meshctl-load-node1"
    twin.ssh("node1", f"rbd bench --io-type write --io-size 1024 --io-total 1024 --io-threads 1 incus/{image}")
    assert twin.ssh("node1", f"python3 {home}/writer.py verify incus {image} {home}/_ceph.log").split()[1] == "2"


async def assert_faults_are_noticed(lab):
    """The wrong prediction that the only OSD may fail is a problem, and so is a port that does not answer."""

    def osd(verb):
        return lambda: asyncio.to_thread(lab.ssh, "node1", f"systemctl {verb} ceph-osd@0")

    topology = load(topology_file(lab.name))
    writes = Load(topology, {Series(WRITES, "node1"): "/var/lib/meshctl-load/_ceph.log"})
    stage = Stage(lab_twin(lab.name, topology, len), writes, Result("owner"), print)
    await try_fault(stage, Fault("osd.0", {"may_fail": True}, osd("stop"), osd("start"), seconds=15))
    assert stage.result.verdict == "failed"
    assert stage.result.phases[0].problems[0].seen == "after 15 s: no answers to writes to Ceph on node1"

    edited = loads(read(topology.source).replace("port: 80", "port: 81"), topology.source)
    hasty = replace(edited, timeouts=edited.timeouts.model_copy(update={"gate": 2}))
    async with stage.twin.hosts() as hosts:
        cluster = Cluster(hasty, hosts, StateFolder(paths(lab.name).state))
        found = await closed_ports(cluster, entries_with_ports(hasty, ["web"]))
    assert [(one.where, one.what) for one in found] == [("web", "port 81 did not answer within 2 s")]


def test_a_guest_is_restored_from_a_repository_and_a_mistyped_gateway_fails(owner):
    backup = (f"--backup=restic:{Nas(owner.lab, owner.directory).path('home')}", "--only=web")
    result = owner.rehearse("bad-edit", 4, *backup, "--apply", owner.edited("203.0.113.1/24", "203.0.113.2/24"))
    assert summaries(result)["restore"].startswith("instances started: 1")
    assert list(problems(result)) == ["apply"]
    assert "gateway does not answer on eth3" in problems(result)["apply"]


def test_an_instance_that_cannot_be_restored_fails(owner):
    result = owner.rehearse("broken", 4, f"--backup={owner.archive('after')}")
    assert list(problems(result)) == ["restore"]
    assert MARKUP in problems(result)["restore"]
    page = (owner.directory / "broken.html").read_text()
    assert "&lt;img src=x" in page
    assert "<img" not in page


def test_three_hosts_get_an_update(tmp_path):
    topology = load(write_triangle(tmp_path, f"{WITHOUT_MACHINES}incus_series: 6.0\n"))
    outdated = replace(from_file(topology, ()), versions={node.name: {"incus": "6.0.4-1"} for node in topology.nodes})
    twin = lab_twin("twin-update", topology, len)
    result = asyncio.run(run.rehearse(outdated, run.Request(upgrade=[]), twin, print)).as_json()
    (tmp_path / "update.json").write_text(json.dumps(result))
    assert problems(result) == {}
    assert "incus: 6.0.4-1 -> " in " ".join(result["phases"][-2]["details"])


def test_three_hosts_get_the_next_release_and_survive_each_failure(tmp_path):
    """Only the topology of this cluster exists."""
    three = Lab("three", write_triangle(tmp_path, WITHOUT_MACHINES))
    trials = ("--offline", "--host-release=bookworm", "--release=trixie", "--failures")
    result = rehearse(three, tmp_path / "three.html", 0, *trials)
    assert "ceph-mon: 16." in " ".join(line for phase in result["phases"] for line in phase["details"])
    assert [(claim["may_fail"], claim["survived"]) for claim in result["claims"]] == [(True, True)] * 6
    assert result["restarted"] == [f"meshctl-load/on-node{number}" for number in (1, 2, 3)]
    assert result["writes"]["lost"] == 0
    assert result["longest_stall"]["seconds"] > 1

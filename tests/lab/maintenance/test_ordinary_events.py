"""Updates, a crash of Incus, greedy guests, a second owner and a desktop that suspends do a cluster no harm."""

import json
import re
from pathlib import Path

import pytest
import yaml

from meshctl.agent.instances import capacity, marks
from tests.lab.advice import doctor
from tests.lab.bootstrap.settling import wait_until_healthy
from tests.lab.guests import IMAGE, SMALL, Guest, instances, launch_containers, until, wait_for
from tests.lab.healing.crash_reports import copies, reports
from tests.lab.in_lan import example, write
from tests.lab.incidents import RATIOS
from tests.lab.newer import Newer
from tests.lab.repacked import SOURCES
from tests.lab.steps import NODES, ceph, output_of, running_cluster

pytestmark = [pytest.mark.lab, pytest.mark.long]

UNRELATED = "ethtool"
"""A package that no daemon of the cluster runs."""
NEW_FLAG = "new_mitigation"
WRITER = """set -e
incus launch -q box hog -d root,size=2GiB --target node2 </dev/null
systemd-run -q incus exec hog -- sh -c 'while :; do
    busybox dd if=/dev/urandom bs=1M count=2 >>/filler && busybox sync /filler; busybox sleep 1
done'
"""
GROWTH = "grep -rqs growing_instances /run/meshctl-observer"

# From the next boot on, /proc/cpuinfo is the kernel's file with one edit of sed.
_EDIT_CPU = """set -e
sed '/^flags/{edit}' /proc/cpuinfo >/etc/cpuinfo.next
cat >/etc/systemd/system/cpu-flags.service <<END
[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
ExecStart=cp /etc/cpuinfo.next /run/cpuinfo
ExecStart=mount --bind /run/cpuinfo /proc/cpuinfo
[Install]
WantedBy=sysinit.target
END
systemctl enable -q cpu-flags.service
"""
_KILL_INCUS = """until pgrep -f "$1"; do sleep 0.02; done
sleep 0.2
systemctl kill --kill-whom=main --signal=KILL incus.service && touch /run/incus-killed
"""
_DAEMONS = "systemctl show -p Id,InvocationID incus.service frr.service 'ceph-*@*' 'ovn-*' 'ovs*' --state=running"


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    shop = {"pools": {"remote": "1GiB"}, "networks": ["shopnet"], "instance": {"disk": "1GiB"}}
    networks = {"shopnet": {"address": "10.20.5.1/24"}}
    content = example("triangle", networks=networks, projects={"shop": shop})
    yield from running_cluster("events", topology=write(tmp_path_factory.mktemp("events") / "my.yaml", content))


def test_suspend_is_refused(lab):
    assert lab.there("node3", "test -w /sys/power/state").returncode, "the host could suspend this machine"
    done = lab.there("node3", "systemctl suspend")
    assert done.returncode
    assert "disabled by config" in done.stderr


def add_network(topology, name, address):
    content = yaml.safe_load(Path(topology).read_text())
    content["incus"].setdefault("networks", {})[name] = {"address": address}
    write(topology, content)


def assert_refused_as_older(done, topology):
    assert done.returncode == 6, output_of(done)
    assert f"{topology} is older than the cluster's topology" in output_of(done)
    assert "would undo another owner's edits of incus.networks" in output_of(done)


def test_the_older_file_of_either_owner_undoes_nothing(lab, tmp_path):
    second_owner, fetched = f"--state-dir={tmp_path / 'state'}", tmp_path / "fetched.yaml"
    address = yaml.safe_load(Path(lab.topology).read_text())["nodes"]["node2"]["address"]
    lab.ok(second_owner, "state", "fetch", "--host", address, "--out", str(fetched))

    add_network(lab.topology, "first", "10.20.7.1/24")
    lab.bootstrap()
    assert_refused_as_older(lab.call(second_owner, "bootstrap", str(fetched), "--yes"), fetched)
    assert "matches the local file" in lab.ok("state", "show", lab.topology)

    add_network(fetched, "first", "10.20.7.1/24")
    add_network(fetched, "second", "10.20.8.1/24")
    lab.ok(second_owner, "bootstrap", str(fetched), "--yes")
    assert_refused_as_older(lab.call("bootstrap", lab.topology, "--yes"), lab.topology)
    assert "matches the local file" in lab.ok(second_owner, "state", "show", str(fetched))
    assert {"first", "second"} <= set(lab.ssh("node1", "incus network list -f csv -c n").split())

    add_network(lab.topology, "second", "10.20.8.1/24")
    lab.bootstrap()


def test_a_tenant_with_an_image_gets_the_whole_quota_and_can_be_moved(lab):
    lab.ssh("node1", "sh -s shop box box", given=IMAGE)
    lab.ssh("node1", "incus launch -q box till --project shop -d root,size=1GiB --target node3 </dev/null")
    assert lab.there("node1", "incus storage volume create remote more size=64MiB --project shop").returncode
    lab.ok("evacuate", lab.topology, "node3", "--yes")
    assert lab.ssh("node1", "incus list --project shop -f csv -c sL") in {"RUNNING,node1\n", "RUNNING,node2\n"}
    lab.ok("restore", lab.topology, "node3", "--yes")


def test_the_advice_for_a_full_ceph_stops_the_writer(lab):
    lab.ssh("node1", "sh -s default box box", given=IMAGE)
    lab.ssh("node2", "sh -s", given=WRITER)
    until(lab, "node2", GROWTH, 400)
    osd = max(ceph(lab, "osd df")["nodes"], key=lambda one: one["kb_used"])
    lab.ssh("node1", RATIOS.format(*(f"{(osd['kb_used'] + mib * 1024) / osd['kb']:.6f}" for mib in (5, 10, 20))))

    def full():
        return [one for one in doctor(lab)["issues"] if one["evidence"].startswith("OSD_FULL")]

    (finding,) = wait_for("a full OSD", full, 180)
    assert "/ of hog by" in finding["evidence"]
    stop, reset = finding["fix"].split("`")[1::2]
    lab.ssh("node1", stop)
    assert instances(lab)["hog"][1] == "STOPPED"
    lab.ssh("node1", "incus delete hog")
    until(lab, "node1", "! ceph health detail | grep -q OSD_FULL", 120)
    lab.ssh("node1", reset)
    lab.ssh("node1", "incus exec till --project shop -- sh -c 'echo kept >/file && busybox sync /file' </dev/null")
    lab.ssh("node1", "incus delete -f till --project shop")
    wait_until_healthy(lab, 180)


@pytest.fixture(scope="module")
def container(lab):
    launch_containers(lab, box="--target node3")
    return "box"


def kill_incus_during(lab, node, pattern):
    """Kill a host's Incus once, just after a process that matches the pattern has started there."""
    lab.ssh(node, "rm -f /run/incus-killed; cat >/run/kill-incus", given=_KILL_INCUS)
    lab.ssh(node, f"systemd-run -q --collect -p RuntimeMaxSec=5min sh /run/kill-incus '{pattern}'")


@pytest.mark.parametrize(
    ("victim", "pattern"),
    [("node3", "[m]ove .* restart"), ("node1", "[i]ncus cluster evacuate")],
    ids=["while-the-guest-moves", "while-the-member-is-marked"],
)
def test_evacuate_marks_the_member_although_incus_is_killed(lab, container, victim, pattern):
    kill_incus_during(lab, victim, pattern)
    done = lab.call("evacuate", lab.topology, "node3", "--yes")
    lab.ssh(victim, "test -e /run/incus-killed")
    assert done.returncode == 0, output_of(done)
    assert json.loads(lab.ssh("node2", "incus query /1.0/cluster/members/node3"))["status"] == "Evacuated"
    assert instances(lab)[container] in {("node1", "RUNNING"), ("node2", "RUNNING")}
    lab.ok("restore", lab.topology, "node3", "--yes")
    assert instances(lab)[container] == ("node3", "RUNNING")


@pytest.fixture(scope="module")
def machine(lab):
    """Return a virtual machine on node1 that sees all flags of its host's CPU."""
    guest = Guest.launch(lab, "machine", f"{SMALL} --target node1")
    assert '"cpu_type":"host' in lab.ssh("node1", f"incus config get machine {marks.BOOT_STATE}")
    return guest


def reboot_with_other_flags(lab, nodes, edit):
    for node in nodes:
        lab.ssh(node, "sh -s", given=_EDIT_CPU.format(edit=edit))
    return lab.ok("reboot", lab.topology, *nodes, "--yes", timeout=1500)


def published_flags(lab, node):
    return capacity.published(lab.ssh(node, f"incus cluster get {node} {capacity.KEY}")).flags


def test_a_reboot_that_adds_a_cpu_flag_restarts_no_machine(lab, container, machine):
    before, crashes = machine.state(), reports(lab)
    reboot_with_other_flags(lab, NODES, f"s/$/ {NEW_FLAG}/")
    assert all(NEW_FLAG in published_flags(lab, node) for node in NODES)
    machine.assert_kept_running(before)
    assert machine.host() == "node1"
    assert copies(lab) == [(container, "node3"), ("machine", "node1")]
    assert reports(lab) == crashes, "a guard has taken a move for a crash"


def test_a_machine_stays_away_from_a_host_that_has_lost_a_cpu_flag(lab, machine):
    before, home = machine.state(), machine.host()
    reboot_with_other_flags(lab, [home], "s/ fpu / /")
    assert "fpu" not in published_flags(lab, home)
    machine.assert_kept_running(before)
    assert machine.host() != home


def installed_versions(lab, node):
    return dict(line.split() for line in lab.ssh(node, "dpkg-query -W -f '${Package} ${Version}\\n'").splitlines())


def running_daemons(lab, node):
    """Return the ID of each daemon's invocation, which a restart changes."""
    return dict(re.findall(r"Id=(\S+)\nInvocationID=(\S+)", lab.ssh(node, _DAEMONS)))


def test_apt_upgrade_leaves_the_cluster_to_meshctl_upgrade(lab, tmp_path):
    newer = Newer.made(tmp_path / "newer", "+mesh2", (*SOURCES, UNRELATED))
    newer.offer(lab)
    versions, daemons = installed_versions(lab, "node2"), running_daemons(lab, "node2")
    assert {"incus.service", "frr.service", "ceph-mon@node2.service", "ovn-controller.service"} <= set(daemons)

    lab.ssh("node2", "apt -q update && DEBIAN_FRONTEND=noninteractive apt -qy upgrade")

    assert installed_versions(lab, "node2") == versions | {UNRELATED: newer.versions[UNRELATED]}
    assert running_daemons(lab, "node2") == daemons
    planned = lab.ok("upgrade", lab.topology, "--dry-run")
    assert all(newer.versions[name] in planned for name in ("frr", "ceph-osd", "ovn-host", "incus"))

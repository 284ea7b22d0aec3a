"""A newcomer runs `make demo` on a machine with Debian's own kernel, and the lab leaves that machine as it was."""

import pytest

from tests.ordinary.machine import PYTHON, build, running
from tests.qemu import MARKS, ROOT, empty_directory

pytestmark = [*MARKS, pytest.mark.time_limit(hours=3.5)]

# Emulated CPUs are ten to thirty times slower than real ones (docs/development/vagrant.md).
SLOW = """
ssh: {connect_timeout: 120}
ospf: {hello: 5, dead: 40}
bfd: {interval: 3000, multiplier: 5}
timeouts: {command: 1200, gate: 1800, slow: 30}
"""
_SECONDS = 5400
_MESHCTL = "cd /root/meshctl && .venv/bin/meshctl"
_LEFT_BY_A_LAB = "losetup -ln -O BACK-FILE | grep -v own.disk; ip netns; ls /var/lib/meshctl/labs"

# All that the machine has of its own and a lab could touch by mistake. The settings of nf_conntrack come with its
# module; Linux 6.12 calls itself tainted after a warning that Geneve provokes (roles/ovn/README.md).
_OWN = """
vgs --noheadings -o vg_name,vg_attr,lv_count; lvs --noheadings -o lv_name,lv_attr; dmsetup ls
findmnt -rno SOURCE /srv/own; ip -br link show type bridge; ip -br address show br0
nft --stateless list ruleset | grep -v '^#'
sysctl -a 2>/dev/null | grep -vE '^(fs.(dentry|inode|file|quota)|kernel.(ns_last|random|pty.nr|tainted))' |
    grep -vE '^net.n(etfilter|f_conntrack)'
"""


@pytest.fixture(scope="module", params=list(PYTHON))
def folder(request):
    """Build the machine with one release of Debian, and return its directory."""
    folder = empty_directory(ROOT / "build/ordinary" / request.param)
    build(request.param, folder)
    return folder


@pytest.mark.parametrize("units", [(), ("docker.service", "nftables.service")], ids=["plain", "guarded"])
def test_the_demo_builds_a_healthy_cluster_and_leaves_nothing(folder, units, record_testsuite_property):
    """The guarded machine also runs Docker, and a firewall that forwards nothing."""
    with running(folder, units) as machine:
        machine.ssh("cat >/root/triangle.yaml", given=(ROOT / "topologies/triangle.yaml").read_text() + SLOW)
        before = own_state(machine)

        demo = machine.ssh("cd /root/meshctl && make demo TOPOLOGY=/root/triangle.yaml", seconds=_SECONDS).stdout
        print(demo)
        assert " is healthy, " in demo
        version = machine.output(f"{_MESHCTL} lab ssh /root/triangle.yaml node1 'incus --version'")
        record_testsuite_property("incus", version)

        again = machine.ssh(f"{_MESHCTL} --lab bootstrap /root/triangle.yaml --yes", seconds=_SECONDS).stdout
        assert "nothing had to be changed" in again

        machine.ssh(f"{_MESHCTL} lab down /root/triangle.yaml")
        assert machine.ssh(_LEFT_BY_A_LAB, check=False).stdout.strip() == ""
        assert own_state(machine) == before


def own_state(machine):
    return set(machine.ssh(_OWN, check=False).stdout.splitlines())

"""A laptop in the management network uses Incus, also while the host that it came through is off."""

import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from meshctl.lab import running
from meshctl.lab.names import lab_namespace
from tests.lab.conftest import Lab, running_lab
from tests.lab.guests import launch_containers
from tests.lab.steps import write_triangle

pytestmark = [pytest.mark.lab, pytest.mark.long]


# For two seconds the host has no management address, and Incus starts without it.
LATE = r"""
systemd-run --quiet sh -c '
    ip addr del 172.31.0.13/24 dev eth0
    systemctl restart incus.service
    ss -Hltn >/run/sockets
    ip addr add 172.31.0.13/24 dev eth0'
"""
OPEN = "timeout 200 sh -c 'until ss -Hltn | grep -F 172.31.0.13:8443; do sleep 1; done'"

MESH = ("nics", "wiring", "system", "links", "firewall", "frr")
LAYERS = ("--only", *MESH, "ceph_config", "ceph_mon", "incus", "--yes")
"""An Incus cluster, without what takes the time: OVN, OSDs and instances with networks."""

Client = Callable[..., subprocess.CompletedProcess[str]]


@pytest.fixture(scope="module")
def lab() -> Iterator[Lab]:
    """Three booted hosts."""
    yield from running_lab(f"access{os.getpid()}")


@pytest.fixture(scope="module")
def laptop(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Client:
    """Incus' client where the lab's controller is: in the management network, and nowhere else."""
    image, home = Path(running.existing_plan(lab.name).image, "rootfs"), tmp_path_factory.mktemp("laptop")
    loader = [str(image / "lib64/ld-linux-x86-64.so.2"), "--library-path", str(image / "usr/lib/x86_64-linux-gnu")]
    within = ["ip", "netns", "exec", lab_namespace(lab.name), *loader, str(image / "usr/bin/incus")]

    def client(*words: str, of: str = "laptop") -> subprocess.CompletedProcess[str]:
        """`of`: whose certificate and remotes."""
        environment = {"INCUS_CONF": str(home / of), "HOME": str(home), "PATH": os.environ["PATH"]}
        asked = {"stdin": subprocess.DEVNULL, "capture_output": True, "text": True, "env": environment}
        return subprocess.run([*within, *words], timeout=300, check=False, **asked)  # type: ignore[call-overload,no-any-return]

    return client


def ok(done: subprocess.CompletedProcess[str]) -> str:
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_a_cluster_that_answered_in_the_mesh_alone_gets_the_addresses(lab: Lab, tmp_path: Path) -> None:
    assert lab.report("bootstrap", write_triangle(tmp_path, "incus: {api: mesh}\n"), *LAYERS)["ok"]
    assert "listens only in the mesh" in lab.call("access", lab.topology).stderr
    planned = lab.call("plan", lab.topology, *LAYERS[:-1]).stdout
    assert planned.count("core.https_address=172.31.0.1") == planned.count("systemctl restart incus.service") == 3
    assert lab.report("bootstrap", lab.topology, *LAYERS)["ok"]
    assert lab.report("bootstrap", lab.topology, *LAYERS)["changed"] == 0


def test_a_laptop_launches_an_instance(lab: Lab, laptop: Client) -> None:
    launch_containers(lab)  # This only imports the image.
    told = lab.report("access", lab.topology, "--name", "laptop")
    assert told["addresses"] == [f"172.31.0.1{n}:8443" for n in (1, 2, 3)]
    ok(laptop(*told["command"].split()[1:]))
    ok(laptop("launch", "triangle:obedient", "triangle:first", "--storage", "local"))
    assert ok(laptop("list", "triangle:", "-f", "csv", "-c", "ns")) == "first,RUNNING\n"


def test_it_works_while_its_host_is_off(lab: Lab, laptop: Client) -> None:
    """The host that the client came through. A token for another laptop then leads to the others."""
    lab.ok("lab", "power-off", lab.topology, "node1")
    second = lab.report("access", lab.topology, "--name", "second")
    ok(laptop("remote", "add", "triangle", second["token"], of="second"))
    ok(laptop("remote", "set-url", "triangle", f"https://{second['addresses'][0]}"))
    for owner in ("laptop", "second"):
        instance = f"triangle:of-{owner}"
        ok(laptop("launch", "triangle:obedient", instance, "--storage", "local", "--target", "node2", of=owner))
    lab.ok("lab", "power-on", lab.topology, "node1")
    assert lab.report("bootstrap", lab.topology, *LAYERS)["ok"]


def test_an_address_that_comes_after_incus_is_opened(lab: Lab) -> None:
    lab.ssh("node3", LATE)
    lab.ssh("node3", OPEN)
    assert "172.31.0.13:8443" not in lab.ssh("node3", "cat /run/sockets")


def test_access_ends(lab: Lab, laptop: Client) -> None:
    clients = lab.report("access", lab.topology, "--list")["clients"]
    assert {one["name"] for one in clients} == {"laptop", "second"}
    lab.ok("access", lab.topology, "--revoke", "laptop")
    assert "not authorized" in laptop("query", "triangle:/1.0/instances").stderr

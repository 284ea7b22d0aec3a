"""FRR of stable releases takes the configuration that the example clusters get, as vtysh reads it: no host boots."""

import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from meshctl.host import text
from meshctl.lab.image.build import ensure
from meshctl.lab.releases import RELEASES
from meshctl.roles.frr.role import Frr
from meshctl.services.apt.distributions import SIGNED_OSPF, SUPPORTED
from meshctl.topology import Topology, load
from tests.clusters import cluster_of
from tests.lab.conftest import ROOT

pytestmark = pytest.mark.lab

# The image stays as it is: what is mounted into it is seen by this process alone.
READ = 'mount --rbind /dev "$1/dev" && mount --bind "$2" "$1/mnt" && exec chroot "$1" vtysh -C -f /mnt/frr.conf'


async def configuration(topology: Topology, root: Path, state: Path) -> bytes:
    """Return the configuration of a host with this image. The default of OSPF's signing depends on its release."""
    cluster, role = cluster_of(topology, folder=state), Frr(topology)
    for host in cluster.hosts.values():
        host.files["/etc/os-release"] = text((root / "usr/lib/os-release").read_text())
    await role.prepare(cluster)
    files = role.render(topology.nodes[0])
    return next(file.content for path, file in files.items() if path.endswith("/frr.conf"))


@pytest.fixture(params=sorted({release.codename for release in RELEASES.values() if not release.from_sid}))
async def release(request: pytest.FixtureRequest) -> tuple[str, Path]:
    """Its name, and the root folder of its image."""
    return request.param, await ensure("full", print, request.param) / "rootfs"


def refused(root: Path, content: bytes, folder: Path) -> str:
    """What vtysh says of lines that it doesn't know."""
    (folder / "frr.conf").write_bytes(content)
    argv = ["unshare", "-m", "sh", "-c", READ, "sh", str(root), str(folder)]
    done = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=60)
    return done.stdout + done.stderr


async def test_examples(release: tuple[str, Path], tmp_path: Path) -> None:
    found = {}
    for path in ROOT.glob("topologies/*.yaml"):
        content = await configuration(load(path), release[1], tmp_path / path.stem)
        found[path.stem] = refused(release[1], content, tmp_path)
    assert {name: said for name, said in found.items() if said} == {}


async def test_signed_packets_where_preflight_allows_them(release: tuple[str, Path], tmp_path: Path) -> None:
    mesh = load(ROOT / "topologies/dual.yaml")
    mesh = replace(mesh, ospf=mesh.ospf.model_copy(update={"authentication": "hmac-sha-256"}))
    able = next(one.frr >= SIGNED_OSPF for one in SUPPORTED if one.codename == release[0])
    content = await configuration(mesh, release[1], tmp_path / "state")
    assert ("Unknown command" not in refused(release[1], content, tmp_path)) is able

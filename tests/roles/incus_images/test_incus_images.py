"""Images by name: fetched once, fetched again from another place, and brought along as files."""

import hashlib
import os
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from meshctl.errors import CommandError, RefusedError
from meshctl.roles.incus_images.files import fingerprints
from meshctl.roles.incus_images.role import IncusImagesRole
from meshctl.topology import Topology
from meshctl.topology.incus_section import Incus
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.incus.running_cluster import converge_role
from tests.roles.incus_images.image_store import Store


def topology(folder: Path = Path("/nowhere"), **incus: Any) -> Topology:
    return replace(golden.topology("triangle"), source=folder / "t.yaml", incus=Incus.model_validate(incus))


apply = partial(converge_role, IncusImagesRole)


async def test_without_images_nothing_is_asked() -> None:
    host = Store()
    assert await apply(topology(), host) == []
    assert host.queried == []


async def test_an_image_is_fetched_and_named_in_each_project() -> None:
    host, images = Store(), {"debian": "debian/13", "deb": {"image": "debian/trixie", "projects": ["default", "shop"]}}
    await apply(topology(images=images), host)
    assert sorted(host.names()) == [("default", "deb"), ("default", "debian"), ("shop", "deb")]
    assert len(host.images) == 2
    pinned = {"debian": {"image": "debian/13", "auto_update": False}}
    (change, *_) = await apply(topology(images=pinned), host)
    assert change.startswith("PATCH /1.0/images/")


async def test_another_server_and_a_name_that_was_given_by_hand_mean_another_image() -> None:
    host = Store()
    host.add("default", "0" * 64)
    host.call("default", "web", {"target": "0" * 64, "description": ""})
    assert await apply(topology(images={"web": "debian/13"}), host) == [
        "POST /1.0/images",
        "PUT /1.0/images/aliases/web",
        "DELETE /1.0/images/aliases/web.meshctl",
    ]
    await apply(topology(images={"web": {"image": "alpine", "server": "https://images.example.net"}}), host)
    assert len(host.images) == 3  # former ones stay
    assert host.names()["default", "web"] == hashlib.sha256(b"alpine").hexdigest()


async def test_what_was_only_cached_is_kept() -> None:
    host = Store()
    host.add("default", hashlib.sha256(b"debian").hexdigest(), cached=True)
    host.call("default", "mine", {"target": hashlib.sha256(b"debian").hexdigest(), "description": "by hand"})
    await apply(topology(images={"debian": "debian/13"}), host)
    assert [image["cached"] for image in host.images.values()] == [False]
    host.images["default", hashlib.sha256(b"debian").hexdigest()]["cached"] = True  # an interrupted run left it so
    await apply(topology(images={"debian": "debian/13"}), host)
    assert [image["cached"] for image in host.images.values()] == [False]
    assert {name for _, name in host.names()} == {"debian", "mine"}


async def test_a_file_is_brought_along_and_again_when_it_changes(tmp_path: Path) -> None:
    host, images = Store(), {"tool/1": {"file": "meta", "rootfs": "disk"}}
    with pytest.raises(RefusedError, match=r"image files not found next to .*: meta"):
        await apply(topology(tmp_path, images=images), host)
    (tmp_path / "meta").write_bytes(b"m")
    (tmp_path / "disk").write_bytes(b"d")
    assert await apply(topology(tmp_path, images=images), host) == ["import", "POST /1.0/images/aliases"]
    (tmp_path / "disk").write_bytes(b"another")
    assert await apply(topology(tmp_path, images=images), host) == ["import", "PUT /1.0/images/aliases/tool%2F1"]
    (tmp_path / "disk").unlink()
    assert await apply(topology(tmp_path, images=images), host) == []


async def test_a_file_is_read_once_as_long_as_it_stays(tmp_path: Path, monkeypatch) -> None:
    mesh, file = topology(tmp_path, images={"tool": {"file": "disk"}}), tmp_path / "disk"
    file.write_bytes(b"some")
    before, seen = file.stat(), await fingerprints(mesh)
    with monkeypatch.context() as patch:
        patch.delattr("roles.incus_images.files._digest")
        assert await fingerprints(mesh) == seen
    while file.stat().st_ctime_ns == before.st_ctime_ns:
        file.write_bytes(b"else")
        os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))
    assert await fingerprints(mesh) == {"tool": hashlib.sha256(b"else").hexdigest()}


async def test_settings_are_corrected_and_what_is_no_longer_named_is_noted() -> None:
    host = Store(config={"images.auto_update_interval": "6"})
    stated = {"images.auto_update_interval": 24}
    assert await apply(topology(config=stated, images={"a": "debian/13", "b": "alpine"}), host)
    assert host.config == {"images.auto_update_interval": "24"}
    (note,) = await apply(topology(config=stated, images={"a": "debian/13"}), host)
    assert note == "the topology no longer has the image b of the project default; it is kept"


async def test_what_is_missing_is_told() -> None:
    mesh = topology(config={"core.proxy_https": "http://192.0.2.9:3128"}, images={"debian": "debian/13"})
    problems = await IncusImagesRole(mesh).verify(cluster_of(mesh, [Store(name=node.name) for node in mesh.nodes]))
    assert [one.what for one in problems] == [
        "the Incus setting core.proxy_https differs",
        "the image debian of the project default is missing",
    ]


async def test_a_busy_member_gets_its_copy_later() -> None:
    assert await apply(topology(images={"debian": "debian/13"}), Store(busy=True)) == ["POST /1.0/images"]


async def test_what_a_server_does_not_have_is_an_error() -> None:
    host = Store()
    host.fetch = lambda *_: (_ for _ in ()).throw(ValueError("Failed getting remote image info"))
    with pytest.raises(CommandError, match="Failed getting remote image info"):
        await apply(topology(images={"debian": "debian/13"}), host)


async def test_an_interrupted_change_is_finished() -> None:
    host = Store()
    await apply(topology(images={"web": "debian/13"}), host)
    for wanted in ("alpine", "fedora"):
        beside = {
            "name": "web.meshctl",
            "description": "meshctl: alpine (container) of https://images.linuxcontainers.org",
        }
        host.fetch("default", {"source": {"alias": "alpine"}, "auto_update": True, "aliases": [beside]})
        assert not any("it is kept" in line for line in await apply(topology(images={"web": wanted}), host))
        assert host.names() == {("default", "web"): hashlib.sha256(wanted.encode()).hexdigest()}

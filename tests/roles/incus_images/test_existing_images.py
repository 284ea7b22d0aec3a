"""What Incus has of images and settings becomes a file that a bootstrap has nothing to do for."""

from meshctl.roles.incus_images.existing import EXISTING
from meshctl.roles.incus_images.role import IncusImagesRole
from tests.clusters import cluster_of
from tests.roles import golden
from tests.roles.importing import imported, omitted
from tests.roles.incus_images.image_store import Store

TRIANGLE = (golden.TOPOLOGIES / "triangle.yaml").read_text()


def image(fingerprint, name, project="default", **more):
    alias = {"name": name, "description": ""}
    known = {"auto_update": True, "cached": False, "type": "container", "aliases": [alias]}
    return {**known, "project": project, "fingerprint": fingerprint, **more}


async def test_images_and_settings_are_written_with_where_they_are_from():
    debian = {"alias": "debian/13", "server": "https://images.linuxcontainers.org", "protocol": "simplestreams"}
    mine = {"alias": "mine", "server": "https://example.net", "protocol": "incus"}
    config = {
        "images.auto_update_interval": "12",
        "core.https_address": "10.50.1.1:8443",
        "core.metrics_address": "10.50.1.1:9100",
        "acme.provider.environment": "TOKEN=word",
        "core.proxy_https": "http://user:word@proxy",
        "cluster.offline_threshold": "20",
        "network.ovn.client_key": "PRIVATE KEY",
        "user.meshctl.smoke": "passed",
    }
    host = Store(config=config)
    host.images = {
        ("default", "1"): image("1", "deb", update_source=debian),
        ("shop", "1"): image("1", "deb", "shop", update_source=debian),
        ("default", "2"): image("2", "mine", update_source=mine, auto_update=False, type="virtual-machine"),
        ("default", "3"): image("3", "by-hand"),
    }
    mesh = golden.topology("triangle")
    cluster = cluster_of(mesh, {node.name: host for node in mesh.nodes})
    text = TRIANGLE + "incus: {projects: {shop: {}}}\n"
    found = await imported(EXISTING, cluster, text)
    assert (
        found.text.removeprefix(text[:-2])
        == """,
  images: {deb: {image: debian/13, projects: [default, shop]},
    mine: {image: mine, type: virtual-machine, server: https://example.net, protocol: incus, auto_update: false}},
  config: {images.auto_update_interval: 12}}
"""
    )
    assert list(omitted(found)) == [
        "the image by-hand",
        "acme.provider.environment of Incus",
        "core.metrics_address of Incus",
        "core.proxy_https of Incus",
    ]
    assert "word" not in found.text + str(found.omitted)
    role = IncusImagesRole(found.topology)
    await role.apply(mesh.nodes[0], host, cluster)
    assert await role.verify(cluster) == []
    assert host.ran == []

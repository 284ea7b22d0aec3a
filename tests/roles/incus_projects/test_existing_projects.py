"""What Incus has of tenants becomes a file that a bootstrap has nothing to do for."""

from meshctl.roles.incus_projects.existing import EXISTING
from meshctl.topology.projects import CertificateSection
from tests.clusters import cluster_of
from tests.fakes.incus_tenancy import Tenancy
from tests.roles import golden
from tests.roles.importing import imported, omitted
from tests.roles.incus_projects.tenants import ALICE, SHOP, apply, topology
from tests.unit.topology.certificates import certificate

TRIANGLE = (golden.TOPOLOGIES / "triangle.yaml").read_text()


async def completed(host, changes=()):
    """Return the imported file, after checking that a bootstrap with it makes only these changes."""
    mesh = topology()
    found = await imported(EXISTING, cluster_of(mesh, {node.name: host for node in mesh.nodes}), TRIANGLE)
    assert await apply(found.topology, host) == list(changes)
    return found


async def test_what_was_made_is_written():
    host = Tenancy()
    gpu = {"config": {"limits.cpu": "2"}, "devices": {"gpu": {"type": "gpu"}}}
    shop = {**SHOP, "instance": {"memory": "64MiB", "disk": "1GiB"}, "profiles": {"gpu": gpu}}
    await apply(topology(shop, profiles={"small": {"config": {"limits.memory": "1GiB"}}}), host)
    found = await completed(host)
    assert (
        found.text.removeprefix(TRIANGLE).replace(indented(ALICE), "PEM")
        == """
incus:
  authorization: scriptlet
  projects:
    shop:
      pools: {local: 5GiB}
      networks: [overlay]
      limits: {memory: 8GiB}
      instance: {memory: 64MiB, disk: 1GiB}
      allow: [snapshots]
      profiles: {gpu: {config: {limits.cpu: 2}, devices: {gpu: {type: gpu}}}}
  profiles:
    small: {config: {limits.memory: 1GiB}}
  certificates:
    alice:
      certificate: |
PEM
      projects: [shop]
"""
    )
    assert omitted(found) == {}


def indented(text):
    return "\n".join(f"        {line}" for line in text.splitlines())


async def test_who_may_do_what_comes_with_the_scriptlet():
    host = Tenancy()
    strict = {"authorization": "scriptlet", "oidc": {"issuer": "https://login.example.net", "client": "incus"}}
    users = {"bob@example.net": {"view": ["shop"]}, "ops": {"projects": "all"}}
    shop = {"pools": ["local"], "networks": ["overlay"]}
    await apply(topology(shop, **strict, users=users), host)
    found = await completed(host)
    assert (
        """
incus:
  authorization: scriptlet
  oidc: {issuer: https://login.example.net, client: incus}
"""
        in found.text
    )
    assert found.text.endswith("""
  users:
    bob@example.net: {view: [shop]}
    ops: {projects: all}
""")


async def test_made_by_hand_it_stays_as_it_is():
    host = Tenancy()
    mine = {"restricted": "true", "restricted.networks.access": "overlay", "limits.disk.pool.remote": "0"}
    features = {f"features.{one}": "true" for one in ("images", "profiles", "storage.buckets", "storage.volumes")}
    devices = {
        "root": {"type": "disk", "path": "/", "pool": "local"},
        "nic": {"type": "nic", "network": "overlay"},
    }
    profile = {"config": {"user.user-data": "#cloud-config"}, "devices": devices, "description": ""}
    further = {
        "closed": {"limits.disk": "5GiB", "limits.disk.pool.local": "5GiB", "user.owner": "eve"},
        "open": {"restricted": "false"},
        "boundless": {},
        "counted": {"limits.disk": "1EiB", "limits.disk.pool.local": "1000000"},
    }
    for name, more in further.items():
        host.projects[name] = {"config": {**features, **mine, **more}, "description": ""}
        host.profiles[name, "default"] = profile
    eve, bob = certificate("eve"), certificate("bob")
    for name, pem in (("bob", bob), ("bob", eve), ("eve@home", certificate("home"))):
        trusted = {"type": "client", "restricted": False, "projects": None, "certificate": pem, "description": "hers"}
        host.certificates[fingerprint(pem)] = {"name": name, **trusted}
    own_zones_and_scriptlet = ["PUT /1.0/projects/closed", "PUT /1.0/projects/counted", "PATCH /1.0"]
    found = await completed(host, own_zones_and_scriptlet)
    assert (
        found.text.removeprefix(TRIANGLE).replace(indented(bob), "PEM")
        == """
incus:
  projects:
    closed:
      pools: {local: 5GiB}
      networks: [overlay]
      limits: {disk: 5GiB}
      instance: {disk: 5GiB}
      profiles: {default: {devices: {nic: {network: overlay, type: nic}, root: {path: /, pool: local, type: disk}}}}
    counted:
      pools: {local: 1000000}
      networks: [overlay]
      limits: {disk: 1EiB}
      instance: {disk: 1000000}
      profiles: {default: {devices: {nic: {network: overlay, type: nic}, root: {path: /, pool: local, type: disk}}}}
  certificates:
    bob:
      certificate: |
PEM
      projects: all
"""
    )
    assert omitted(found) == {
        "user.owner of the project closed": "the topology has no key for it",
        "user.user-data of the default profile of the project closed": (
            "it may contain a secret, which must not be written to the topology file"
        ),
        "the project open": "it is not restricted, and the topology supports only restricted projects",
        "user.user-data of the default profile of the project counted": (
            "it may contain a secret, which must not be written to the topology file"
        ),
        "user.user-data of the default profile of the project boundless": (
            "it may contain a secret, which must not be written to the topology file"
        ),
        "the project boundless": "a bootstrap would change limits.disk to 1EiB",
        f"the certificate {fingerprint(eve)[:12]} of bob": (
            "its name is not unique; rename it with `incus config trust edit`"
        ),
        "the description of the certificate bob": "the topology has no key for it",
        "the description of the certificate eve@home": "the topology has no key for it",
        "incus.certificates.eve@home": (
            "a name like 'remote' (up to 63 letters, digits, underscores and hyphens, starting with a letter) "
            "expected; found 'eve@home'"
        ),
    }


async def test_what_a_bootstrap_would_change_is_written_on_request():
    host, mesh = Tenancy(), topology({**SHOP, "instance": {"disk": "1GiB"}})
    await apply(mesh, host)
    del host.projects["shop"]["config"]["limits.disk"]
    host.projects["shop"]["description"] = "hers"
    disk = {"type": "disk", "source": "share", "environment.PASS": "word"}
    host.profiles["shop", "backup"] = {"name": "backup", "config": {}, "devices": {"share": disk}, "description": ""}
    cluster = cluster_of(mesh, {node.name: host for node in mesh.nodes})
    found = await imported(EXISTING, cluster, TRIANGLE)
    assert "the project shop" in omitted(found)
    assert found.added == ("incus.authorization",)
    found = await imported(EXISTING, cluster, TRIANGLE, changes=True)
    assert {"incus.projects.shop", "incus.certificates.alice"} < set(found.added)
    assert set(omitted(found)) == {
        "the description of the project shop",
        "the device share of the profile backup of the project shop",
    }
    assert await apply(found.topology, host) == ["PUT /1.0/projects/shop"]


async def test_networks_of_a_project_are_written_with_it():
    host = Tenancy()
    own = {"lan": {"address": "10.20.9.1/24", "nat": False}, "dmz": {"uplink": "PUBLIC"}}
    await apply(topology({"pools": ["local"], "uplinks": ["UPLINK", "PUBLIC"], "own_networks": own}), host)
    text = TRIANGLE + "incus: {networks: {PUBLIC: {type: physical, nic: eth4}}}\n"
    cluster = cluster_of(topology(), {node.name: host for node in topology().nodes})
    found = await imported(EXISTING, cluster, text)
    assert "own_networks: {lan: {address: 10.20.9.1/24, nat: false}, dmz: {uplink: PUBLIC}}" in found.text
    assert omitted(found) == {}
    assert await apply(found.topology, host) == []


def fingerprint(pem):
    return CertificateSection(certificate=pem).fingerprint

import pytest

from meshctl.errors import RefusedError
from meshctl.roles.incus_projects import wanted
from meshctl.roles.incus_projects.role import IncusProjectsRole
from tests.clusters import cluster_of
from tests.fakes.incus_tenancy import Tenancy
from tests.roles import golden
from tests.roles.incus_projects.tenants import ALICE, RENEWED, SHOP, apply, topology


@pytest.fixture
async def host() -> Tenancy:
    """Return an Incus that has the project `shop` and its certificate."""
    host = Tenancy()
    await apply(topology(), host)
    return host


async def test_without_tenants_nothing_is_asked() -> None:
    host = Tenancy()
    assert await apply(golden.topology("triangle"), host) == []
    assert host.queried == []


async def test_a_project_sees_what_it_names_and_nothing_else() -> None:
    host = Tenancy(pools=["local", "remote", "made-by-hand"])
    changed = await apply(topology(), host)
    assert [line.split("?")[0] for line in changed] == [
        "POST /1.0/projects",
        "PUT /1.0/profiles/default",
        "POST /1.0/certificates",
        "PATCH /1.0",
    ]
    config = host.projects["shop"]["config"]
    assert config["limits.disk"] == str(
        (5 + 100) << 30
    )  # The total enforces the pools' limits, and has room for images.
    pools = {key.removeprefix("limits.disk.pool."): value for key, value in config.items() if ".pool." in key}
    assert pools == {"local": "5GiB", "remote": "0", "made-by-hand": "0"}
    assert (config["restricted"], config["restricted.networks.access"]) == ("true", "overlay")
    assert [key for key, value in config.items() if value == "allow"] == ["restricted.snapshots"]
    (trusted,) = host.certificates.values()
    assert (trusted["restricted"], trusted["projects"]) == (True, ["shop"])


async def test_a_project_has_networks_of_its_own() -> None:
    host, own = Tenancy(), {"lan": {"address": "10.20.0.1/24"}, "dmz": {"uplink": "PUBLIC", "nat": False}}
    project = {"pools": ["local"], "uplinks": ["UPLINK", "PUBLIC"], "own_networks": own}
    changed = await apply(topology(project), host)
    assert [line.split("?")[0].rpartition("/")[2] for line in changed[:4]] == ["projects", *2 * ["networks"], "default"]
    assert {name: one["config"]["network"] for (_, name), one in host.networks.items()} == {
        "lan": "UPLINK",
        "dmz": "PUBLIC",
    }
    assert host.profiles["shop", "default"]["devices"]["eth0"]["network"] == "lan"
    project["own_networks"] = {"lan": {"address": "10.20.9.1/24"}}
    assert await apply(topology(project), host) == ["PATCH /1.0/networks/lan?project=shop"]


async def test_a_certificate_for_several_projects() -> None:
    everywhere = {"alice": {"certificate": ALICE, "projects": ["shop", "bakery"]}}
    host = Tenancy()
    await apply(topology(projects={"shop": SHOP, "bakery": SHOP}, certificates=everywhere), host)
    assert await apply(topology(projects={"shop": SHOP, "bakery": SHOP}, certificates=everywhere), host) == []


def test_an_instance_without_options_fits(host: Tenancy) -> None:
    """Incus wants to know the memory and disk of each, where the project has a limit for all."""
    profile = host.profiles["shop", "default"]
    assert profile["config"] == {"limits.memory": "1GiB"}
    assert profile["devices"] == {
        "root": {"type": "disk", "path": "/", "pool": "local", "size": "10GiB"},
        "eth0": {"type": "nic", "name": "eth0", "network": "overlay"},
    }


async def test_a_moved_limit_is_one_change(host: Tenancy) -> None:
    assert await apply(topology(SHOP | {"pools": {"local": "9GiB"}}), host) == ["PUT /1.0/projects/shop"]
    assert host.projects["shop"]["config"]["limits.disk.pool.local"] == "9GiB"


async def test_what_is_no_longer_allowed_is_closed(host: Tenancy) -> None:
    await apply(topology({"pools": ["remote"]}), host)
    config = host.projects["shop"]["config"]
    assert config["limits.disk.pool.local"] == "0"
    assert "limits.disk.pool.remote" not in config
    assert "limits.memory" not in config
    assert config["restricted.snapshots"] == "block"
    assert config["restricted.devices.nic"] == "block"
    devices = host.profiles["shop", "default"]["devices"]
    assert [one.get("pool") for one in devices.values()] == ["remote"]


async def test_a_project_moves_to_another_network_with_its_profile(host: Tenancy) -> None:
    await apply(topology(SHOP | {"networks": ["lan"]}), host)
    assert host.projects["shop"]["config"]["restricted.networks.access"] == "lan"
    assert host.profiles["shop", "default"]["devices"]["eth0"]["network"] == "lan"


async def test_the_tenants_own_changes_of_his_profile_stay(host: Tenancy) -> None:
    own = host.profiles["shop", "default"]
    own["config"]["limits.memory"] = "2GiB"
    own["devices"]["eth0"]["name"] = "lan0"
    own["devices"]["root"]["size"] = "1GiB"
    assert await apply(topology(), host) == []


async def test_a_pool_made_by_hand_is_closed_to_projects_that_were_there(host: Tenancy) -> None:
    host.pools.append("new")
    assert await apply(topology(), host) == ["PUT /1.0/projects/shop"]
    assert host.projects["shop"]["config"]["limits.disk.pool.new"] == "0"


async def test_a_new_certificate_takes_the_place_of_the_old_one(host: Tenancy) -> None:
    (old,) = host.certificates
    by_hand = {"name": "alice", "type": "client", "description": "", "restricted": False, "projects": []}
    host.certificates["f00"] = by_hand
    changed = await apply(topology(text=RENEWED), host)
    assert changed == ["POST /1.0/certificates", f"DELETE /1.0/certificates/{old}", "PATCH /1.0"]
    assert host.certificates["f00"] == by_hand


async def test_access_that_was_widened_by_hand_is_taken_back(host: Tenancy) -> None:
    (fingerprint,) = host.certificates
    host.certificates[fingerprint] |= {"restricted": False, "projects": []}
    host.projects["shop"]["config"]["restricted.containers.privilege"] = "allow"
    cluster = cluster_of(topology(), dict.fromkeys(("node1", "node2", "node3"), host))
    assert [problem.what for problem in await IncusProjectsRole(topology()).verify(cluster)] == [
        "the setting restricted.containers.privilege of the project shop differs from the topology",
        f"the setting restricted of the certificate alice {fingerprint} differs from the topology",
        f"the setting projects of the certificate alice {fingerprint} differs from the topology",
    ]
    assert len(await apply(topology(), host)) == 2


async def test_a_missing_file_is_refused_unless_incus_has_the_certificate() -> None:
    host = Tenancy()
    with pytest.raises(RefusedError, match=r"alice\.crt not found"):
        await apply(topology(text="alice.crt"), host)
    assert host.ran == []
    await apply(topology(), host)
    assert await apply(topology(text="alice.crt"), host) == []


async def test_a_project_that_is_no_longer_named_stays_and_is_told(host: Tenancy) -> None:
    *made, note = await apply(topology(projects={}, certificates={}, profiles={"web": {}}), host)
    assert made == ["POST /1.0/profiles?project=default", "PATCH /1.0"]
    assert "no longer has the project shop" in note


async def test_profiles_of_the_topology() -> None:
    host = Tenancy()
    web = {"config": {"cluster.evacuate": "stop"}, "devices": {}}
    shop = SHOP | {"profiles": {"db": web, "default": {"config": {"boot.autostart": True}}}}
    await apply(topology(shop, profiles={"web": web}), host)
    assert host.profiles["default", "web"]["config"]["cluster.evacuate"] == "stop"
    assert host.profiles["shop", "db"]["config"]["cluster.evacuate"] == "stop"
    assert host.profiles["shop", "default"]["config"]["boot.autostart"] == "true"


def test_networks_of_its_own() -> None:
    project = topology({"pools": ["local"], "uplinks": ["UPLINK"]}).incus.projects["shop"]
    config = wanted.settings(project, ["local"])
    assert (config["features.networks"], config["restricted.networks.uplinks"]) == ("true", "UPLINK")
    assert (config["restricted.devices.nic"], config["restricted.networks.access"]) == ("managed", "")


async def test_groups_come_before_the_projects_that_are_kept_to_them():
    host, shop = Tenancy(), {**SHOP, "groups": ["gpu"]}
    made = await apply(topology(shop, groups={"gpu": ["node2", "node1"]}), host)
    assert made[:2] == ["POST /1.0/cluster/groups", "POST /1.0/projects"]
    host.groups["gpu"]["config"] = own = {"instances.vm.cpu.x86_64.baseline": "kvm64"}
    assert await apply(topology(shop, groups={"gpu": ["node2", "node3"]}), host) == ["PUT /1.0/cluster/groups/gpu"]
    assert host.groups["gpu"]["config"] == own


async def test_a_project_stays_in_its_groups_until_the_file_lets_it_out():
    host = Tenancy()
    await apply(topology({**SHOP, "groups": ["default"]}), host)
    assert await apply(topology(), host) == []
    assert await apply(topology({**SHOP, "groups": []}), host) == ["PUT /1.0/projects/shop"]
    assert "restricted.cluster.groups" not in host.projects["shop"]["config"]


async def test_a_project_gets_the_addresses_that_are_granted_and_loses_them_with_the_key() -> None:
    host = Tenancy(uplinks={"UPLINK": {"ipv4.routes": "192.0.2.0/24"}})
    project = {"pools": ["local"], "uplinks": ["UPLINK"]}
    await apply(topology(project | {"addresses": ["203.0.113.50"]}), host)
    assert host.projects["shop"]["config"]["restricted.networks.subnets"] == "UPLINK:0.0.0.0/32,UPLINK:203.0.113.50/32"
    assert host.uplinks["UPLINK"] == {"ipv4.routes": "203.0.113.50/32,0.0.0.0/32,192.0.2.0/24"}
    await apply(topology(project), host)
    assert host.projects["shop"]["config"]["restricted.networks.subnets"] == "UPLINK:0.0.0.0/32"

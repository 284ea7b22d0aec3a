"""`migration.stateful` leaves a tenant's default profile, in a bootstrap and in a restore, and its machines keep it."""

import pytest

from meshctl.agent.instances import moving
from meshctl.backup.incus.catalog import Item
from meshctl.backup.incus.stateful import without_inheritance
from meshctl.host.base import Result
from meshctl.services.incus.virtualization import STATEFUL
from tests.fakes.incus_daemons import IncusDaemons
from tests.fakes.incus_tenancy import Tenancy
from tests.roles.incus_projects.tenants import SHOP, apply, topology

LIVE = {STATEFUL: "true"}


class TenancyWithDatabase(Tenancy):
    """A host whose SQL goes to the database of `daemons`."""

    def __post_init__(self):
        self.daemons = IncusDaemons()

    def _sql(self, argv):
        return Result(tuple(argv), 0, self.daemons.internal_sql(argv[argv.index("-d") + 1]), "")

    async def query(self, argv, **more):
        return self._sql(argv) if argv[-1] == "/internal/sql" else await super().query(argv, **more)

    async def run(self, argv, **more):
        return self._sql(argv) if argv[-1] == "/internal/sql" else await super().run(argv, **more)


async def earlier_cluster(project):
    """Return a host on which the default profile of `shop` has the key, as release 0.4.0 left it."""
    host = TenancyWithDatabase()
    await apply(topology(project), host)
    host.profiles["shop", "default"]["config"] |= LIVE
    daemons = host.daemons
    daemons.add_project("shop")
    daemons.add("box", "node1", project="shop")
    daemons.add("fixed", "node1", project="shop", vm=True, config={STATEFUL: "false"})
    for name, owner in (("live", "shop"), ("owners", "default")):
        daemons.add(name, "node1", project=owner, vm=True)
    daemons.sql(
        f"DELETE FROM instances_config WHERE key = '{STATEFUL}' AND value = 'true'",  # noqa: S608
        f"INSERT INTO profiles_config VALUES (1, '{STATEFUL}', 'true')",  # noqa: S608
    )
    return host


async def test_only_the_machines_that_inherited_the_key_get_it():
    host = await earlier_cluster(SHOP)
    assert "PUT /1.0/profiles/default?project=shop" in await apply(topology(), host)
    assert STATEFUL not in host.profiles["shop", "default"]["config"]
    host.daemons.sql("DELETE FROM profiles_config")
    own = {
        one.name: one.config[STATEFUL]
        for one in moving.read_inventory(host.daemons).instances
        if STATEFUL in one.config
    }
    assert own == {"live": "true", "fixed": "false"}


@pytest.mark.parametrize("more", [{"allow": ["containers.lowlevel"]}, {"profiles": {"default": {"config": LIVE}}}])
async def test_a_key_that_the_topology_permits_or_sets_stays(more):
    host = await earlier_cluster(SHOP | more)
    assert await apply(topology(SHOP | more), host) == []


def saved(kind, name, project="shop", **body):
    return Item(kind, project, f"{kind}s", name, {"config": {"limits.cpu": "1"}} | body)


@pytest.mark.parametrize(
    ("item", "restrictions", "config"),
    [
        (saved("profile", "default", config=LIVE), {"restricted": "true"}, {}),
        (saved("profile", "default", config=LIVE), {}, LIVE),
        (
            saved("profile", "default", config=LIVE),
            {"restricted": "true", "restricted.containers.lowlevel": "allow"},
            LIVE,
        ),
        (saved("profile", "machines", config=LIVE), {"restricted": "true"}, LIVE),
        (saved("profile", "default", "default", config=LIVE), {"restricted": "true"}, LIVE),
        (
            saved("instance", "vm", type="virtual-machine", config={}, expanded_config=LIVE),
            {"restricted": "true"},
            LIVE,
        ),
        (saved("instance", "vm", type="virtual-machine", config={}, expanded_config={}), {"restricted": "true"}, {}),
        (saved("instance", "box", type="container", config={}, expanded_config=LIVE), {"restricted": "true"}, {}),
    ],
)
async def test_a_restore_moves_the_key_only_in_a_restricted_project(item, restrictions, config):
    host = Tenancy(projects={item.project: {"config": restrictions}})
    assert (await without_inheritance(host, item)).body["config"] == config

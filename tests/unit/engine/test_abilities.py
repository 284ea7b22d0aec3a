"""What roles offer beside their own contract: a record in a module, found by its type."""

import importlib
import sys

import pytest

import meshctl.roles
from meshctl.contract.backup import Backup
from meshctl.contract.condition import Status
from meshctl.contract.maintenance import Maintenance
from meshctl.contract.membership import Membership
from meshctl.contract.recovery import Recovery
from meshctl.contract.removal import Removal
from meshctl.contract.upgrade import Upgrade
from meshctl.engine.abilities import offered, providers
from meshctl.engine.discovery import discover
from meshctl.errors import UsageError
from tests.roles import golden

KINDS = (Maintenance, Backup, Status, Membership, Recovery, Removal, Upgrade)
TRIANGLE = golden.topology("triangle")


@pytest.fixture
def write(tmp_path):
    """Writes modules of a role that lies outside of meshctl."""
    folder = tmp_path / "old"
    folder.mkdir()
    (folder / "__init__.py").touch()
    meshctl.roles.__path__.append(str(tmp_path))
    yield lambda name, text: (folder / f"{name}.py").write_text(text)
    meshctl.roles.__path__.remove(str(tmp_path))
    for name in [name for name in sys.modules if name.startswith("meshctl.roles.old")]:
        del sys.modules[name]


def test_a_role_from_outside_is_ordered_by_what_it_needs_and_uses(write):
    write(
        "role",
        """
from meshctl.contract.role import Role

class Old(Role):
    name = "old"
    summary = "a role from outside"
    needs = frozenset({"frr"})

    async def verify(self, cluster):
        return []
""",
    )
    write(
        "maintenance",
        """
from meshctl.contract.maintenance import Maintenance

async def drain(node, host, cluster): ...

MAINTENANCE = Maintenance(uses=frozenset({"incus"}), drain=drain)
""",
    )
    found = providers([role(TRIANGLE) for role in discover().values()], Maintenance)
    (old,) = (provider for provider in found if provider.name == "old")
    assert old.offers.drain
    assert old.offers.restore is None
    assert old.below >= {"frr", "incus", "ovn"}


def test_a_module_that_offers_nothing_is_an_error(write):
    write("maintenance", "async def drain(node, host, cluster): ...")
    with pytest.raises(UsageError, match=r"old\.maintenance defines no Maintenance"):
        offered("old", Maintenance)


@pytest.mark.parametrize("kind", KINDS)
def test_every_module_of_that_name_states_a_record(kind):
    for name in discover():
        if importlib.util.find_spec(f"meshctl.roles.{name}.{kind.module}"):
            module = importlib.import_module(f"meshctl.roles.{name}.{kind.module}")
            assert [type(value) for value in vars(module).values()].count(kind) == 1, module.__name__

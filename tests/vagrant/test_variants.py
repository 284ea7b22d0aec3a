"""A cluster is built on bonded cables, and on a management network that is a VLAN."""

import pytest

from tests.vagrant.machines import MARKS, running_machines

pytestmark = MARKS


@pytest.mark.parametrize(("variant", "kind"), [("bonded", "bond"), ("vlan", "vlan")])
def test_bootstrap_works_on_the_links_of_a_variant(variant, kind, record_testsuite_property):
    with running_machines(variant) as machines:
        machines.bootstrap()
        record_testsuite_property("incus", machines.incus_version())
        for name in machines.names:
            assert "LOWER_UP" in machines.on(name, "ip", "-br", "link", "show", "type", kind)
            assert machines.logical_volumes(name)

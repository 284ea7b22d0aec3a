"""Incus may lose one of two simultaneous changes to its configuration, such as the client certificate for OVN."""

import pytest

from meshctl.roles.incus_network.role import IncusNetworkRole
from meshctl.roles.incus_projects.role import IncusProjectsRole
from meshctl.roles.incus_storage.role import IncusStorageRole
from meshctl.roles.instances.role import InstancesRole
from meshctl.roles.smoke.role import SmokeRole


@pytest.mark.parametrize("other", [IncusNetworkRole, IncusStorageRole, IncusProjectsRole, SmokeRole])
def test_the_role_never_runs_beside_another_that_configures_incus(other):
    assert other.name in InstancesRole.needs or InstancesRole.name in other.needs

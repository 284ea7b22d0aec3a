"""The edit of a profile neither destroys the keys of a TPM, nor repeats a first boot unless that is accepted."""

from dataclasses import replace

import pytest

from meshctl.errors import RefusedError
from tests.fakes.incus_tenancy import Tenancy
from tests.roles.incus_projects.tenants import SHOP, apply, edit, topology

KEY = "cloud-init.user-data"
TPM = {"type": "tpm"}
PLACES = [("default", "web"), ("shop", "default")]


def with_profile(project, name, profile):
    return (
        topology(profiles={name: profile}) if project == "default" else topology(SHOP | {"profiles": {name: profile}})
    )


@pytest.mark.parametrize(("project", "name"), PLACES)
@pytest.mark.parametrize("config", [{KEY: "#!new"}, {}], ids=["changed", "deleted"])
async def test_other_user_data_for_a_running_instance_needs_the_accepted_risk(project, name, config):
    host, before = Tenancy(), with_profile(project, name, {"config": {KEY: "#!old"}})
    await apply(before, host)
    profile = host.profiles[project, name]
    profile["used_by"] = ["/1.0/instances/db"]
    expanded = {"expanded_config": profile["config"], "expanded_devices": profile["devices"]}
    host.instances = [
        {"name": "db", "project": project, "status": "Running", "profiles": [name], "config": {}, **expanded}
    ]
    after = with_profile(project, name, {"config": config})
    with pytest.raises(RefusedError, match=r"through a profile would make cloud-init repeat the first boot of \S*db"):
        await edit(host, before, after)
    await edit(host, before, replace(after, accept=("repeated-first-boot",)))
    assert host.profiles[project, name]["config"].get(KEY) == config.get(KEY)


@pytest.mark.parametrize(("project", "name"), PLACES)
async def test_a_deleted_tpm_stays_in_the_profile(project, name):
    host, before = Tenancy(), with_profile(project, name, {"devices": {"tpm": TPM, "gpu": {"type": "gpu"}}})
    await apply(before, host)
    await edit(host, before, with_profile(project, name, {}))
    assert {"tpm", "gpu"} & host.profiles[project, name]["devices"].keys() == {"tpm"}

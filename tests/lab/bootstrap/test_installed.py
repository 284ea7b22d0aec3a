"""A pipx installation, away from the repository, boots a lab and bootstraps a role from another package."""

import pytest

from tests.installation import install_with_pipx, write_role_package

pytestmark = [pytest.mark.lab, pytest.mark.long]


def test_an_installed_meshctl_bootstraps_an_installed_role(tmp_path):
    user, meshctl = install_with_pipx(tmp_path), "meshctl --lab=installed"
    write_role_package(tmp_path)
    user.ok("pipx inject meshctl ./motd; meshctl init --example triangle --out my.yaml")
    without_tools = user.call(f"PATH=$PWD/bin {meshctl} lab up my.yaml")
    assert without_tools.returncode
    assert "apt-get install" in without_tools.stderr
    try:
        user.ok(f"{meshctl} lab up my.yaml; {meshctl} bootstrap my.yaml --yes --only motd")
        login = user.ok(f"echo exit | script -qec '{meshctl} lab ssh my.yaml node2' /dev/null")
        assert "node2 belongs to the cluster triangle." in login
        user.ok(f"{meshctl} plan my.yaml --only motd")
    finally:
        user.ok(f"{meshctl} lab down my.yaml")

"""The wheel is complete, and roles from other packages are treated like meshctl's own."""

import subprocess
import sys
import zipfile

import pytest
from packaging.requirements import Requirement

from meshctl import __version__
from meshctl.contract.removal import Removal
from meshctl.contract.role_packages import external_roles, role_names
from meshctl.engine.abilities import offered
from meshctl.engine.discovery import discover
from meshctl.errors import UsageError
from meshctl.roles.timers import program
from tests.installation import ROOT, build_wheel, write_role_package


def test_the_wheel_has_roles_examples_and_the_man_page(tmp_path):
    with zipfile.ZipFile(build_wheel(tmp_path)) as wheel:
        names = set(wheel.namelist())
    assert {f"meshctl/examples/{file.name}" for file in ROOT.glob("topologies/*.*")} <= names
    assert {f"meshctl/{file.relative_to(ROOT)}" for file in ROOT.glob("roles/*/templates/*")} <= names
    assert f"meshctl-{__version__}.data/data/share/man/man1/meshctl.1" in names


@pytest.fixture
def package(tmp_path, monkeypatch):
    site = write_role_package(tmp_path)
    (info := site / "meshctl_motd-1.0.dist-info").mkdir()
    requires = "Requires-Dist: pluggy~=1.0\nRequires-Dist: absent; extra == 'test'\n"
    (info / "METADATA").write_text(f"Name: meshctl-motd\nVersion: 1.0\n{requires}")
    (info / "entry_points.txt").write_text("[meshctl.roles]\nmotd = meshctl_motd\n")
    monkeypatch.syspath_prepend(site)
    external_roles.cache_clear()
    yield site / "meshctl_motd"
    external_roles.cache_clear()
    for name in [name for name in sys.modules if name.startswith("meshctl_motd")]:
        del sys.modules[name]


def test_a_packaged_role_is_found_with_its_abilities(package):
    (package / "removal.py").write_text("from meshctl.roles.frr.removal import REMOVAL\n")
    assert "motd" in discover()
    assert role_names() == list(discover())
    assert isinstance(offered("motd", Removal), Removal)


@pytest.mark.parametrize(
    ("old", "new", "reason"),
    [("PATH =", "PATH = =", "SyntaxError"), ("meshctl.host", "absent", "absent"), ('"motd"', '"frr"', "named 'frr'")],
)
def test_a_broken_package_is_named(package, old, new, reason):
    (package / "role.py").write_text((package / "role.py").read_text().replace(old, new))
    with pytest.raises(UsageError, match=f"meshctl-motd .*{reason}"):
        discover()


def test_the_copy_for_timers_has_the_role_and_its_dependencies(package, tmp_path):
    for name, content in program._sources().items():
        (tmp_path / "host" / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / "host" / name).write_bytes(content)
    script = "from meshctl.engine.discovery import discover; print(discover()['motd'].__module__)"
    assert subprocess.check_output([sys.executable, "-c", script], cwd=tmp_path / "host") == b"meshctl_motd.role\n"
    assert not (tmp_path / "host/meshctl/examples").exists()
    assert {Requirement(line).name for line in program._libraries()} & {"pluggy", "absent", "pip"} == {"pluggy"}

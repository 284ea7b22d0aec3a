"""No unit, hook or script that meshctl installs depends on the language of the host.

Services named `meshctl-*` get the C locale from one drop-in. Every other program must set the locale itself.
"""

import re
from functools import cache
from pathlib import Path

from meshctl.engine.discovery import roles_of
from meshctl.roles.system.unit_locale import DROP_IN
from meshctl.topology import load

from .golden import TOPOLOGIES

ROOT = TOPOLOGIES.parent
OWN_SERVICE = re.compile(r"/etc/systemd/system/meshctl-[^/]*\.service")
SETS_LOCALE = re.compile(r"^(export |Environment=).*\bLC_ALL=C$", re.MULTILINE)
STARTED_OTHERWISE = {
    "/usr/local/lib/meshctl/ceph-ask": "meshctl runs it over SSH, and the agents run it in their services",
    "/usr/local/lib/meshctl/ceph-volume": "meshctl runs it over SSH",
    "/usr/local/lib/meshctl/floating-check": "keepalived runs it in meshctl-floating.service",
}
"""Scripts that get the C locale although no unit file names them."""
DEPENDS_ON_LANGUAGE = re.compile(
    r"\b([gm]?awk|sort|comm|join|seq|printf|ls|df|du|free|ps|stat|tr|date(?! \+%s))\s|\[[a-zA-Z]-[a-zA-Z]"
)
"""Programs whose numbers, order or output follow the locale, and ranges of letters, which follow its order."""


@cache
def installed_files():
    """Return the path, mode and text of every file that a role renders for one of the example topologies."""
    topologies = [load(path) for path in sorted(TOPOLOGIES.glob("*.yaml"))]
    return {
        (path, file.mode, file.content.decode(errors="replace"))
        for topology in topologies
        for role in roles_of(topology)
        for path, file in role.render(topology.nodes[0]).items()
    }


def templates(pattern):
    """Return the text of the templates that match, including those that a role renders only for some hosts."""
    texts = {str(path.relative_to(ROOT)): path.read_text() for path in ROOT.glob("roles/*/templates/*")}
    return {name: text for name, text in texts.items() if re.search(pattern, text, re.MULTILINE)}


def dependent_commands(text):
    """Return the commands of a script or unit that follow the locale, unless the text sets the locale itself."""
    code = re.sub(r"^\s*(# |Description=).*$", "", text, flags=re.MULTILINE)
    return [] if SETS_LOCALE.search(code) else [match[0].strip() for match in DEPENDS_ON_LANGUAGE.finditer(code)]


def test_the_drop_in_sets_the_locale_of_every_service():
    (drop_in,) = {text for path, _, text in installed_files() if path == DROP_IN}
    assert SETS_LOCALE.search(drop_in)
    assert Path(DROP_IN).parent == Path("/etc/systemd/system/meshctl-.service.d")
    services = {path for path, _, _ in installed_files() if path.endswith(".service")}
    assert services
    assert {path for path in services if not OWN_SERVICE.fullmatch(path)} == set(), "name the service meshctl-*"


def test_scripts_that_other_programs_start_do_not_depend_on_the_language():
    in_own_services = "".join(text for path, _, text in installed_files() if OWN_SERVICE.fullmatch(path))
    scripts = {
        path: text
        for path, mode, text in installed_files()
        if mode & 0o100 and path not in in_own_services and path not in STARTED_OTHERWISE
    }
    hooks = templates(r"\A#!")
    assert scripts
    assert hooks
    found = {name: dependent_commands(text) for name, text in (scripts | hooks).items()}
    assert {name: commands for name, commands in found.items() if commands} == {}, "add `export LC_ALL=C`"


def test_commands_in_the_units_of_packages_do_not_depend_on_the_language():
    drop_ins = [(path, text) for path, _, text in installed_files() if ".service.d/" in path]
    assert drop_ins
    assert {path: commands for path, text in drop_ins if (commands := dependent_commands(text))} == {}


def test_transient_units_have_names_that_the_drop_in_matches():
    sources = [*ROOT.glob("roles/**/*.py"), *ROOT.glob("roles/**/*.sh")]
    for package in ("agent", "backup", "certify", "host", "operations", "services"):
        sources += [*ROOT.glob(f"meshctl/{package}/**/*.py"), *ROOT.glob(f"meshctl/{package}/**/*.sh")]
    starters = {path.name: text for path in sources if re.search(r'systemd-run("| -)', text := path.read_text())}
    unnamed = {name for name, text in starters.items() if not ("--unit=" in text and '"meshctl-' in text)}
    assert unnamed == {"shutdown.py"}, "only the unit that runs `systemctl poweroff` needs no name and no locale"


def test_the_check_recognises_the_script_that_steps_the_clock():
    script = (ROOT / "roles/system/step-clock.sh").read_text()
    assert dependent_commands(script) == ["awk"]
    assert dependent_commands(f"export LC_ALL=C\n{script}") == []

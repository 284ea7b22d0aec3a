"""How sources of packages are read, with this machine's apt and repositories in folders."""

import fcntl
import subprocess
import threading
from pathlib import Path

import pytest

from meshctl.roles.system.role import System
from meshctl.services import apt
from tests.roles import golden

APT_GET = """#!/bin/sh
exec /usr/bin/apt-get -o Dir="$MESHCTL_ROOT/" -o Dir::State::status=/dev/null \\
    -o Dir::Bin::methods=/usr/lib/apt/methods -o APT::Sandbox::User=root -o Debug::NoLocking=1 "$@"
"""
SHOW = b"""
refresh
echo "$unread" | sed '/^$/d'
apt-get -s install tool | grep '^Inst '
"""


@pytest.fixture
def root(tmp_path: Path) -> Path:
    """A system that gets `tool` from a folder."""
    for folder in ("bin", "run", "repository", "etc/apt/sources.list.d", "var/lib/apt/lists/partial", "var/cache/apt"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "bin/apt-get").write_text(APT_GET)
    (tmp_path / "bin/apt-get").chmod(0o755)
    package = "Package: tool\nVersion: 1\nArchitecture: all\nFilename: tool.deb\nSize: 1\nSHA256: 00\n"
    (tmp_path / "repository/Packages").write_text(package)
    source(tmp_path, "debian.sources", f"Types: deb\nURIs: file:{tmp_path}/repository\nSuites: ./\nTrusted: yes\n")
    return tmp_path


def source(root: Path, name: str, text: str) -> None:
    (root / "etc/apt/sources.list.d" / name).write_text(text)


def read(root: Path) -> list[str]:
    """What could not be read, and then what would be installed."""
    environment = {"PATH": f"{root}/bin:/usr/sbin:/usr/bin:/sbin:/bin", "MESHCTL_ROOT": str(root)}
    done = subprocess.run(["sh"], input=apt.LISTS + SHOW, env=environment, capture_output=True, check=False, timeout=60)
    return done.stdout.decode().splitlines()


def test_readable_sources_are_left_alone(root: Path) -> None:
    assert read(root) == ["Inst tool (1 localhost [all])"]
    assert not any((root / "run").glob("meshctl-sources*"))


def test_a_file_that_apt_does_not_understand_is_left_out_and_named(root: Path) -> None:
    source(root, "old.list", "deb https://old.example.org\n")
    source(root, "rival.list", f"deb [trusted=no] file:{root}/repository ./\n")
    malformed, rival, install = read(root)
    assert malformed.startswith("E: /etc/apt/sources.list.d/old.list: Malformed entry 1")
    assert rival.startswith("E: /etc/apt/sources.list.d/rival.list: Conflicting values set for option Trusted")
    assert install.startswith("Inst tool")


def test_a_repository_that_is_gone_is_named(root: Path) -> None:
    source(root, "old.list", f"deb file:{root}/gone stable main\n")
    gone, install = read(root)
    assert gone == f"E: The repository 'file:{root}/gone stable Release' does not have a Release file."
    assert install.startswith("Inst tool")


def test_the_lists_are_read_when_another_apt_has_released_them(root: Path) -> None:
    (root / "bin/apt-get").write_text(APT_GET.replace(" -o Debug::NoLocking=1", ""))
    with (root / "var/lib/apt/lists/lock").open("w") as lock:
        fcntl.lockf(lock, fcntl.LOCK_EX)
        release = threading.Timer(2, fcntl.lockf, (lock, fcntl.LOCK_UN))
        release.start()
        told = read(root)
        release.join()
    assert told == ["Inst tool (1 localhost [all])"]


def test_the_pin_keeps_the_installed_version_from_everyone_but_meshctl(root: Path) -> None:
    entry = "Package: {}\nSource: {}\nVersion: {}\nArchitecture: all\n{}\n\n"
    sources = {"ovn-host": "ovn", "incus": "incus", "tool": "tool", "own": "own"}
    offered = "Filename: a.deb\nSize: 1\nSHA256: 00"
    (root / "repository/Packages").write_text("".join(entry.format(*one, 2, offered) for one in sources.items()))
    installed = "Status: install ok installed"
    (root / "status").write_text("".join(entry.format(*one, 1, installed) for one in sources.items()))
    pin = root / apt.PIN.lstrip("/")
    pin.parent.mkdir()
    triangle = golden.topology("triangle")
    pin.write_bytes(System(triangle).render(triangle.nodes[0])[apt.PIN].content)
    (pin.parent / "owner").write_text("Package: own\nPin: version 1\nPin-Priority: 900\n")

    def upgraded(options: str) -> set[str]:
        script = f"refresh; apt-get -s -o Dir::State::status={root}/status {options} upgrade".encode()
        environment = {"PATH": f"{root}/bin:/usr/bin:/bin", "MESHCTL_ROOT": str(root)}
        output = subprocess.check_output(["sh"], input=apt.LISTS + script, env=environment, timeout=60).decode()
        return {line.split()[1] for line in output.splitlines() if line.startswith("Inst ")}

    assert upgraded("") == {"tool"}
    assert upgraded('-o "$unpinned"') == {"tool", "ovn-host", "incus"}

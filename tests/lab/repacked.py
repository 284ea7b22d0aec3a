"""Another version of real packages: made from what an image has installed, with the maintainer's own scripts."""

import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

SOURCES = ("frr", "openvswitch", "ovn", "ceph", "incus")
"""All that the cluster's layers are built from."""

SCRIPTS = (
    "preinst",
    "postinst",
    "prerm",
    "postrm",
    "conffiles",
    "triggers",
    "shlibs",
    "md5sums",
    "templates",
    "config",
)
SCHEMA = re.compile(r"ovn-[ns]b\.ovsschema$")

Stanza = dict[str, str]


def repository(rootfs: Path, folder: Path, suffix: str, sources: tuple[str, ...] = SOURCES) -> dict[str, str]:
    """Make a repository that apt can read from a folder; package → version, which is the installed one and `suffix`."""
    packages = {stanza["Package"]: stanza for stanza in installed(rootfs) if source(stanza) in sources}
    newer = {stanza["Version"]: stanza["Version"] + suffix for stanza in packages.values()}
    folder.mkdir(parents=True)
    folder.chmod(0o755)
    for name, stanza in packages.items():
        pack(rootfs, folder, name, control(stanza, newer))
    index = subprocess.run(["apt-ftparchive", "packages", "."], cwd=folder, check=True, capture_output=True).stdout
    (folder / "Packages").write_bytes(index)
    return {name: newer[stanza["Version"]] for name, stanza in packages.items()}


def installed(rootfs: Path) -> Iterator[Stanza]:
    """What dpkg knows of each installed package."""
    for block in (rootfs / "var/lib/dpkg/status").read_text().split("\n\n"):
        fields = re.findall(r"^([\w-]+):((?:.*\n?)(?:^ .*\n?)*)", block, re.MULTILINE)
        stanza = {name: value.strip() for name, value in fields}
        if stanza.get("Status") == "install ok installed":
            yield stanza


def source(stanza: Stanza) -> str:
    """The source package."""
    return stanza.get("Source", stanza["Package"]).split()[0]


def control(stanza: Stanza, newer: Mapping[str, str]) -> str:
    """The package's description with its new version, and those of its sisters where it wants exactly theirs."""
    kept = {name: value for name, value in stanza.items() if name not in {"Status", "Conffiles", "Config-Version"}}
    kept["Version"] = newer[stanza["Version"]]
    text = "".join(f"{name}: {value}\n" for name, value in kept.items())
    for old, new in newer.items():
        text = text.replace(f"(= {old})", f"(= {new})")
    return text


def pack(rootfs: Path, folder: Path, name: str, description: str) -> None:
    """One package, from links to the installed files."""
    tree = folder / f"{name}.tree"
    info = rootfs / "var/lib/dpkg/info"
    listed = next(path for path in (info / f"{name}.list", info / f"{name}:amd64.list") if path.exists())
    moved = diverted(rootfs)
    for line in listed.read_text().splitlines():
        place(rootfs / moved.get(line, line).lstrip("/."), tree / line.lstrip("/."))
    (tree / "DEBIAN").mkdir(mode=0o755)
    (tree / "DEBIAN/control").write_text(description)
    for script in SCRIPTS:
        if (found := listed.with_suffix(f".{script}")).exists():
            shutil.copy2(found, tree / "DEBIAN" / script)
    subprocess.run(
        ["dpkg-deb", "--build", "-Znone", tree, folder / f"{name}.deb"], check=True, stdout=subprocess.DEVNULL
    )
    shutil.rmtree(tree)


def diverted(rootfs: Path) -> dict[str, str]:
    """Where dpkg puts packages' files whose places the lab has taken (`rbd`)."""
    lines = (rootfs / "var/lib/dpkg/diversions").read_text().splitlines()
    return {path: to for path, to, taker in zip(lines[::3], lines[1::3], lines[2::3], strict=True) if taker == ":"}


def place(old: Path, new: Path) -> None:
    """The same file, folder or link; a database's schema gets another version."""
    if old.is_symlink():
        new.symlink_to(old.readlink())
    elif old.is_dir():
        new.mkdir(exist_ok=True)
        shutil.copystat(old, new)
        shutil.chown(new, old.stat().st_uid, old.stat().st_gid)
    elif SCHEMA.search(old.name):
        schema = json.loads(old.read_text())
        first, second, third = schema["version"].split(".")
        schema["version"] = f"{first}.{second}.{int(third) + 1}"
        new.write_text(json.dumps(schema, indent=4))
    elif old.stat().st_dev == new.parent.stat().st_dev:
        os.link(old, new)
    else:
        shutil.copy2(old, new)

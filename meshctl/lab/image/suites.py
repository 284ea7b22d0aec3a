"""Write the index files of a local apt repository."""

import asyncio
from collections.abc import Mapping
from pathlib import Path

from meshctl.lab.proc import run

_SECONDS = 3600


async def package_index(repository: Path, pool: str) -> str:
    """Return the Packages index of all packages below the directory `pool`, which is relative to the repository."""
    return await run(["env", f"--chdir={repository}", "apt-ftparchive", "packages", pool], seconds=_SECONDS)


async def write_suite(repository: Path, codename: str, packages: str, fields: Mapping[str, str]) -> None:
    """Write the Packages index of one suite, and its Release file with the additional `fields`."""
    directory = repository / "dists" / codename
    architecture = (await run(["dpkg", "--print-architecture"])).strip()
    place = directory / f"main/binary-{architecture}"
    place.mkdir(parents=True)
    (place / "Packages").write_text(packages)
    fields = {**fields, "Codename": codename, "Components": "main", "Architectures": architecture}
    options = [f"-oAPT::FTPArchive::Release::{name}={value}" for name, value in fields.items()]
    text = await run(["env", f"--chdir={directory}", "apt-ftparchive", *options, "release", "."])
    await asyncio.to_thread((directory / "Release").write_text, text)

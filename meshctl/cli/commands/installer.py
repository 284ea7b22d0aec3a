# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The `installer` command, which creates boot media or cloud-init data for empty machines."""

import os
import re
import shlex
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.helptext import examples
from meshctl.cli.options import Options, node_named
from meshctl.cli.topology_path import topology_argument
from meshctl.cli.view.output import emit_json
from meshctl.cli.view.tables import columns, table
from meshctl.cli.view.wrapping import echo

if TYPE_CHECKING:
    from meshctl.installer.access import Access
    from meshctl.topology import Topology

_FILE = click.Path(path_type=Path, dir_okay=False)
_DIRECTORY = click.Path(path_type=Path, exists=True, file_okay=False, resolve_path=True)


def _check_console(_ctx: click.Context, _param: click.Parameter, value: str | None) -> str | None:
    if value is not None and not re.fullmatch(r"ttyS[0-9](,[0-9]{4,7}(n8)?)?", value):
        raise click.BadParameter("expected a serial port like ttyS0,115200")
    return value


@click.command(
    short_help="Create a USB image that installs Debian on the hosts.",
    epilog=examples(
        "installer --out media",
        "installer --out media --offline --wipe node3",
        "installer --out seeds --cloud-init",
    ),
)
@topology_argument
@click.option("--out", required=True, type=click.Path(path_type=Path, file_okay=False), help="Directory to create.")
@click.option("--offline", is_flag=True, help="Include every package that `bootstrap` installs.")
@click.option("--cloud-init", "cloud", is_flag=True, help="Write cloud-init data instead of boot media.")
@click.option("--node", "nodes", metavar="NODE", multiple=True, help="Include only this host. Can be repeated.")
@click.option("--wipe", metavar="NODE", multiple=True, help="Erase this host's used system disk without asking.")
@click.option("--ssh-key", "keys", type=_FILE, multiple=True, help="Authorize these public keys instead of yours.")
@click.option("--password-hash", "password", type=_FILE, help="Allow console logins with the hash in this file.")
@click.option("--console", metavar="PORT", callback=_check_console, help="Use a serial console, like ttyS0,115200.")
@click.option("--udebs", type=_DIRECTORY, help="Take the installer's components from here, not from the mirror.")
@click.pass_obj
def installer(
    options: Options,
    topology: Path,
    *,
    out: Path,
    offline: bool,
    cloud: bool,
    nodes: Sequence[str],
    wipe: Sequence[str],
    keys: Sequence[Path],
    password: Path | None,
    console: str | None,
    udebs: Path | None,
) -> int:
    """Create one USB image for all hosts, and the same installer as files for PXE or HTTP boot.

    Each machine gets Debian 13, its name, its management address, your SSH key, and a host key that meshctl trusts.
    The output contains the private host keys, so keep it secret. This command does not connect to the hosts.
    """
    from meshctl.installer import access, media, overlay, programs
    from meshctl.topology import load

    if options.lab is not None:
        raise click.UsageError("The hosts of a lab are already installed. Omit --lab.")
    if cloud and (offline or wipe or console or udebs):
        raise click.UsageError("--cloud-init cannot be combined with --offline, --wipe, --console or --udebs.")
    loaded = load(topology)
    wiped = {node_named(loaded, name).name for name in wipe}
    state = options.state(loaded)
    with _new_private_directory(out) as draft:
        hosts = _hosts(options, loaded, nodes, keys, access.read_password_hash(password) if password else "")
        state.ensure()
        if cloud:
            _write_seeds(loaded, hosts, draft)
        else:
            entries = overlay.entries(loaded, hosts, offline=offline, wipe=wiped)
            programs.check_programs()
            report = partial(echo, err=True)
            media.build(loaded, entries, draft, offline=offline, console=console, udebs=udebs, report=report)
        access.record_host_keys(state, hosts)
    _report(options, loaded, hosts, out, cloud=cloud)
    return 0


def _hosts(
    options: Options, topology: "Topology", names: Sequence[str], keys: Sequence[Path], password_hash: str
) -> "list[Access]":
    """Return the access to each selected host, with the same SSH settings that `bootstrap` will use."""
    from meshctl.host.identity import TOPOLOGY
    from meshctl.host.sshconfig import Login, logins, own_file, own_logins
    from meshctl.installer.access import new_access

    nodes = tuple(node_named(topology, name) for name in dict.fromkeys(names)) or topology.nodes
    if options.ssh_config is None:
        found = own_logins(own_file(), nodes, topology.ssh)
    else:
        found = logins(options.ssh_config, nodes, topology.ssh)
    return [
        new_access(node, found.get(node.name) or Login(node.management, topology.ssh, TOPOLOGY), keys, password_hash)
        for node in nodes
    ]


@contextmanager
def _new_private_directory(out: Path) -> Iterator[Path]:
    """Yield a directory that only its owner can read, and rename it to `out` if the block succeeds."""
    from tempfile import TemporaryDirectory

    from meshctl.errors import UsageError
    from meshctl.textfile import check_new

    check_new(out)
    mask = os.umask(0o077)
    try:
        with TemporaryDirectory(dir=out.parent.absolute(), prefix=f".{out.name}.") as name:
            draft = Path(name) / "out"
            draft.mkdir()
            yield draft
            (draft / ".gitignore").write_text("*\n")
            draft.rename(out)
    except OSError as error:
        advice = "Check the permissions and the free space, or choose a different path for --out."
        raise UsageError(f"{error.filename or out}: {error.strerror}", advice=advice) from error
    finally:
        os.umask(mask)


def _write_seeds(topology: "Topology", hosts: "Sequence[Access]", out: Path) -> None:
    from meshctl.installer import cloud_init

    for host in hosts:
        (out / host.node.name).mkdir()
        for name, text in cloud_init.files(topology, host).items():
            (out / host.node.name / name).write_text(text)


def _report(options: Options, topology: "Topology", hosts: "Sequence[Access]", out: Path, *, cloud: bool) -> None:
    from meshctl.installer.repository import files_in

    files = [str(file) for name, file in files_in(out).items() if name != ".gitignore"]
    secrets = ["private SSH host keys", *(["password hash"] if hosts[0].password_hash else [])]
    if options.json:
        keys = {host.node.name: host.public_key for host in hosts}
        emit_json("installer", {"cluster": topology.cluster, "files": files, "host_keys": keys, "secrets": secrets})
        return
    if cloud:
        echo(columns([[file] for file in files]))
        echo("\nGive each server its own user-data file when you create it.")
    else:
        _report_media(hosts, out)
    echo(f"When the hosts have started, run:\n  {options.line('bootstrap', topology)}")
    echo(f"\nThese files contain the {' and the '.join(secrets)}. Delete all copies after use.")


def _report_media(hosts: "Sequence[Access]", out: Path) -> None:
    from meshctl.installer.media import IMAGE, NETBOOT
    from meshctl.installer.overlay import identifiers

    rows = [
        (node.name, node.management, next(iter(identifiers(node)), "asks at the console"), node.install.disk)
        for node in (host.node for host in hosts)
    ]
    image = out / IMAGE
    echo(table([("NODE", "ADDRESS", "RECOGNISED BY", "SYSTEM DISK"), *rows]))
    echo(f"\nWrite the image ({image.stat().st_size >> 20} MiB) to a USB stick, and boot each machine from it:")
    click.echo(f"  sudo dd if={shlex.quote(str(image))} of=/dev/STICK bs=4M conv=fsync")
    echo(f"For PXE or HTTP boot, serve {out / NETBOOT} with the boot file bootnetx64.efi.")

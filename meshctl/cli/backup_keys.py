# ruff: noqa: PLC0415  (imports happen where they are needed)
"""The options and the questions that supply the keys or the passphrase of a backup."""

import sys
from pathlib import Path
from typing import TYPE_CHECKING

import click

from meshctl.cli.options import Options

if TYPE_CHECKING:
    from meshctl.backup.archives.offsite import Location
    from meshctl.backup.envelope import Envelope
    from meshctl.topology import Topology

passphrase_option = click.option(
    "--passphrase-file",
    type=click.Path(path_type=Path, dir_okay=False),
    help="Use the first line of this file as a passphrase instead of public keys. The file must have mode 0600.",
)
recipient_option = click.option(
    "--to", "recipients", multiple=True, metavar="RECIPIENT", help="Also encrypt to this age or SSH public key."
)


def envelope_of(
    options: Options, topology: "Topology | None", recipients: tuple[str, ...], file: Path | None, *, again: bool
) -> "Envelope":
    """Return the keys or the passphrase with which to encrypt or decrypt an archive.

    `again` is true for a new archive, whose passphrase must be typed twice. If neither keys nor a passphrase file are
    available, the operator is prompted. Raises UsageError if there is no terminal for the prompt.
    """
    from meshctl.backup.envelope import Envelope
    from meshctl.errors import UsageError
    from meshctl.secrets import Seal

    known = Envelope(Seal(tuple(topology.secrets.age_recipients if topology else ()), options.age_identity))
    if file:
        return Envelope(known.seal, passphrase_in(file, new=again))
    try:
        envelope = known.to(recipients)
    except ValueError as error:
        raise UsageError(str(error), advice="--to takes a public key that starts with age1 or ssh-ed25519.") from error
    if (envelope.closes and again) or (envelope.opens and not again):
        return envelope
    if not sys.stdin.isatty():
        raise UsageError(
            "the archive has no recipient (public key) and no passphrase, so it cannot be encrypted"
            if again
            else "there is no key or passphrase to decrypt the archive with",
            advice="Set secrets.age_recipients in the topology, or pass --to or --passphrase-file."
            if again
            else "Pass --age-identity or --passphrase-file.",
        )
    question = f"Passphrase for the backup of {topology.cluster}" if topology else "Passphrase"
    return Envelope(known.seal, str(click.prompt(question, hide_input=True, confirmation_prompt=again, err=True)))


def key_for(options: Options, topology: "Topology | None", archive: "Location", file: Path | None) -> "Envelope":
    """Return what decrypts an archive. Raises UsageError for a missing local archive, before any question."""
    from meshctl.errors import UsageError

    if isinstance(archive, Path) and not archive.exists():
        raise UsageError(f"{archive} can't be read: No such file or directory")
    return envelope_of(options, topology, (), file, again=False)


def passphrase_in(file: Path, *, new: bool) -> str:
    """Return the passphrase in the first line of a file.

    Raises SecretsError if other users can read the file or the line is empty. `new` is true if the passphrase will
    encrypt a new archive. In that case the passphrase must also be plain UTF-8, so that it can be typed later.
    """
    from meshctl.errors import SecretsError
    from meshctl.secrets import read_private_file

    content = read_private_file(file, "passphrase file")
    first = content.decode("utf-8", "replace").partition("\n")[0].strip()
    if new and not set("\ufeff\ufffd\0").isdisjoint(first):
        raise SecretsError(
            f"the passphrase file {file} is not plain UTF-8, so the passphrase could not be typed later",
            advice="Save the file as UTF-8 without a byte-order mark.",
        )
    if not first:
        raise SecretsError(f"{file} has no passphrase in its first line")
    return first

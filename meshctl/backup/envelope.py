"""Encrypt and decrypt backup archives in the age format, with either key pairs or a passphrase.

With key pairs, the data is streamed. `age -d` can decrypt both kinds of archive.
"""

from dataclasses import dataclass, field, replace
from typing import IO

from meshctl.errors import MeshctlError, SecretsError
from meshctl.secrets import Seal, recipient


class DamagedError(MeshctlError):
    """An archive is corrupt or incomplete."""

    exit_code = 4


@dataclass(frozen=True)
class Envelope:
    """The keys for an archive: a passphrase, or age public keys (recipients) and a private key (identity)."""

    seal: Seal
    passphrase: str | None = field(default=None, repr=False)

    @property
    def closes(self) -> bool:
        """Whether a public key or a passphrase is available for encryption."""
        return bool(self.seal.recipients) or self.passphrase is not None

    @property
    def opens(self) -> bool:
        """Whether a private key or a passphrase is available for decryption."""
        return self.passphrase is not None or self.seal.identity is not None

    def to(self, recipients: tuple[str, ...]) -> "Envelope":
        """Return a copy with additional recipients. Raises ValueError if one is not a valid age recipient."""
        for text in recipients:
            recipient(text)
        return replace(self, seal=Seal((*self.seal.recipients, *recipients), self.seal.identity))

    def encrypt(self, plain: IO[bytes], sealed: IO[bytes]) -> None:
        """Encrypt `plain` into `sealed`.

        With a passphrase, all data is held in memory, because pyrage cannot stream in that mode. Raises MeshctlError if
        `sealed` cannot be written.
        """
        import pyrage  # noqa: PLC0415  (loaded only when needed)

        try:
            if self.passphrase is not None:
                sealed.write(pyrage.passphrase.encrypt(plain.read(), self.passphrase))
            else:
                pyrage.encrypt_io(plain, sealed, [recipient(text) for text in self.seal.recipients])
        except (OSError, pyrage.EncryptError) as error:
            raise MeshctlError(
                f"the archive can't be written: {error}", advice="Check whether the disk is full."
            ) from error

    def decrypt(self, sealed: IO[bytes], plain: IO[bytes], what: str) -> None:
        """Decrypt `sealed` into `plain`. Raises SecretsError for a wrong key, and DamagedError for damaged data."""
        import pyrage  # noqa: PLC0415

        try:
            if self.passphrase is not None:
                plain.write(pyrage.passphrase.decrypt(sealed.read(), self.passphrase))
            else:
                pyrage.decrypt_io(sealed, plain, self.seal.identities(what))
        except pyrage.DecryptError as error:
            key = "this passphrase" if self.passphrase is not None else self.seal.identity
            raise SecretsError(f"{what} cannot be decrypted with {key}: {error}", advice=_advice(error)) from error
        except BrokenPipeError:  # the reader stopped early and reports its own error
            return
        except OSError as error:
            raise DamagedError(f"{what} is damaged or truncated: {error}", advice="Use a different archive.") from error


def _advice(error: Exception) -> str:
    """Return the advice for an error of pyrage, which refuses a passphrase that takes too long at the present speed."""
    if "Excessive work parameter" in str(error):
        return "This machine is too busy or too slow. Repeat the command when it is idle, or on a faster machine."
    return (
        "Run `head -c 300` on the file to see its header, which lists the accepted key types. "
        "If the header was modified, no key can decrypt the file."
    )

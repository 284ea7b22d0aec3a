"""The `shares` section, which mounts the shares of a NAS on all hosts."""

from typing import Annotated

from pydantic import Field

from meshctl.topology.section import Section, short_form
from meshctl.topology.values import LocalPath, MountOptions, ShareName, ShareSource, UserName


class Share(Section):
    """An NFS or SMB share, which appears as /mnt/meshctl/NAME. Its source can be written instead of this section."""

    source: ShareSource = Field(description="`SERVER:/PATH` for NFS, or `//SERVER/SHARE` for SMB.")
    user: UserName | None = Field(None, description="The SMB user. Default: a guest.")
    secret: LocalPath | None = Field(None, description="The file with the password of `user`.")
    options: MountOptions | None = Field(None, description="Further mount options, such as `vers=4.1`.")
    follow_links: bool = Field(
        default=False,
        description="Whether the hosts follow symbolic links on the share. Whoever can write to it can then point a "
        "guest's disk or a backup at the hosts' files.",
    )

    @property
    def kind(self) -> str:
        """The type of the file system."""
        return "cifs" if self.source.startswith("//") else "nfs"


Shares = Annotated[
    dict[ShareName, Annotated[Share, short_form("source", str | Share)]] | None,
    Field(max_length=64, description="The shares of a NAS, by names that you choose. See docs/how-to/guests.md."),
]

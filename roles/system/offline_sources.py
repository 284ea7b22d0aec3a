"""Enable Debian's sources on a host that an offline image of meshctl 0.5.0 or earlier has installed.

Those images disabled the sources, so that the host never got a security update.
"""

import asyncio

from meshctl.host.base import Host, text

DEBIAN = "/etc/apt/sources.list.d/debian.sources"
OF_IMAGE = "/etc/apt/sources.list.d/installer.sources"
_DISABLED = "Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg\nEnabled: no\n"
_ARCHIVES = 2


def enabled(sources: str) -> str:
    """Return the sources without the image's `Enabled: no`. If the owner has enabled any, they stay as they are."""
    if sources.count(_DISABLED) != _ARCHIVES:
        return sources
    return sources.replace(_DISABLED, _DISABLED.removesuffix("Enabled: no\n"))


async def enable(host: Host) -> None:
    """Enable the sources, if the host has the repository of an offline image."""
    of_image, sources = await asyncio.gather(host.read(OF_IMAGE), host.read(DEBIAN))
    if of_image and sources and enabled(sources) != sources:
        await host.put({DEBIAN: text(enabled(sources))})

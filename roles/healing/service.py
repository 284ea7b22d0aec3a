"""The agent as a run sees it from outside: its unit, and what it says of its host."""

from meshctl.host.base import Host
from meshctl.services.onhost import HEALING

UNIT = "meshctl-healing.service"


async def state(host: Host) -> tuple[str, str]:
    """A word for how the host's agent finds it, and why. Empty where none runs."""
    word, _, why = (await host.query(["cat", HEALING], ok=(0, 1))).stdout.strip().partition(" ")
    return word, why

"""The systemd unit of the healing agent, and the state that the agent reports."""

from meshctl.agent.system import HEALING
from meshctl.host.base import Host

UNIT = "meshctl-healing.service"


async def state(host: Host) -> tuple[str, str]:
    """Return the state that the host's agent reports and the reason for it, or empty strings if no agent runs."""
    word, _, why = (await host.query(["cat", HEALING], ok=(0, 1))).stdout.strip().partition(" ")
    return word, why

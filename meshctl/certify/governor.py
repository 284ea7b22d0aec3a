"""Compare Ceph's synchronous writes under the hosts' CPU governors and under the governor `performance`."""

from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from contextlib import AsyncExitStack, asynccontextmanager
from statistics import mean

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, CommandTimeout

from . import sysfs
from .facts import Governor

CPUFREQ = "/sys/devices/system/cpu/cpufreq"
PERFORMANCE = "performance"
_GOVERNOR = "scaling_governor"

_SETTINGS = (
    *(f"policy*/{name}" for name in (_GOVERNOR, "energy_performance_preference", "scaling_setspeed")),
    *(f"{parent}{name}/*" for name in ("ondemand", "conservative", "schedutil") for parent in ("", "policy*/")),
)
"""The governors, followed by the settings that the kernel may reset when a governor changes."""

Settings = Mapping[str, Mapping[str, str]]
"""The values of the files in /sys, by host name and path."""


async def compare_governor(
    cluster: Cluster, writes: Callable[[], Awaitable[float]], directory: str = CPUFREQ
) -> Governor:
    """Call `writes` before, twice during and after a switch to `performance`, so that a drift affects both alike."""
    patterns = [f"{directory}/{pattern}" for pattern in _SETTINGS]
    settings = await cluster.each(lambda _node, host: sysfs.read_settings(host, patterns))
    names = {value for own in settings.values() for value in _governors(own).values()}
    if not names:
        return Governor(missing="no host has a CPU governor that can be changed")
    others = tuple(sorted(names - {PERFORMANCE}))
    if not others:
        return Governor(missing=f"the hosts already use the governor {PERFORMANCE}")
    try:
        before = await writes()
        async with _at_full_speed(cluster, settings):
            switched = [await writes(), await writes()]
        return Governor(others, mean([before, await writes()]), mean(switched))
    except (CommandError, CommandTimeout) as error:
        return Governor(others, missing=error.message)


def _governors(settings: Mapping[str, str]) -> dict[str, str]:
    return {path: value for path, value in settings.items() if path.endswith(f"/{_GOVERNOR}")}


@asynccontextmanager
async def _at_full_speed(cluster: Cluster, settings: Settings) -> AsyncIterator[None]:
    async with AsyncExitStack() as stack:
        for name, own in settings.items():
            if wanted := {path: PERFORMANCE for path, value in _governors(own).items() if value != PERFORMANCE}:
                await stack.enter_async_context(sysfs.changed(cluster.hosts[name], "governor", wanted, original=own))
        yield

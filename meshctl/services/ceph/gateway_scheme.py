"""Decide whether the S3 gateways use TLS if the topology does not say so.

New gateways use TLS, and existing ones keep the scheme that their clients are configured for. The scheme is recorded in
Ceph, because it must outlast the gateways' hosts.
"""

import errno

from meshctl.errors import CommandError
from meshctl.host.base import Host
from meshctl.services.ceph import Command, ask, keep
from meshctl.topology.storage import GatewaySection

KEY = "meshctl/gateway-scheme"

_GET: Command = {"prefix": "config-key get", "key": KEY}

# meshctl 0.5.0 and earlier recorded no scheme, used plain HTTP by default, and created this user with the gateways.
_FIND_USER = ("rados", "--pool=default.rgw.meta", "--namespace=users.uid", "stat", "meshctl")


async def gateway_in_effect(host: Host, gateway: GatewaySection) -> GatewaySection:
    """Return the section with `tls` set to true or false. Raises CommandError if Ceph cannot tell."""
    if gateway.tls is not None:
        return gateway
    recorded = await _recorded_scheme(host)
    uses_tls = recorded == "https" if recorded else not await _has_had_gateways(host)
    return gateway.model_copy(update={"tls": uses_tls})


async def record_scheme(host: Host, gateway: GatewaySection) -> None:
    """Record the scheme of a section from `gateway_in_effect`. This must precede the creation of users."""
    if await _recorded_scheme(host) != gateway.scheme:
        await keep(host, KEY, gateway.scheme.encode(), reason=f"the gateways use {gateway.scheme}")


async def _recorded_scheme(host: Host) -> str:
    (answer,) = await ask(host, _GET, ok=(0, -errno.ENOENT))
    return answer.read(str.strip) if answer.status == 0 else ""


async def _has_had_gateways(host: Host) -> bool:
    result = await host.query(_FIND_USER, ok=(0, 1))
    if not result.ok and "No such file or directory" not in result.stderr:
        raise CommandError(host.name, result.argv, result.status, result.stderr)
    return result.ok

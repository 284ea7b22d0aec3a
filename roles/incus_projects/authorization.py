"""Install and remove the authorization scriptlet, and the settings that make Incus ask it.

A failing scriptlet rejects every network client. It is therefore checked three times: against a table of test cases, by
Incus' own compiler, and by requests in the name of real clients while a watchdog is ready to roll it back.
"""

import asyncio
import json
from collections.abc import Callable, Iterator, Mapping

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error, split
from meshctl.contract.role import Problem
from meshctl.errors import CommandError, HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.systemd import watchdog
from meshctl.topology import Topology

from . import access, probes, wanted
from .access import Table
from .tenants import Tenants, read_tenants

SETTING = "authorization.scriptlet"
ISSUER = "oidc.issuer"
ROUTES = ("authorization.client.tls-restricted", "authorization.client.oidc")
"""The settings without which Incus 7.0.2 never asks the scriptlet. Without a scriptlet, they refuse those clients."""
ADMINISTRATORS_ROUTE = "authorization.client.tls"
"""The route of unrestricted certificates, which need no scriptlet. The upgrade from Incus 6.0 sets it nevertheless."""

_ROUTING, _SCRIPTLET = "authorization_client_routing", "scriptlet"
_OPENFGA = ("openfga.api.url", "authorization.openfga.api.url")
_WATCHDOG = "authorization"


def _table(topology: Topology, there: Tenants, *, has_administrators: bool) -> tuple[Table, access.Projects]:
    """Return the access rights and project settings as they will be after the topology is applied.

    Unrestricted certificates outside the topology are included only with `has_administrators`.
    """
    replaced = wanted.replaced_certificates(topology.incus.certificates, there.certificates)
    rows = access.table(topology, (one for one in there.certificates if one not in replaced))
    rows = {who: may for who, may in rows.items() if has_administrators or may.is_listed or not may.everything}
    used = {name for may in rows.values() for name in may.use} - {wanted.DEFAULT}
    others = {name: one["config"] for name, one in there.projects.items() if name in used}
    return rows, others | {one.name: one.fields["config"] for one in wanted.projects(topology, there.pools)}


def _owners_method(there: Tenants) -> str:
    """Return the setting of an authorization method that meshctl did not set up, or "" if there is none."""
    if (scriptlet := there.config.get(SETTING)) and not scriptlet.startswith(access.HEADER):
        return SETTING
    return next((key for key in _OPENFGA if there.config.get(key)), "")


def _wants_scriptlet(topology: Topology, there: Tenants) -> bool:
    """Return whether Incus must have meshctl's scriptlet. The default for projects yields to the owner's own method."""
    incus = topology.incus
    return incus.needs_scriptlet or (incus.uses_scriptlet and not _owners_method(there))


def _scriptlet_settings(topology: Topology, there: Tenants, *, keeps_upgraded_route: bool = False) -> dict[str, str]:
    """Return the scriptlet and its routes. If they must be removed, the values are empty, which unsets them.

    With `keeps_upgraded_route`, administrators stay routed to the scriptlet if the upgrade from Incus 6.0 left them so.
    """
    routed = [key for key in (*ROUTES, ADMINISTRATORS_ROUTE) if there.config.get(key) == _SCRIPTLET]
    if not _wants_scriptlet(topology, there):
        return {} if _owners_method(there) == SETTING else dict.fromkeys([SETTING, *routed], "")
    if _ROUTING not in there.extensions:
        return {SETTING: access.scriptlet(*_table(topology, there, has_administrators=True))}
    is_kept = keeps_upgraded_route and ADMINISTRATORS_ROUTE in routed
    text = access.scriptlet(*_table(topology, there, has_administrators=is_kept))
    return {SETTING: text, **dict.fromkeys([] if is_kept else routed, ""), **dict.fromkeys(ROUTES, _SCRIPTLET)}


def _login_settings(topology: Topology, there: Tenants) -> dict[str, str]:
    """Return the settings of OpenID Connect. The login ends with the scriptlet, which alone restricts its users."""
    if topology.incus.oidc:
        return topology.incus.oidc.settings
    is_installed = there.config.get(SETTING, "").startswith(access.HEADER)
    return {ISSUER: ""} if is_installed and not _wants_scriptlet(topology, there) else {}


def _differing(settings: Mapping[str, str], there: Tenants) -> dict[str, str]:
    return {key: value for key, value in settings.items() if there.config.get(key, "") != value}


def refuse_other_method(host: str, topology: Topology, there: Tenants) -> None:
    """Raise RefusedError if the topology needs meshctl's scriptlet, but the owner has set up another method."""
    if topology.incus.needs_scriptlet and (key := _owners_method(there)):
        raise RefusedError(
            host,
            f"Incus has an authorization method that meshctl did not write ({key})",
            advice=f"Move its rules to incus.certificates and incus.users, then run: incus config unset {key}",
        )


async def converge(host: Host, topology: Topology, there: Tenants, note: Callable[[str], None]) -> None:
    """Apply the authorization settings that differ. Users can log in only while the scriptlet restricts them."""
    scriptlet = _differing(_scriptlet_settings(topology, there), there)
    login = _differing(_login_settings(topology, there), there)
    if scriptlet and _wants_scriptlet(topology, there):
        if there.config.get(ISSUER) and not topology.incus.users:
            note("Incus has an OpenID Connect login, whose users have no rights unless incus.users lists them")
        await _install(host, topology, there, scriptlet)
        await _set(host, login)
    else:
        await _set(host, login)
        await _set(host, scriptlet)


async def _set(host: Host, settings: Mapping[str, str]) -> None:
    if settings:
        reason = f"Incus settings differ: {', '.join(settings)}"
        await incusapi.change(host, "PATCH", "/1.0", {"config": settings}, reason=reason)


async def _install(host: Host, topology: Topology, there: Tenants, settings: Mapping[str, str]) -> None:
    """Set the scriptlet and its routes in one request, and restore the earlier values if a probe fails."""
    rows, projects = _table(topology, there, has_administrators=True)
    if wrong := access.faults(access.scriptlet(rows, projects), rows, projects):
        raise HostError(host.name, f"the authorization scriptlet is wrong and was not installed: {wrong[0]}")
    before = json.dumps({"config": {key: there.config.get(key, "") for key in settings}})
    undo = ["incus", "query", "--wait", "-X", "PATCH", "-d", before, "/1.0"]
    await watchdog.start(host, _WATCHDOG, undo)
    await _set(host, settings)
    fault = await _first_fault(host, topology, settings)
    if fault:
        await host.safeguard(undo)
    await watchdog.stop(host, _WATCHDOG)
    if fault:
        what = f"the authorization scriptlet was rolled back, because {fault}"
        raise HostError(host.name, what, advice="Access is unchanged. Please report this bug.")


async def _first_fault(host: Host, topology: Topology, settings: Mapping[str, str]) -> str:
    """Return what is wrong with the settings that were just applied, or ""."""
    now = await read_tenants(host)
    if _differing(settings, now):  # A preview has applied nothing. After a real run, the gate reports the difference.
        return ""
    try:
        failed = await probes.failures(host, topology, now.certificates)
    except CommandError as error:
        return f"it could not be tested ({error.message})"
    return "; ".join(f"{probe.fault} (HTTP {status})" for probe, status in failed)


async def problems(cluster: Cluster, there: Tenants) -> list[Problem]:
    """Return the requests that a member answers wrongly, and the settings that differ from the topology."""
    topology, found = cluster.topology, []
    if _wants_scriptlet(topology, there) and there.config.get(SETTING):
        found = await _probe_problems(cluster, there)
    return [*found, *_setting_problems(cluster.leader.name, topology, there)]


async def _probe_problems(cluster: Cluster, there: Tenants) -> list[Problem]:
    """Probe each member, because each loads the scriptlet itself. The role `incus` reports another that is silent."""
    asked = (probes.failures(host, cluster.topology, there.certificates) for host in cluster.hosts.values())
    answers = dict(zip(cluster.hosts, await asyncio.gather(*map(answer_or_error, asked)), strict=True))
    if isinstance(error := answers[cluster.leader.name], HostError):
        raise error
    advice = bootstrap_first(
        "Run bootstrap, which makes Incus ask the scriptlet. If that changes nothing, restart Incus on this host."
    )
    return [
        Problem(name, probe.fault, f"HTTP {probe.status:d}", f"HTTP {status}", "incus config show", advice)
        for name, failed in split(answers)[0].items()
        for probe, status in failed
    ]


def _setting_problems(host: str, topology: Topology, there: Tenants) -> Iterator[Problem]:
    """Yield the settings that differ. The scriptlet also differs if it lacks a certificate that was added by hand."""
    settings = _scriptlet_settings(topology, there, keeps_upgraded_route=True) | _login_settings(topology, there)
    for key, value in _differing(settings, there).items():
        seen, command = there.config.get(key, "") or "unset", f"incus config get {key}"
        yield Problem(
            host,
            f"the Incus setting {key} differs",
            value or "unset",
            seen,
            command,
            bootstrap_first("Run bootstrap to set it."),
        )

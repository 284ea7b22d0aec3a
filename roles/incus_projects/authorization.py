"""Test and install the authorization scriptlet, and roll it back if it locks out administrators.

A failing scriptlet rejects every network client. It is therefore checked three times: against a table of test cases, by
Incus' own compiler, and by a request with an administrator's certificate while a watchdog is ready to roll it back.
"""

import json
from collections.abc import Iterator, Mapping

from meshctl.contract.role import Problem
from meshctl.errors import CommandError, HostError, RefusedError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.systemd import watchdog
from meshctl.services.tls import CERTIFICATE, KEY
from meshctl.topology import Topology
from meshctl.topology.projects import CertificateSection

from . import access, wanted
from .access import Rights, Table
from .tenants import Tenants

SETTING = "authorization.scriptlet"
PROBE = "meshctl-probe"
_WATCHDOG = "authorization"

# Send a request as an administrator's client would. $1: certificate, $2: key, $3: address and port.
_ASK = r"""
set -eu
d=$(mktemp -d)
trap 'rm -rf "$d"' EXIT
trap 'exit 143' HUP INT TERM
mkdir "$d/servercerts"
cp "$1" "$d/client.crt"
cp "$2" "$d/client.key"
cp /var/lib/incus/cluster.crt "$d/servercerts/here.crt"
printf 'remotes:\n  here: {addr: "https://%s", protocol: incus, auth_type: tls}\n' "$3" >"$d/config.yml"
INCUS_CONF=$d timeout $((20 * ${MESHCTL_SLOW:-1})) incus query here:/1.0/projects/default
"""

# $1: the previous settings, $2: the probe's fingerprint.
_UNDO = r"""
incus query --wait -X PATCH -d "$1" /1.0 &&
if incus query "/1.0/certificates/$2" >/dev/null 2>&1; then incus query --wait -X DELETE "/1.0/certificates/$2"; fi
"""


def _table(topology: Topology, there: Tenants) -> tuple[Table, access.Projects]:
    """Return the access rights and project settings as they will be after the topology is applied."""
    replaced = [
        one["fingerprint"] for one in wanted.replaced_certificates(topology.incus.certificates, there.certificates)
    ]
    rows = access.table(topology, (one for one in there.certificates if one["fingerprint"] not in replaced))
    configured = {one.name: one.fields["config"] for one in wanted.projects(topology, there.pools)}
    return rows, {**{name: one["config"] for name, one in there.projects.items()}, **configured}


def _settings(topology: Topology, there: Tenants) -> dict[str, str]:
    """Return the Incus settings for the authorization scriptlet and OpenID Connect.

    If the topology no longer enables the scriptlet that meshctl installed, the values are empty, which unsets them.
    """
    if topology.incus.authorization == "scriptlet":
        oidc = topology.incus.oidc
        return {SETTING: access.scriptlet(*_table(topology, there)), **(oidc.settings if oidc else {})}
    # Without the scriptlet each user would be an administrator.
    ours = there.config.get(SETTING, "").startswith(access.HEADER)
    return {"oidc.issuer": "", SETTING: ""} if ours else {}


async def converge(host: Host, topology: Topology, there: Tenants) -> None:
    """Apply the authorization settings that differ. Raise RefusedError if meshctl did not write the scriptlet."""
    settings = _settings(topology, there)
    differs = {key: value for key, value in settings.items() if there.config.get(key, "") != value}
    if differs.get(SETTING):
        _refuse_other(host.name, there.config.get(SETTING, ""))
        await _install(host, topology, there, differs.pop(SETTING))
    if differs:
        reason = f"Incus settings differ: {', '.join(differs)}"
        await incusapi.change(host, "PATCH", "/1.0", {"config": differs}, reason=reason)


def _refuse_other(host: str, present: str) -> None:
    if present and not present.startswith(access.HEADER):
        raise RefusedError(
            host,
            "Incus has an authorization scriptlet that meshctl did not write",
            advice=f"Move its rules to incus.certificates and incus.users, then run: incus config unset {SETTING}",
        )


async def _install(host: Host, topology: Topology, there: Tenants, text: str) -> None:
    rows, projects = _table(topology, there)
    if wrong := access.faults(text, rows, projects):
        raise HostError(host.name, f"the authorization scriptlet is wrong and was not installed: {wrong[0]}")
    probe = CertificateSection(certificate=await host.read(CERTIFICATE) or "none")
    before = json.dumps({"config": {SETTING: there.config.get(SETTING, "")}})
    undo = ["sh", "-c", _UNDO, "sh", before, probe.fingerprint]
    await watchdog.start(host, _WATCHDOG, undo)
    try:
        await _test_scriptlet(
            host,
            topology,
            access.scriptlet({**rows, probe.fingerprint: Rights(PROBE, everything=True)}, projects),
            probe,
        )
        await incusapi.change(host, "PATCH", "/1.0", {"config": {SETTING: text}}, reason="access rights have changed")
    except CommandError as error:
        await host.safeguard(undo)
        await watchdog.stop(host, _WATCHDOG)
        raise HostError(
            host.name,
            f"the authorization scriptlet was rolled back, because it locked out administrators ({error.message})",
            advice="Access is unchanged. Please report this bug.",
        ) from error
    await host.safeguard(_request("DELETE", f"{wanted.CERTIFICATES}/{probe.fingerprint}"))
    await watchdog.stop(host, _WATCHDOG)


async def _test_scriptlet(host: Host, topology: Topology, text: str, probe: CertificateSection) -> None:
    """Check that the scriptlet admits an administrator, by temporarily trusting the host's certificate as one.

    This grants no new rights, because root on the host already has full access to Incus.
    """
    trusted = wanted.certificate(PROBE, probe.model_copy(update={"projects": "all"}))
    body = {**trusted.fields, **(trusted.fixed or {})}
    await host.safeguard(_request("POST", wanted.CERTIFICATES, body))
    await host.safeguard(_request("PATCH", "/1.0", {"config": {SETTING: text}}))
    address = next(str(node.loopback) for node in topology.nodes if node.name == host.name)
    there = f"[{address}]" if ":" in address else address
    await host.safeguard(["sh", "-c", _ASK, "sh", CERTIFICATE, KEY, f"{there}:{topology.incus.port}"])


def _request(method: str, path: str, body: Mapping[str, object] | None = None) -> list[str]:
    return ["incus", "query", "--wait", "-X", method, *(["-d", json.dumps(body)] if body else []), path]


def problems(host: str, topology: Topology, there: Tenants) -> Iterator[Problem]:
    """Yield a problem for each authorization setting that differs from the topology.

    This includes the case of a manually added certificate, which has no rights until bootstrap adds it to the
    scriptlet.
    """
    for key, value in _settings(topology, there).items():
        if there.config.get(key, "") != value:
            seen, command = there.config.get(key, "") or "unset", f"incus config get {key}"
            yield Problem(
                host, f"the Incus setting {key} differs", value or "unset", seen, command, "Run bootstrap to set it."
            )

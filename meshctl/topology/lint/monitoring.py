"""Lint rules for monitoring and alert delivery."""

from collections.abc import Iterator

from meshctl.topology.lint.rules import Hit, Severity, rule
from meshctl.topology.model import Topology
from meshctl.topology.monitoring import Mail
from meshctl.topology.ports import DIRECTIONS, numbers


@rule(Severity.RISK)
def secret_in_clear(topology: Topology) -> Iterator[Hit]:
    """Check that the passwords and tokens of alert channels are sent over TLS.

    Without TLS, anyone who can capture the traffic can read these secrets.
    """
    for name, one in topology.monitoring.channels.items() if topology.monitoring else ():
        if one.secret and (one.tls == "none" if isinstance(one, Mail) else (one.url or "").startswith("http:")):
            yield (
                ("monitoring", name, "secret"),
                "the secret is sent without TLS; use `https:`, or for mail delete `tls`",
            )


@rule(Severity.RISK)
def monitoring_open(topology: Topology) -> Iterator[Hit]:
    """Check that the firewall is enabled if monitoring is configured.

    Prometheus and Alertmanager have no authentication. Anyone who can reach the loopback addresses can read, send and
    silence alerts.
    """
    if topology.monitoring and not topology.firewall.enabled:
        yield (
            ("monitoring",),
            (
                "with `firewall.enabled: false`, other machines can read and silence the alerts; "
                "delete that key, and list them in `firewall.clients`"
            ),
        )


@rule(Severity.ERROR)
def page_port(topology: Topology) -> Iterator[Hit]:
    """Check that no other cluster service uses the port of the status page.

    The web server listens on all addresses, so either it or the other service would fail to start.
    """
    if not (topology.monitoring and (page := topology.monitoring.page)):
        return
    uses = (use for direction in DIRECTIONS for use in direction.uses if use.key != "monitoring.page.port")
    listeners = [use.ports(topology) for use in uses if "TCP" in use.protocol and (use.closed or use.key)]
    if any(page.port in numbers(ports) for ports in listeners if ports):
        yield ("monitoring", "page", "port"), f"port {page.port} is used by another service (docs/reference/ports.md)"

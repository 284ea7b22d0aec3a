"""Withdraw a guest from its load balancers while it cannot serve, and add it again when its port accepts connections.

OVN's own health check runs on the backend's host, so it never reports a lost host. Here, any host withdraws a backend,
but only the guest's own host adds it again.
"""

import logging
from collections.abc import Collection, Mapping

from meshctl.agent.instances import leaving
from meshctl.agent.system import System

from . import balancers
from .balancers import Port, Service, split_endpoint
from .databases import chassis_names
from .switch import View

EVERY = 15
"""The seconds between two checks while nothing changes on this host."""
ALERT = 5
"""The seconds after a change in which every check runs. OVN lags, and two hosts may overwrite each other's edits."""
PATIENCE = 120
"""The seconds after which a running guest is added although its port seems closed. Its firewall may drop the probe."""
PROBING = 1
"""The seconds after which a check sends no further probe, so that silent guests do not delay the next check."""

_log = logging.getLogger(__name__)


class Backends:
    """The backends of all load balancers, as the host `name` maintains them."""

    def __init__(self, system: System, name: str) -> None:
        self._system, self._name = system, name
        self._view = View()
        self._leaving: frozenset[str] = frozenset()
        self._due = self._alert_until = self._probe_until = 0.0
        self._guests: set[tuple[str, str]] = set()
        """The backends that have had a port, with their rows. Any other may be an address behind a guest."""
        self._closed_since: dict[tuple[str, str], float] = {}

    def check(self, view: View) -> None:
        """Update the load balancers if something has changed. Raises OSError if OVN does not answer."""
        now, leavers = self._system.monotonic(), leaving.guests(self._system)
        if (view, leavers) != (self._view, self._leaving):
            self._view, self._leaving, self._alert_until = view, leavers, now + ALERT
        if now >= self._due or now < self._alert_until or self._closed_since:
            self._due = now  # A failure is retried at the next check.
            self._update_all()
            self._due = now + EVERY

    def _update_all(self) -> None:
        services = balancers.read_services(self._system)
        ports = balancers.read_ports(self._system) if services else {}
        lost = chassis_names(self._system, self._view.lost) if services else []
        self._guests &= {(service.row, backend) for service in services for backend in service.backends}
        closed_before, self._closed_since = self._closed_since, {}
        self._probe_until = self._system.monotonic() + self._system.stretched(PROBING)
        waiting: set[str] = set()
        for service in services:
            running = self._running(service, ports, lost)
            active = self._update(service, running, closed_before)
            waiting |= self._guests_that_must_wait(running, active)
        leaving.publish_backends(self._system, waiting)

    def _guests_that_must_wait(self, running: Mapping[str, Port], active: Collection[str]) -> set[str]:
        """Return the guests of a service that may not be stopped yet.

        A guest is released only after its request has been seen. An earlier check may be `EVERY` seconds old, and
        another backend may have started since.
        """
        guests = {port.guest for port in running.values()}
        replaceable = {running[backend].guest for backend in active if backend in running and len(running) > 1}
        return (guests - self._leaving) | replaceable

    def _running(
        self, service: Service, ports: Mapping[tuple[str, str], Port], lost: Collection[str]
    ) -> dict[str, Port]:
        """Return the backends whose guests run on a host that answers, with their ports."""
        running = {}
        for backend in service.backends:
            if port := ports.get((service.network, split_endpoint(backend)[0])):
                self._guests.add((service.row, backend))
                unplugged = port.host == self._name and port.name not in self._view.devices
                if port.host and port.host not in lost and not unplugged:
                    running[backend] = port
        return running

    def _update(
        self, service: Service, running: Mapping[str, Port], closed_before: Mapping[tuple[str, str], float]
    ) -> tuple[str, ...]:
        """Write and return the backends that can serve. If none can, the load balancer stays as it is."""

        def serves(backend: str) -> bool:
            port = running.get(backend)
            if port is None:
                return backend in service.active and (service.row, backend) not in self._guests
            if port.host != self._name or self._view.alone:
                return backend in service.active
            if port.guest in self._leaving:
                return False
            return backend in service.active or self._is_ready(service, backend, port, closed_before)

        active = tuple(filter(serves, service.backends)) or service.active
        if active != service.active:
            balancers.set_active(self._system, service, active)
            _log.warning("the load balancer %s sends new connections to %s", service.listen, ", ".join(active))
        return active

    def _is_ready(
        self, service: Service, backend: str, port: Port, closed_before: Mapping[tuple[str, str], float]
    ) -> bool:
        """Return whether a withdrawn guest on this host may be added again. UDP cannot be probed."""
        now, key = self._system.monotonic(), (service.row, backend)
        since = closed_before.get(key, now)
        if service.protocol == "udp" or now - since >= self._system.stretched(PATIENCE):
            return True
        source, device = split_endpoint(service.listen)[0], self._view.devices[port.name]
        if now < self._probe_until and self._system.guest_accepts(device, port.mac, source, *split_endpoint(backend)):
            return True
        self._closed_since[key] = since
        return False

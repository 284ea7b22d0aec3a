"""Configure a host's hostname, /etc/hosts, packages, clock and kernel settings."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.host.base import File, Files, Host, text
from meshctl.services.apt import PIN, ceph_source, mirrors, software
from meshctl.services.apt.distributions import Distribution, Repository
from meshctl.services.memory import total_memory
from meshctl.services.systemd.units import start_units
from meshctl.services.templates import environment
from meshctl.services.together import together
from meshctl.topology import Node

from . import (
    auto_reboot,
    clock,
    cloud_init,
    conflicts,
    hosts,
    incus_source,
    journal,
    offline_sources,
    packages,
    priorities,
    reboot_due,
    sysctls,
    unit_locale,
)
from .parse import addresses, domain

SYSCTL = "/etc/sysctl.d/90-meshctl.conf"
SYSCTL_ROUTER = "/etc/sysctl.d/90-meshctl-router.conf"
"""The sysctl file for hosts whose kernel accepts IPv6 router advertisements.

It is written only if the mesh has IPv6.
"""
SYSCTL_LEAST = "/etc/sysctl.d/10-meshctl-least.conf"
"""The sysctl file with minimum values. It is read early, so that the operator's larger values override it."""
NO_SLEEP = "/etc/systemd/sleep.conf.d/meshctl.conf"
"""The file that forbids suspend and hibernation. systemd reads it at each request, so it needs no reload."""
UPGRADE_EXCLUSIONS = {
    PIN: "installed.pref.j2",
    "/etc/apt/apt.conf.d/60meshctl": "apt.conf.j2",
    "/etc/needrestart/conf.d/meshctl.conf": "needrestart.conf.j2",
}
"""The files that stop apt, unattended-upgrades and needrestart from restarting the cluster's daemons.

Without these files, an automatic upgrade could restart the same daemon on every host within one hour.
"""
HOSTNAME = ("cat", "/proc/sys/kernel/hostname")
FULL_NAME = ("hostname", "-f")
"""The command that prints the host's FQDN. It needs a timeout, because it queries DNS if /etc/hosts has no domain."""

UNCONFINED = (
    *("sh", "-c"),
    '[ "$(cat /sys/module/apparmor/parameters/enabled 2>/dev/null)" = Y ] && ! command -v apparmor_parser >/dev/null',
)
"""A command that succeeds if the kernel has AppArmor enabled but the AppArmor tools are not installed.

On such a host, containers run without AppArmor confinement.
"""

_TEMPLATES = environment(__package__)


@dataclass(frozen=True, slots=True)
class SystemState:
    """The state of a host before this role changes it."""

    release: Distribution
    repositories: Sequence[Repository]
    """The repositories that the host needs and that no other sources file lists."""
    hosts: str
    hostname: str
    domain: str
    cloud_init: bool
    missing: Sequence[str]
    """The packages that any role needs and that are not installed yet."""
    sysctls: dict[str, int]
    writable: frozenset[str]
    memory: int
    from_backports: bool = False
    """Whether the host has no Incus yet, and must take it from backports."""


class System(Role):
    """The role that prepares a freshly installed operating system for the other roles."""

    name = "system"
    summary = "Hostname, /etc/hosts, packages, clocks, kernel settings."
    needs = frozenset({"wiring"})
    carries = False
    of_release = True

    def render(self, node: Node) -> Files:
        """Return the files whose entire content meshctl manages.

        /etc/hosts is not included, because `apply` edits only a part of that file.
        """
        return {
            "/etc/hostname": text(f"{node.name}\n"),
            SYSCTL: _render("sysctl.conf.j2", settings=_fixed(self._settings(node))),
            SYSCTL_LEAST: _render("sysctl.conf.j2", settings=[s for s in sysctls.SETTINGS if s.at_least]),
            **{path: _render(template) for path, template in UPGRADE_EXCLUSIONS.items()},
            NO_SLEEP: _render("sleep.conf.j2"),
            **mirrors.proxy_files(self.topology.packages),
            **clock.files(self.topology, node),
            **unit_locale.FILES,
            **priorities.files(),
        }

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Write the files, then set the hostname, apply sysctls and install packages in parallel. Start chrony last."""
        (seen, time, has_locale), redirected, volatile, reboots, ceph, is_stale = await asyncio.gather(
            asyncio.gather(self._read_state(node, host), clock.read_clock(host), unit_locale.is_loaded(host)),
            mirrors.is_configured(host),
            journal.needs_directory(host),
            auto_reboot.read_settings(host),
            host.read(ceph_source.SOURCE),
            priorities.is_stale(host),
        )
        if seen.missing and self.topology.packages.install:
            await conflicts.refuse_removals(host, seen.missing)
        if "incus" in seen.missing and self.topology.packages.install:
            seen = await self._select_incus_source(host, cluster, seen)
        await ceph_source.configure(host, self.topology, seen.release, exists=bool(ceph))
        await self._configure_apt(host, seen, redirected=redirected)
        written = await host.put(self._files(node, seen))
        if not has_locale:
            await unit_locale.load_drop_in(host)
        if written or is_stale:
            await priorities.load(host)
        if volatile:
            await journal.create_directory(host)
        await auto_reboot.configure(host, reboots)
        await reboot_due.request(host, cluster)
        await together(
            self._hostname(node, host, seen),
            self._kernel(node, host, seen),
            self._packages_and_clock(host, cluster, seen, time, written),
        )

    def _settings(self, node: Node) -> tuple[sysctls.Setting, ...]:
        return sysctls.settings(self.topology, node)

    async def _read_state(self, node: Node, host: Host) -> SystemState:
        paths = [setting.path for setting in self._settings(node)]
        queries = asyncio.gather(
            host.query(software.OS_RELEASE),
            host.query(["cat", "--", hosts.PATH], ok=(0, 1)),
            host.query(HOSTNAME),
            host.query(["timeout", host.patience(5), *FULL_NAME], ok=None),
            host.query(["test", "-d", cloud_init.DIRECTORY], ok=(0, 1)),
            host.query(software.query(self.topology), ok=(0, 1)),
            host.query(sysctls.read_command(self._settings(node)), ok=(0, 2)),
            host.query(["find", *paths, "-maxdepth", "0", "-writable"], ok=(0, 1)),
        )
        answers, memory = await asyncio.gather(queries, total_memory(host))
        release, names, hostname, full, cloud, installed, kernel, writable = answers
        found = software.distribution(host, release.stdout)
        return SystemState(
            release=found,
            repositories=await packages.repositories(host, found),
            hosts=names.stdout,
            hostname=hostname.stdout.strip(),
            domain=domain(full.stdout),
            cloud_init=cloud.ok,
            missing=software.missing(software.wanted(self.topology, found), installed.stdout),
            sysctls=sysctls.parse(kernel.stdout),
            writable=frozenset(writable.stdout.split()),
            memory=memory,
        )

    async def _select_incus_source(self, host: Host, cluster: Cluster, seen: SystemState) -> SystemState:
        """Return the state with the repositories from which a host without Incus gets the cluster's series."""
        if not await incus_source.needs_backports(cluster, seen.release):
            await incus_source.remove_backports(host, seen.release)
            return seen
        release = seen.release.with_newer_incus()
        repositories = await packages.repositories(host, release)
        return replace(seen, release=release, repositories=repositories, from_backports=True)

    def _files(self, node: Node, seen: SystemState) -> Files:
        names = {other.name: other.loopback for other in self.topology.nodes}
        full = f"{node.name}.{seen.domain}" if seen.domain else ""
        files = {**self.render(node), hosts.PATH: text(hosts.merge(seen.hosts, names, full))}
        files |= priorities.memory_files(self.topology, node, seen.memory)
        advertised = sysctls.accept_ra_setting(node)
        if seen.sysctls.get(advertised.path) in {advertised.only_from, advertised.value}:
            files[SYSCTL_ROUTER] = _render("sysctl.conf.j2", settings=[advertised])
        if seen.cloud_init:
            files |= cloud_init.FILES
        return {path: file for path, file in files.items() if path != mirrors.PROXY}  # `_configure_apt` writes it.

    async def _configure_apt(self, host: Host, seen: SystemState, *, redirected: bool) -> None:
        await offline_sources.enable(host)
        section = self.topology.packages
        added = packages.sources(seen.release, seen.repositories) if section.install else {}
        if not (redirected or section.servers):
            await host.put(added)
            return
        await mirrors.configure(host, section, seen.release, added, installing=section.install and bool(seen.missing))

    async def _hostname(self, node: Node, host: Host, seen: SystemState) -> None:
        if seen.hostname != node.name:
            await host.run(["hostname", node.name], reason=f"the current hostname is {seen.hostname}")

    async def _kernel(self, node: Node, host: Host, seen: SystemState) -> None:
        """Apply the sysctls.

        The network sysctls are mandatory. Any other sysctl is skipped if it is read-only, as it may be in a container.
        """
        wrong = [
            s
            for s in sysctls.wrong_settings(seen.sysctls, self._settings(node))
            if s.of_network or s.path in seen.writable
        ]
        if not wrong:
            return
        values = [f"{setting.path}={setting.value}" for setting in wrong]
        reason = ", ".join(f"{s.key} is {seen.sysctls.get(s.path)}" for s in wrong)
        await host.run(["sh", "-s", "--", *values], stdin=sysctls.WRITE, reason=reason)

        async def probe() -> str:
            now = sysctls.parse((await host.query(sysctls.read_command(wrong), ok=(0, 2))).stdout)
            return ", ".join(f"{s.key} = {now.get(s.path)}" for s in sysctls.wrong_settings(now, wrong))

        await host.until("kernel settings", probe, timeout=2)

    async def _packages_and_clock(
        self, host: Host, cluster: Cluster, seen: SystemState, time: clock.Clock, written: frozenset[str]
    ) -> None:
        """Install the base packages and start chrony.

        The roles `ceph_packages` and `incus_packages` install the remaining packages.
        """
        lacking = software.of_role(self.name, seen.missing, self.topology)
        if lacking and self.topology.packages.install:
            later = [package for package in seen.missing if package not in lacking]
            await software.install(host, cluster, seen.release, lacking, later=later)
            # policy-rc.d keeps new daemons stopped. Open vSwitch is slow to start and needs no configuration.
            if "openvswitch-switch" in lacking:
                await start_units(host, "openvswitch-switch.service", reason="Open vSwitch was just installed")
            time = await clock.read_clock(host)
        elif "chrony" in lacking:
            return  # The gate reports the missing package.
        elif seen.from_backports:  # An installation would have updated the lists.
            await incus_source.update_lists(host)
        await clock.start(host, time, written)

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every host resolves the node names to their loopbacks, has its packages, and forwards packets."""
        found, unconfined = await asyncio.gather(
            cluster.each(lambda node, host: self._check(node, host, cluster)),
            cluster.each(lambda _node, host: host.query(UNCONFINED, ok=(0, 1))),
        )
        if names := ", ".join(name for name, result in unconfined.items() if result.ok):
            cluster.note(
                f"{names}: containers are not confined by AppArmor; to enable AppArmor, run apt-get install apparmor"
            )
        # The operator cannot change these values on the host, so only a run that has set up a host mentions them.
        for values in dict.fromkeys(low for _, low in found.values() if low and cluster.changed()):
            names = ", ".join(name for name, (_, low) in found.items() if low == values)
            cluster.note(f"{names}: some sysctls are too low and cannot be changed: {values}")
        return [problem for problems, _ in found.values() for problem in problems]

    async def _check(self, node: Node, host: Host, cluster: Cluster) -> tuple[list[Problem], str]:
        """Return a host's problems, and a summary of the host-wide sysctls that are too low."""
        names = {other.name: str(other.loopback) for other in self.topology.nodes}
        argv = ["getent", f"ahostsv{node.loopback.version}", *names]
        resolved, hostname, release, installed, kernel = await asyncio.gather(
            host.query(argv, ok=None),
            host.query(HOSTNAME),
            host.query(software.OS_RELEASE),
            host.query(software.query(self.topology), ok=(0, 1)),
            host.query(sysctls.read_command(self._settings(node)), ok=(0, 2)),
        )
        distribution = software.distribution(host, release.stdout)
        wanted = software.wanted(self.topology, distribution)
        lacking = software.missing(software.of_role(self.name, wanted, self.topology), installed.stdout)
        seen = sysctls.parse(kernel.stdout)
        too_low = [s for s in sysctls.wrong_settings(seen, self._settings(node)) if not s.of_network and s.path in seen]
        low = [f"{s.key} = {seen[s.path]} (wanted: {s.value})" for s in too_low]
        problems = [
            *_names(node, names, addresses(resolved.stdout), hostname.stdout.strip()),
            *software.problems(node, lacking),
            *(_setting(node, s, seen) for s in sysctls.wrong_settings(seen, self._settings(node)) if s.of_network),
        ]
        if self.topology.packages.install and software.missing(["incus"], installed.stdout):
            problems += await incus_source.problems(host, cluster, distribution)
        more = [f"and {len(low) - 2} more"] if len(low) > 2 else []  # noqa: PLR2004  (two fit on a line)
        return problems, ", ".join([*low[:2], *more])


def _names(node: Node, names: dict[str, str], resolved: dict[str, str], hostname: str) -> list[Problem]:
    command = f"getent ahostsv{node.loopback.version}"
    problems = [
        Problem(
            node.name, f"{name} does not resolve to its loopback address", address, resolved.get(name, "no address"),
            f"{command} {name}", f"Check {hosts.PATH} and the `hosts:` line of /etc/nsswitch.conf.",
        )
        for name, address in names.items()
        if resolved.get(name) != address
    ]  # fmt: skip
    if hostname != node.name:
        advice = bootstrap_first(
            "Run bootstrap to set the hostname. If it changes back, check whether cloud-init or DHCP sets it."
        )
        problems.append(
            Problem(node.name, "the hostname differs from the topology", node.name, hostname, "hostname", advice)
        )
    return problems


def _setting(node: Node, setting: sysctls.Setting, seen: dict[str, int]) -> Problem:
    return Problem(
        node.name, f"{setting.key} has the wrong value", str(setting.value), str(seen.get(setting.path)),
        f"sysctl {setting.key}", "Check whether another file in sysctl.d or a program overrides this setting.",
    )  # fmt: skip


def _fixed(settings: Sequence[sysctls.Setting]) -> list[sysctls.Setting]:
    return [setting for setting in settings if not setting.at_least and setting.only_from is None]


def _render(template: str, **values: Any) -> File:
    return text(_TEMPLATES.get_template(template).render(**values))

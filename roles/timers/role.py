"""Give every host a copy of meshctl, for the jobs of `reboot` and `backup`, and for `monitoring`."""

import asyncio
from collections.abc import Collection
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import HostError, MeshctlError, RefusedError, single
from meshctl.host.base import Files, Host, text
from meshctl.services import ceph
from meshctl.services.systemd import resident
from meshctl.services.systemd.removal import present, present_anywhere
from meshctl.services.systemd.units import units
from meshctl.topology import Node, Topology
from meshctl.topology.present_risks import acceptance
from meshctl.topology.risks import NO_ALERTS
from meshctl.topology.standalone import standalone

from . import archive_space, authority, examiner, files, program, remote, repositories
from .files import DIRECTORY, KEY, RUNNER, SERVICE, SOCKET, SSH_CONFIG, STATE, TIMER
from .record import DUMP, TimerRecord, records, remove_command
from .removal import retire

_KEYS = ("sh", "-c", f"cat {KEY}.pub && cat /etc/ssh/ssh_host_*_key.pub")


class TimersRole(Role):
    """The role that installs the scheduled jobs and the examiner, or removes those that the topology no longer has."""

    name: ClassVar[str] = "timers"
    summary: ClassVar[str] = "scheduled reboots, backups and examinations"
    needs: ClassVar[frozenset[str]] = frozenset({"incus", "ceph_mon", "pki"})
    of_release: ClassVar[bool] = True
    poll: ClassVar[float] = 1.0

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._keys: dict[str, list[str]] = {}
        self._obstacle: MeshctlError | None = None
        """The reason why the hosts cannot get a copy of meshctl, if the owner accepts that alerts are missing."""

    def is_in_topology(self) -> bool:
        """Return whether the topology has scheduled jobs or `monitoring`."""
        return self.topology.hosts_run_meshctl

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the program for scheduled jobs."""
        return await present_anywhere(cluster, DIRECTORY)

    def render(self, node: Node) -> Files:
        """Return the systemd units and the configuration of the SSH client and server."""
        if not self.topology.hosts_run_meshctl:
            return {}
        return {**files.render_files(self.topology, node), **examiner.render_files(self.topology, node)}

    async def foresee(self, cluster: Cluster) -> None:
        """Check that the rclone configuration, the CA key and the Python libraries are available where needed."""
        if not self.topology.timers:
            await self.prepare(cluster)
            return
        remote.configuration(self.topology, cluster.leader.name)
        repositories.credentials(self.topology, cluster.leader.name)
        await self.prepare(cluster)
        for name, keys in self._keys.items():
            await authority.wanted_ca_file(cluster.hosts[name], cluster, keys[0])
        await _fetch_libraries(cluster)

    async def prepare(self, cluster: Cluster) -> None:
        """Read the hosts' public SSH keys. If only `monitoring` needs a copy of meshctl, also fetch its libraries."""
        self._keys, self._obstacle = {}, None
        if self.topology.timers:
            self._keys = await cluster.each(_public_keys)
            await archive_space.note_needed_space(cluster)
        elif self.topology.monitoring:
            try:
                self._keys = await cluster.each(_public_keys)
                await _fetch_libraries(cluster)
            except MeshctlError as error:
                if not all(map(_is_lack, single(error))):
                    raise
                self._obstacle = next(iter(single(error)))
                if NO_ALERTS not in self.topology.accept:
                    raise _lack_refusal(cluster, self._obstacle) from error
                cluster.note(f"{_lack_text(self._obstacle)}. {self._obstacle.advice}")

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install meshctl and its configuration on the host, and start the timer and the examiner that it needs.

        If it needs neither, remove the installed files instead. A copy that cannot be updated keeps running.
        """
        if self._obstacle:
            return
        if not self.topology.hosts_run_meshctl:
            if await present(host, DIRECTORY):
                await self._remove_stale_records(node, host)
                await retire(host, reason="the hosts no longer run meshctl by themselves")
            return
        rendered = files.render_files(self.topology, node)
        timer = {path: file for path, file in rendered.items() if path in map(resident.unit_file, (TIMER, SERVICE))}
        await self._install(node, host, cluster, {path: file for path, file in rendered.items() if path not in timer})
        if timer:
            await self._arm(node, host)
            await resident.keep_running(host, TIMER, timer)
        else:
            for unit in (TIMER, SERVICE):
                await resident.retire(host, unit, reason="the topology has no timers any more")
        await examiner.converge(self.topology, node, host)

    async def _install(self, node: Node, host: Host, cluster: Cluster, ssh_files: Files) -> None:
        """Install the SSH server, meshctl, the topology, and the credentials that the scheduled jobs need."""
        ca = await authority.wanted_ca_file(host, cluster, self._keys[node.name][0])
        await resident.keep_running(host, SOCKET, ssh_files)
        if not await present(host, STATE):
            await host.run(["mkdir", "-m", "700", STATE], reason="scheduled runs need a state directory")
        copy = text(standalone(self.topology.source), mode=0o600, secret=True)
        await host.put({files.TOPOLOGY: copy, **files.ssh_trust_files(self.topology, self._keys)})
        await authority.write_ca_file(host, ca)
        await program.install(host)
        await self._remove_stale_records(node, host)
        await remote.converge(host, cluster)
        await repositories.converge(host, cluster)
        for problem in (
            await remote.remote_problems(host, self.topology) if await present(host, files.RCLONE_CONFIG) else ()
        ):
            cluster.note(f"{problem.host}: {problem.what}, so its backups will fail: {problem.seen}. {problem.advice}")

    async def _remove_stale_records(self, node: Node, host: Host) -> None:
        if node == self.topology.nodes[0] and (
            stale := (await read_records(host)).keys() - self.topology.timers.keys()
        ):
            await ceph.tell(
                host, [remove_command(name) for name in sorted(stale)], reason="timers were removed from the topology"
            )

    async def _arm(self, node: Node, host: Host) -> None:
        """Record when new or rescheduled timers are due. This runs on the first host, to use its time zone."""
        if node == self.topology.nodes[0] and (names := unarmed_timers(self.topology, await read_records(host))):
            await host.run(
                [*RUNNER, "arm", node.name],
                reason=f"recording when these jobs are due, to detect missed runs: {', '.join(names)}",
            )

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that every host can run the scheduled jobs.

        The results of past jobs are not checked, because a failed backup would then block reboots. `meshctl status`
        reports those results. For the same reason, the examiner is not checked here.
        """
        found = await cluster.each(self.problems) if self.topology.timers else {}
        return [problem for problems in found.values() for problem in problems]

    async def problems(self, node: Node, host: Host, down: Collection[str] = ()) -> list[Problem]:
        """Check that the timer and SSH socket are active, that meshctl is installed, and that SSH login works.

        The host logs in to the host that precedes it in the topology, skipping the hosts listed in `down`.
        """
        nodes = [one for one in self.topology.nodes if one == node or one.name not in down]
        timeout = f"-oConnectTimeout={host.patience(3)}"
        login = ["ssh", "-F", SSH_CONFIG, timeout, nodes[nodes.index(node) - 1].name, ":"]
        seen, (platform, mark), let_in = await asyncio.gather(
            units(host, TIMER, SOCKET), program.read_installation(host), host.query(login, ok=None)
        )
        faults = [f"{one.name} is {one.state}" for one in seen.values() if not one.active]
        faults += [] if mark.startswith(f"{platform} ") else [f"meshctl is not installed for {platform}"]
        faults += [] if let_in.ok else [let_in.stderr.strip()]
        what = "the host cannot run the timers"
        advice = bootstrap_first(
            "Run bootstrap. If a login is refused, check `journalctl -t sshd` on the host that refuses it."
        )
        expected = "active units, an installed meshctl, and SSH access to the other hosts"
        return [Problem(node.name, what, expected, "; ".join(faults), " ".join(login), advice)] if faults else []


async def _fetch_libraries(cluster: Cluster) -> None:
    """Download the libraries for each host that lacks this version of meshctl, unless they are in the cache."""
    platforms = await cluster.each(lambda _node, host: program.outdated_platform(host))
    for platform in dict.fromkeys(filter(None, platforms.values())):
        await asyncio.to_thread(program.wheels, platform)


def _is_lack(error: MeshctlError) -> bool:
    """Return whether the error says that something is missing, and not that a host has failed to answer."""
    return isinstance(error, RefusedError) or not isinstance(error, HostError)


def _lack_refusal(cluster: Cluster, error: MeshctlError) -> RefusedError:
    advice = f"{error.advice} {acceptance(NO_ALERTS, cluster.topology.source)}"
    return RefusedError(cluster.leader.name, _lack_text(error), advice=advice)


def _lack_text(error: MeshctlError) -> str:
    return (
        "most faults will send no alert, such as a dead cable, a stopped OSD or a crashed instance, because the hosts "
        f"cannot examine the cluster: {error}"
    )


async def store_ca(node: Node, host: Host, cluster: Cluster) -> None:
    """Update the copy of the CA that the scheduled jobs of a host use, if they are installed."""
    if cluster.topology.timers and await present(host, STATE):
        key, *_ = await _public_keys(node, host)
        await authority.write_ca_file(host, await authority.wanted_ca_file(host, cluster, key))


async def read_records(host: Host) -> dict[str, TimerRecord]:
    """Read the record of each timer from Ceph."""
    return (await ceph.ask(host, DUMP))[0].read(records)


def unarmed_timers(topology: Topology, kept: dict[str, TimerRecord]) -> list[str]:
    """Return the names of the timers that are new or whose schedule has changed."""
    return [
        name for name, timer in topology.timers.items() if name not in kept or kept[name].schedule != timer.schedule
    ]


async def _public_keys(_node: Node, host: Host) -> list[str]:
    result = await host.query(_KEYS, ok=(0, 1))
    if not result.stdout.startswith("ssh-ed25519 "):
        # `ssh-keygen -A` does not restore the public key if the private key exists.
        advice = f"Run `ssh-keygen -A && ssh-keygen -yf {KEY} >{KEY}.pub` on the host."
        raise RefusedError(host.name, f"the timers need the SSH key {KEY}, which is missing", advice=advice)
    return list(dict.fromkeys(" ".join(line.split()[:2]) for line in result.stdout.splitlines() if line))

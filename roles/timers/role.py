"""Run meshctl from a systemd timer on every host if the topology has `reboot`, `backup` or `renewal`."""

import asyncio
from collections.abc import Collection
from typing import ClassVar

from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role
from meshctl.errors import RefusedError
from meshctl.host.base import Files, Host, text
from meshctl.services import ceph
from meshctl.services.systemd import resident
from meshctl.services.systemd.removal import present, present_anywhere
from meshctl.services.systemd.units import units
from meshctl.topology import Node, Topology
from meshctl.topology.standalone import standalone

from . import authority, files, program, remote, repositories
from .files import DIRECTORY, KEY, RUNNER, SOCKET, SSH_CONFIG, STATE, TIMER
from .record import DUMP, Record, records, remove_command
from .removal import retire

_KEYS = ("sh", "-c", f"cat {KEY}.pub && cat /etc/ssh/ssh_host_*_key.pub")


class TimersRole(Role):
    """The role that installs the scheduled jobs, or removes them if the topology no longer has any."""

    name: ClassVar[str] = "timers"
    summary: ClassVar[str] = "scheduled reboots, backups and certificate renewals"
    needs: ClassVar[frozenset[str]] = frozenset({"incus", "ceph_mon", "pki"})
    of_release: ClassVar[bool] = True
    poll: ClassVar[float] = 1.0

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._keys: dict[str, list[str]] = {}

    def is_in_topology(self) -> bool:
        """Return whether the topology has scheduled jobs."""
        return bool(self.topology.timers)

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has the program for scheduled jobs."""
        return await present_anywhere(cluster, DIRECTORY)

    def render(self, node: Node) -> Files:
        """Return the systemd units and the configuration of the SSH client and server."""
        return files.render_files(self.topology, node) if self.topology.timers else {}

    async def foresee(self, cluster: Cluster) -> None:
        """Check that the rclone configuration, the CA key and the Python libraries are available where needed."""
        remote.configuration(self.topology, cluster.leader.name)
        repositories.credentials(self.topology, cluster.leader.name)
        await self.prepare(cluster)
        for name, keys in self._keys.items():
            await authority.wanted_ca_file(cluster.hosts[name], cluster, keys[0])
            if platform := await program.outdated_platform(cluster.hosts[name]):
                await asyncio.to_thread(program.wheels, platform)

    async def prepare(self, cluster: Cluster) -> None:
        """Read the public SSH keys of every host."""
        self._keys = await cluster.each(_public_keys) if self.topology.timers else {}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Install meshctl and its configuration on the host, and start `meshctl-timers.timer`.

        If the topology has no scheduled jobs, remove the timer and the installed files instead.
        """
        if not self.topology.timers:
            if await present(host, DIRECTORY):
                await self._remove_stale_records(node, host)
                await retire(host, reason="the topology has no timers any more")
            return
        rendered, ca = dict(self.render(node)), await authority.wanted_ca_file(host, cluster, self._keys[node.name][0])
        timer = {path: rendered.pop(path) for path in map(resident.unit_file, (TIMER, files.SERVICE))}
        await resident.keep_running(host, SOCKET, rendered)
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
        await self._arm(node, host)
        await resident.keep_running(host, TIMER, timer)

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
        reports those results.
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
        advice = "Run bootstrap. If a login is refused, check `journalctl -t sshd` on the host that refuses it."
        expected = "active units, an installed meshctl, and SSH access to the other hosts"
        return [Problem(node.name, what, expected, "; ".join(faults), " ".join(login), advice)] if faults else []


async def store_ca(node: Node, host: Host, cluster: Cluster) -> None:
    """Update the copy of the CA that the scheduled jobs of a host use, if they are installed."""
    if cluster.topology.timers and await present(host, STATE):
        key, *_ = await _public_keys(node, host)
        await authority.write_ca_file(host, await authority.wanted_ca_file(host, cluster, key))


async def read_records(host: Host) -> dict[str, Record]:
    """Read the record of each timer from Ceph."""
    return (await ceph.ask(host, DUMP))[0].read(records)


def unarmed_timers(topology: Topology, kept: dict[str, Record]) -> list[str]:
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

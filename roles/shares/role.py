"""Mount NFS and SMB shares through systemd. No boot waits for them."""

import asyncio
from typing import ClassVar

from meshctl.agent.instances.mobility import SHARES
from meshctl.agent.shares import FOLLOWING, LINKS, mount_point, mount_unit
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error, split
from meshctl.contract.role import Problem, Role
from meshctl.host.base import Files, Host, text
from meshctl.services.apt import software
from meshctl.services.apt.distributions import SHARE_CLIENTS
from meshctl.services.secret_files import read_secret
from meshctl.services.systemd import agent
from meshctl.services.systemd.removal import present, present_anywhere
from meshctl.services.systemd.resident import unit_file, watchdog_settings
from meshctl.services.systemd.units import unread
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology
from meshctl.topology.shares import Share

from . import symbolic_links
from .removal import UNIT, credentials, remove_others

_CREATE = 'mkdir -p "$1" && chattr +i "$1" && ln -sT "$2" "$3"'
# `stat` gets no pipe, because it can outlive its signal.
_ANSWERS = 'timeout -s KILL "$1" stat -f "$2/." >/dev/null 2>&1 </dev/null'
_CONTAINER_ROOT = 1_000_000
"""The host's ID for an unprivileged container's root: the first subordinate ID that Debian's Incus package adds."""
_OWNERSHIP_OPTIONS = frozenset(
    {"uid", "gid", "noperm", "multiuser", "cifsacl", "idsfromsid", "modefromsid", "unix", "linux", "posix"}
)
"""The options of mount.cifs(8) with which the operator decides who owns the files or may write them."""


class SharesRole(Role):
    """The role that mounts the configured shares, and unmounts those that were deleted from the topology."""

    name: ClassVar[str] = "shares"
    summary: ClassVar[str] = "the shares of the NAS are mounted and answer"
    needs: ClassVar[frozenset[str]] = frozenset({"agent"})
    carries: ClassVar[bool] = False
    disturbs_host: ClassVar[bool] = False
    poll: ClassVar[float] = 2.0

    def __init__(self, topology: Topology) -> None:
        super().__init__(topology)
        self._shares = topology.shares or {}

    def is_in_topology(self) -> bool:
        return bool(self._shares)

    async def has_other_work(self, cluster: Cluster) -> bool:
        return await present_anywhere(cluster, unit_file(UNIT))

    def render(self, node: Node) -> Files:
        mounts = {path: file for name in self._shares for path, file in self._mount(name).items()}
        return mounts and {**mounts, **self._service(node)}

    async def foresee(self, cluster: Cluster) -> None:
        """Check that the files with the passwords can be read."""
        for name in self._shares:
            self._credentials(cluster.first_node, name)

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        await symbolic_links.refuse_paths_through_links(host, cluster)
        await remove_others(host, self._shares)
        for name, share in self._shares.items():
            if not await present(host, f"/sbin/mount.{share.kind}"):
                await software.install_for_section(host, cluster, "shares", [SHARE_CLIENTS[share.kind]])
            await self._configure(node, host, name)
        if self._shares:
            await agent.run_service(host, UNIT, self._service(node))

    async def _configure(self, node: Node, host: Host, name: str) -> None:
        if not (await host.query(["test", "-L", f"{SHARES}/{name}"], ok=(0, 1))).ok:
            argv = ["sh", "-c", _CREATE, "sh", mount_point(name), f"{LINKS}/{name}", f"{SHARES}/{name}"]
            await host.run(argv, reason=f"the share {name} has no mount point")
        files, unit = {**self._credentials(node, name), **self._mount(name)}, mount_unit(name)
        # Any role's reload resets NeedDaemonReload, so only the time of the mount shows that it is outdated.
        if await host.put(files) or await unread(host, unit, *files):
            reason = f"the share {name} has changed"
            await host.run(["systemctl", "daemon-reload"], reason=reason)
            await host.run(["systemctl", "restart", "--no-block", unit], reason=reason)

    def _credentials(self, node: Node, name: str) -> Files:
        if not (file := self._shares[name].secret):
            return {}
        password = read_secret(self.topology, node, f"shares.{name}.secret", file)
        login = f"username={self._shares[name].user}\npassword={password}\n"
        return {credentials(name): text(login, mode=0o600, secret=True)}

    def _mount(self, name: str) -> Files:
        share, seconds = self._shares[name], round(self.topology.timeouts.stretched(20))
        template = environment(__package__).get_template("share.mount.j2")
        values = {"name": name, "share": share, "where": mount_point(name), "options": mount_options(name, share)}
        return {unit_file(mount_unit(name)): text(template.render(values, seconds=seconds))}

    def _service(self, node: Node) -> Files:
        names = [name + FOLLOWING if share.follow_links else name for name, share in self._shares.items()]
        command = agent.command(self.topology, "keep-shares", node.name, *names)
        template = environment(__package__).get_template("shares.service.j2")
        return {unit_file(UNIT): text(template.render(command=command, watchdog=watchdog_settings(self.topology)))}

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check the shares. A dead NAS must block no maintenance, so it fails only a run that changes them."""
        found = [*await problems(cluster, seconds=5), *await symbolic_links.problems(cluster)]
        if any(step.startswith(f"{self.name}@") for step in cluster.changed()):
            return found
        for one in found:
            cluster.note(f"{one.host}: {one.what}")
        return []


def mount_options(name: str, share: Share) -> list[str]:
    """Return the mount options. With `hard`, programs wait for a silent NAS instead of losing their writes."""
    options = ["nofail", "nosuid", "nodev", "hard", *_connection(name, share), *_ownership(share)]
    if share.options:
        options.append(share.options)
    return options


def _connection(name: str, share: Share) -> list[str]:
    """Return the options for the connection. A shared SMB connection would keep the options of an earlier mount."""
    if share.kind == "nfs":
        return ["retry=0"]
    return ["nosharesock", f"credentials={credentials(name)}" if share.secret else "guest"]


def _ownership(share: Share) -> list[str]:
    """Return the options that let a container's root write to an SMB share, which has no Unix owners of its own.

    The kernel checks the mode 0755 against this owner. `noperm` would let every user of a host write instead.
    """
    configured = {option.partition("=")[0] for option in (share.options or "").split(",")}
    if share.kind == "nfs" or configured & _OWNERSHIP_OPTIONS:
        return []
    return [f"uid={_CONTAINER_ROOT}", f"gid={_CONTAINER_ROOT}"]


async def host_problems(topology: Topology, host: Host, seconds: int) -> list[Problem]:
    shares = topology.shares or {}
    commands = (["sh", "-c", _ANSWERS, "sh", host.patience(seconds), f"{SHARES}/{name}"] for name in shares)
    results = await asyncio.gather(*(host.query(argv, ok=None) for argv in commands))
    return [
        Problem(
            host.name, f"the share {name} is unavailable", f"an answer from {share.source}",
            "not mounted" if result.status == 1 else "no answer", f"journalctl -n 9 -u {mount_unit(name)}",
            f"Check that the NAS runs and lets this host use {share.source}. The host then mounts it by itself.",
        )
        for (name, share), result in zip(shares.items(), results, strict=True)
        if not result.ok
    ]  # fmt: skip


async def problems(cluster: Cluster, seconds: int) -> list[Problem]:
    """Return the problems of the hosts that answer. Other roles report the rest."""
    found = await cluster.each(lambda _node, host: answer_or_error(host_problems(cluster.topology, host, seconds)))
    return [one for listed in split(found)[0].values() for one in listed]

"""Set up S3 object storage: a gateway on every host, and S3 users. The `ceph_pool` role creates the pools."""

import json
from pathlib import Path
from typing import ClassVar

from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.role import Problem, Role, Rollout
from meshctl.host.base import Files, Host
from meshctl.services.ceph.gateway_hosts import gateway_unit, runs_gateway
from meshctl.services.ceph.gateway_scheme import gateway_in_effect, record_scheme
from meshctl.services.parsing import parse_output
from meshctl.services.systemd.removal import present_anywhere, stop
from meshctl.services.systemd.units import units
from meshctl.services.tls import https_paths
from meshctl.topology import Node

from . import parse
from .gateways import files, key_directory, run_gateway
from .probe import USER
from .users import ROOT, create_users, has_object_storage

_PROBE = Path(__file__).with_name("probe.py").read_bytes()
_SECONDS = 5


class CephGatewayRole(Role):
    """The role that runs the object gateways. It queries nothing if the topology has no `ceph.gateway`."""

    name: ClassVar[str] = "ceph_gateway"
    summary: ClassVar[str] = "object storage over S3, with a gateway on every host"
    needs: ClassVar[frozenset[str]] = frozenset({"ceph_health"})
    rollout: ClassVar[Rollout] = Rollout.LEADER_FIRST  # the first gateway writes data that all others read
    poll: ClassVar[float] = 0.5

    def is_in_topology(self) -> bool:
        """Return whether the topology has object storage."""
        return self.topology.ceph.gateway is not None

    async def has_other_work(self, cluster: Cluster) -> bool:
        """Return whether a host still has a gateway, which maintenance must stop and start."""
        return await present_anywhere(cluster, *map(key_directory, self.topology.nodes))

    def further_needs(self) -> frozenset[str]:
        """Return the `pki` role as an additional dependency if the gateways need certificates for HTTPS."""
        gateway = self.topology.ceph.gateway
        return frozenset({"pki"} if gateway and gateway.tls is not False else ())

    def render(self, node: Node) -> Files:
        """Return the systemd drop-in with the gateway's startup options."""
        gateway = self.topology.ceph.gateway
        return files(gateway, node) if gateway and runs_gateway(self.topology, node) else {}

    async def apply(self, node: Node, host: Host, cluster: Cluster) -> None:
        """Start the gateway. On the first host, also create the users."""
        gateway = self.topology.ceph.gateway
        unwanted = not runs_gateway(self.topology, node)
        stopping = unwanted and any(
            runs_gateway(old, one) for old in cluster.earlier for one in old.nodes if one.name == node.name
        )
        if stopping:
            await stop(host, gateway_unit(node), reason="the topology no longer has a gateway on this host")
        if gateway is None:
            return
        gateway = await gateway_in_effect(host, gateway)
        if node == self.topology.nodes[0]:
            await record_scheme(host, gateway)
            await create_users(host, gateway.users)
        if runs_gateway(self.topology, node):
            await run_gateway(gateway, node, host)
        elif not stopping and (await units(host, gateway_unit(node)))[gateway_unit(node)].runs:
            command = f"systemctl disable --now {gateway_unit(node)}"
            cluster.note(
                f"{node.name} is no longer in ceph.gateway.nodes, but its gateway is still running; to stop it: "
                f"{command}"
            )

    async def verify(self, cluster: Cluster) -> list[Problem]:
        """Check that each gateway stores, returns and deletes an object, and that all configured users exist."""
        gateway, host = self.topology.ceph.gateway, cluster.leader
        if gateway is None:
            return []
        addresses = {node.name: str(node.loopback) for node in self.topology.nodes if runs_gateway(self.topology, node)}
        if not await has_object_storage(host):
            what, advice = "there is no object storage", bootstrap_first("Run bootstrap to create the object storage.")
            return [Problem(host.name, what, f"a pool {ROOT}", "none", "ceph osd lspools", advice)]
        seconds = int(host.patience(_SECONDS))
        ca = (await https_paths(host)).trusted if (await gateway_in_effect(host, gateway)).tls else ""
        options = {"gateways": addresses, "port": gateway.port, "ca": ca, "seconds": seconds}
        result = await host.query(["python3", "-", json.dumps(options)], stdin=_PROBE, ok=None)
        if not result.ok:
            error = (result.stderr.strip().splitlines() or [f"exit status {result.status}"])[-1]
            what, command = "the object storage cannot be tested", f"radosgw-admin user info --uid={USER} >/dev/null"
            advice = f"If the user {USER} does not exist, run bootstrap to create it."
            return [Problem(host.name, what, f"the keys of the user {USER}", error, command, advice)]
        seen = parse_output(host.name, ["probe.py"], parse.probed, result.stdout)
        problems = [
            Problem(
                node.name,
                "the gateway doesn't store objects",
                "an object written, read and deleted",
                seen.faults[node.name],
                f"systemctl status {gateway_unit(node)}",
                f"Check the gateway's log: journalctl -u {gateway_unit(node)}",
                unit=gateway_unit(node),
            )
            for node in self.topology.nodes
            if seen.faults.get(node.name)
        ]
        missing = [] if problems else [user for user in gateway.users if user not in seen.users]
        return problems + [
            Problem(
                host.name,
                f"the object storage has no user '{user}'",
                user,
                ", ".join(sorted(seen.users - {USER})) or "none",
                "radosgw-admin user list",
                bootstrap_first("Run bootstrap to create the user."),
            )
            for user in missing
        ]

"""Create a test instance on every host in a separate project, let the instances ping each other, and remove them."""

import asyncio
from collections.abc import Collection, Mapping
from pathlib import Path

from tenacity import AsyncRetrying, RetryError, retry_if_result, stop_after_attempt

from meshctl.contract.cluster import Cluster
from meshctl.errors import CommandError, HostError, ParseError, RefusedError, WaitError
from meshctl.host.base import Host
from meshctl.services import incus as incusapi
from meshctl.services.incus.overlay import mtu
from meshctl.services.slow_hosts import timers
from meshctl.services.together import together
from meshctl.topology import Node, Topology

from . import dns, gateway, machine, parse
from .plan import ALIAS, FEATURES, HEADERS, MARK, PROJECT, UNHEALED, UPLINK_MTU, gateways, image, instance

_HERE = Path(__file__).parent
_IMAGE = (_HERE / "image.sh").read_text()
_PINGS = (_HERE / "pings.sh").read_text()

LAUNCH = 120.0
"""The timeout in seconds for launching an instance, which may include downloading the configured image."""

BOOT = 60.0
"""The timeout in seconds for all test instances to get an IP address.

The BusyBox image needs about one second. The image of a full distribution takes longer.
"""

TRIES = 8
"""The number of pings, of one second each, after which a target is considered unreachable."""

SMALL_PAYLOAD = 56
"""The default payload of `ping` in bytes, which fits every MTU."""

UNCONNECTED = "Only running operations can be connected"
"""The error from `incus exec` if connecting takes more than 5 s (github.com/canonical/lxd/issues/17797)."""

EXECS = 5
"""The maximum number of attempts to get the complete output of a command in an instance.

On the instance's own host, `incus exec` occasionally loses the output of a short command and still exits with 0. With
Incus 6.0.4, this happened in 9 of 720 runs at a load average of 28.
"""

_NO_ADDRESS = "Insufficient dynamic addresses allocated"
"""The error from Incus if ovn-northd is reconnecting and assigns no address in time. The next start succeeds."""

# Without the rbd kernel module, the test instances run on the local pool.
_CAN_MAP = "test -d /sys/module/rbd || modprobe -n -q rbd"


class Instances:
    """The instances of one smoke test. A virtual machine is included if `route` names the hosts to test it on."""

    def __init__(self, topology: Topology, cluster: Cluster, route: machine.Route | None = None) -> None:
        self._route = route
        self._topology = topology
        self._cluster = cluster
        self._nodes = topology.instance_hosts
        self._lead = cluster.host(self._nodes[0])

    async def remove_leftovers(self) -> None:
        """Remove the project that an interrupted test left behind. Raise RefusedError if meshctl did not create it."""
        config = (await incusapi.read(self._lead, "/1.0/projects?recursion=1", parse.projects)).get(PROJECT)
        if config is None:
            return
        if config.get(MARK) != FEATURES[MARK]:
            raise RefusedError(
                self._lead.name,
                f"Incus has a project {PROJECT} that meshctl did not create (it lacks {MARK}={FEATURES[MARK]})",
                advice="Rename or remove that project.",
            )
        await self._lead.until(
            "the operations of an interrupted test to finish", self._running_operations, timeout=machine.START
        )
        await self.remove("remove what was left behind by an interrupted test")

    async def _running_operations(self) -> str:
        """Return the descriptions of the operations that are still running in the test project.

        Incus continues an operation after its client has exited, and an instance cannot be deleted while it is being
        created or moved.
        """
        path = f"/1.0/operations?recursion=1&project={PROJECT}"
        return ", ".join(await incusapi.read(self._lead, path, parse.running_tasks))

    async def remove(self, reason: str = "the smoke test has finished") -> None:
        """Delete the test instances and then the test project. The instances stop in parallel, to save time."""
        containers = self._cluster.each(lambda node, host: self._discard(node, host, reason), self._nodes)
        await together(containers, *([machine.discard(self._cluster, self._route, reason)] if self._route else []))
        # The command prompts for confirmation and has no flag to skip the prompt.
        argv = ["incus", "project", "delete", "--force", PROJECT]
        for remaining in reversed(range(machine.ATTEMPTS)):
            try:
                await self._lead.run(argv, stdin=b"yes\n", reason=reason, timeout=LAUNCH)
            except CommandError as error:
                if not remaining or not incusapi.RBD_TIMED_OUT.search(error.stderr):
                    raise
            else:
                return

    async def _discard(self, node: Node, host: Host, reason: str) -> None:
        argv = ["incus", "delete", "-q", "--force", "--project", PROJECT, instance(node.name)]
        await host.run(argv, reason=reason, timeout=LAUNCH, ok=None)

    async def run(self) -> None:
        """Test the containers and boot the virtual machine, in parallel or, on slow hosts, one after the other.

        The migration comes last. If it fails, the agent restarts Incus on the source, which would interrupt the launch
        of a container there and so hide the cause.
        """
        pool, servers, _ = await asyncio.gather(self._pool(), dns.servers(self._topology, self._lead), self._prepare())
        if self._route is None:
            await self._test_containers(pool, servers)
            return
        if timers(self._topology).smoke_in_turn:
            await self._test_containers(pool, servers)
            await machine.boot(self._cluster, self._route, pool)
        else:
            await together(self._test_containers(pool, servers), machine.boot(self._cluster, self._route, pool))
        await machine.migrate(self._cluster, self._route, pool)

    async def _test_containers(self, pool: str, servers: list[str]) -> None:
        """Launch the test containers and check their network.

        Each container pings the other containers and the uplink's gateway, and resolves a DNS name.
        """
        await self._launch_all(pool)
        addresses = await self._addresses()
        targets = [f"{address}/{self._payload(address)}" for address in (*addresses, *gateways(self._topology))]
        targets += [f"{server}/names" for server in servers]
        results = await self._cluster.each(lambda node, host: self._ping(node, host, targets), self._nodes)
        ignoring = [address for address in gateways(self._topology) if await self._ignores_pings(address, results)]
        self._check_pings(results, addresses, ignoring)
        for address in ignoring:
            self._cluster.note(gateway.ignored_pings_note(address))
        if note := dns.failure_note(servers, results):
            self._cluster.note(note)

    async def _pool(self) -> str:
        able = await self._cluster.each(lambda _node, host: host.query(["sh", "-c", _CAN_MAP], ok=None), self._nodes)
        unable = [name for name, result in able.items() if not result.ok]
        if not unable:
            return self._topology.incus.remote_pool
        self._cluster.note(
            f"{', '.join(unable)} cannot map RBD images (no rbd kernel module), so the smoke test runs its instances "
            f"on the pool {self._topology.incus.local_pool} and tests the Ceph pool through librbd"
        )
        return self._topology.incus.local_pool

    async def _prepare(self) -> None:
        options = [word for key, value in FEATURES.items() for word in ("-c", f"{key}={value}")]
        await self._lead.run(
            ["incus", "project", "create", "-q", PROJECT, *options], reason="create the smoke test's project"
        )
        if self._topology.smoke.image is None:
            argv = ["sh", "-c", _IMAGE, "sh", PROJECT, ALIAS, PROJECT]
            await self._lead.run(argv, reason="build the smoke test's image")

    async def _launch_all(self, pool: str) -> None:
        """Launch the containers on all hosts in parallel.

        On the Ceph pool, one container is created first, which imports the image for all members. Otherwise every
        member tries to import it, and all but one fail with "UNIQUE constraint failed" (Incus 6.0.4).
        """
        ahead = self._nodes[:1] if pool == self._topology.incus.remote_pool else ()
        for node in ahead:
            await self._launch(node, self._lead, pool, "create")
        await self._cluster.each(
            lambda node, host: self._launch(node, host, pool, "start" if node in ahead else "launch"), self._nodes
        )

    async def _launch(self, node: Node, host: Host, pool: str, verb: str) -> None:
        """Create an instance, start it, or both."""
        name, network = instance(node.name), self._topology.incus.network
        where = ["--project", PROJECT, "--target", node.name, "-s", pool, "-n", network]
        new = [image(self._topology), name, *where, *UNHEALED]

        async def attempt() -> str:
            """Return the error of a start that is worth repeating, or an empty string after a success."""
            nonlocal verb
            argv = ["incus", verb, "-q", *([name, "--project", PROJECT] if verb == "start" else new)]
            try:
                await host.run(argv, reason="launch the smoke test's instance", timeout=LAUNCH)
            except CommandError as error:
                stderr = error.stderr.strip()
                if _NO_ADDRESS not in stderr and not incusapi.RBD_TIMED_OUT.search(stderr):
                    raise await self._start_error(host, name, error) from error
                await self._discard(node, host, f"the instance did not start: {stderr}")
                verb = "launch" if verb == "start" else verb
                return stderr
            return ""

        try:
            await AsyncRetrying(stop=stop_after_attempt(4), retry=retry_if_result(bool))(attempt)
        except RetryError as error:
            raise HostError(
                host.name,
                f"{name} did not start in four attempts: {error.last_attempt.result()}",
                advice="Check journalctl -u incus and /var/log/incus on that host, then run bootstrap again.",
            ) from None

    async def _start_error(self, host: Host, name: str, error: CommandError) -> HostError:
        """Return an error that explains why an instance did not start.

        Incus reports only that LXC failed, so the cause is read from the instance's log.
        """
        show = ["incus", "info", "--project", PROJECT, name, "--show-log"]
        log = await host.query(show, ok=None)
        reasons = parse.log_errors(log.stdout) or error.stderr.strip().splitlines()[-3:]
        return HostError(
            host.name,
            f"`{' '.join(error.argv)}` failed: {' / '.join(reasons)}",
            advice=f"On that host, run: {' '.join(show)}. The test instances are kept until the next run.",
        )

    async def _addresses(self) -> dict[str, str]:
        """Wait until the instances have their addresses, and return the instance names keyed by address."""
        found: dict[str, dict[int, str]] = {}
        path = f"/1.0/instances?recursion=2&project={PROJECT}"
        wanted = [(instance(node.name), one.version) for node in self._nodes for one in self._topology.overlay]

        async def missing() -> str:
            found.update(await incusapi.read(self._lead, path, parse.addresses))
            lacking = ((name, version) for name, version in wanted if version not in found.get(name, {}))
            return ", ".join(f"{name} has no IPv{version} address" for name, version in lacking)

        await self._lead.until("the instances' addresses", missing, timeout=BOOT, every=0.1)
        return {found[name][version]: name for name, version in wanted}

    def _exec(self, node: Node, *command: str) -> list[str]:
        return ["incus", "exec", "-T", "--project", PROJECT, instance(node.name), "--", *command]

    async def _ping(self, node: Node, host: Host, targets: list[str]) -> parse.Pings:
        argv = self._exec(node, "sh", "-c", _PINGS, "sh", host.patience(TRIES), *targets)
        retrying = AsyncRetrying(stop=stop_after_attempt(EXECS), retry=retry_if_result(_is_cut_short))
        try:
            output: str = await retrying(_exec_output, host, argv)
        except RetryError as error:
            output = error.last_attempt.result()
        try:
            return parse.pings(output)
        except ValueError as error:
            raise ParseError(host.name, self._exec(node, "sh"), "the MTU and the pings' results", output) from error

    async def _ignores_pings(self, address: str, found: Mapping[str, parse.Pings]) -> bool:
        """Return whether the instances reach a gateway that answers no ping of any size.

        A gateway that answers some instances, or only small pings, shows a fault of the network instead.
        """
        if not all(address in pings.silent for pings in found.values()):
            return False
        small = await self._ping(self._nodes[0], self._lead, [f"{address}/{SMALL_PAYLOAD}"])
        return bool(small.silent) and await gateway.is_resolved(self._topology, self._nodes[0], self._lead, address)

    def _payload(self, target: str) -> int:
        """Return the ping payload size that exactly fills the MTU of the path to an instance or to the gateway."""
        whole = mtu(self._topology)
        outside = target in gateways(self._topology)
        return (min(whole, UPLINK_MTU) if outside else whole) - HEADERS[6 if ":" in target else 4]

    def _check_pings(
        self, found: Mapping[str, parse.Pings], addresses: Mapping[str, str], ignoring: Collection[str]
    ) -> None:
        """Raise an error unless every instance has the expected MTU and all its pings were answered.

        `ignoring` lists the gateways that need not answer.

        The two checks verify the path MTU. Each ping fills the instance's MTU exactly, so it is sent unfragmented, and
        OVN does not allow tunnel packets to be fragmented (the OVS tunnel option df_default).
        """
        wanted = mtu(self._topology)
        for name, pings in found.items():
            if pings.mtu != wanted:
                raise HostError(
                    name,
                    f"the test instance has MTU {pings.mtu}, not {wanted}",
                    advice=f"Check the network's MTU with: incus network get {self._topology.incus.network} bridge.mtu",
                )
        silent = [(name, target) for name, pings in found.items() for target in pings.silent if target not in ignoring]
        if silent:
            seen = ", ".join(
                f"{instance(name)} gets no reply from {addresses.get(to, 'the gateway')} ({to})" for name, to in silent
            )
            node, target = silent[0]
            ping = f"ping -c 1 -s {self._payload(target)} {target}"
            command = f"incus exec --project {PROJECT} {instance(node)} -- {ping}"
            raise WaitError(
                f"pings of {wanted} bytes between the instances",
                float(self._lead.patience(TRIES)),
                seen,
                advice=f"To repeat the ping, run on any host: {command}. The instances are kept until the next run.",
            )


def _is_cut_short(output: str) -> bool:
    return not output.endswith("end\n")


async def _exec_output(host: Host, argv: list[str]) -> str:
    """Return the output of an `incus exec` command, or "" if it could not connect to the instance in time."""
    try:
        return (await host.query(argv, timeout=TRIES + 15.0)).stdout
    except CommandError as error:
        if UNCONNECTED not in error.stderr:
            raise
        return ""

"""Reach a repository from this machine if that is possible, and otherwise through a host."""

import asyncio
import shutil
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from pathlib import Path

from meshctl.backup.repository import keys, spare
from meshctl.backup.repository.access import Access
from meshctl.backup.repository.inventory import Inventory
from meshctl.backup.repository.stored import packages
from meshctl.backup.repository.workers import Worker
from meshctl.contract.cluster import Cluster
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.host.clusterlock import locked
from meshctl.host.holder import Holder
from meshctl.operations.connection import connect_for_job
from meshctl.operations.operator import Operator
from meshctl.reminders import waiting_for
from meshctl.secrets import Seal
from meshctl.services.apt.software import install_for_section, installed
from meshctl.services.together import together
from meshctl.topology import Topology


async def install_restic(
    cluster: Cluster, access: Access, lock: Callable[[], AbstractAsyncContextManager[object]]
) -> None:
    """Install the packages on the hosts that lack them, which needs the cluster lock."""
    hosts, names = cluster.hosts.values(), packages(access)
    if not all(await asyncio.gather(*(installed(host, name) for host in hosts for name in names))):
        async with lock():
            await together(*(install_for_section(host, cluster, "backup", names) for host in hosts))


def _works_here(operator: Operator, access: Access) -> bool:
    """Return whether this machine is worth a try. The addresses of a lab mean nothing outside of it."""
    return bool(shutil.which("restic")) and (
        Path(access.location).exists() if access.is_directory else operator.lab is None
    )


async def _open(
    stack: AsyncExitStack, operator: Operator, host: Host | None, access: Access, *, repairs: bool
) -> Worker:
    worker = await stack.enter_async_context(Worker(host, access, keeps_owner=True).running())
    await keys.restic_version(worker)
    seal = Seal((), operator.age_identity)
    if repairs:
        await spare.unlock_for_repair(worker, host, seal, operator.say)
    else:
        await keys.unlock(worker, seal)
    return worker


async def _reach(
    stack: AsyncExitStack, operator: Operator, topology: Topology | None, access: Access, *, repairs: bool
) -> Worker:
    Seal((), operator.age_identity).identities(f"the password of {access}")
    if not topology:
        return await _open(stack, operator, None, access, repairs=repairs)
    if _works_here(operator, access):
        try:
            return await _open(stack, operator, None, access, repairs=repairs)
        except HostError as error:
            operator.say(f"trying a host instead of {error}")
    (state := operator.state(topology)).ensure()
    hosts = await stack.enter_async_context(connect_for_job(topology, operator, state, accept_new=False, some=True))
    cluster = Cluster(topology, hosts, state)
    await install_restic(cluster, access, lambda: locked(hosts, Holder.here("restic"), say=operator.say))
    return await _open(stack, operator, cluster.leader, access, repairs=repairs)


@asynccontextmanager
async def open_repository(
    operator: Operator, topology: Topology | None, access: Access, *, repairs: bool = False
) -> AsyncIterator[tuple[Worker, Inventory]]:
    """Open a repository with the owner's age key. Without a topology, restic must run on this machine.

    With `repairs`, a lost or damaged `config` or key file is put back first.
    """
    async with AsyncExitStack() as stack:
        stack.enter_context(waiting_for(str(access)))
        worker = await _reach(stack, operator, topology, access, repairs=repairs)
        yield worker, await Inventory.read(worker, topology.cluster if topology else "")

"""The same for Incus alone, without a lab: `python -m tests.answers.incus RELEASE`, of the lab's images.

Two members answer all that meshctl asks of a cluster that it imports; `data/incus-VERSION.jsonl` gets it.
"""

import asyncio
import sys
import tempfile
from pathlib import Path

from meshctl.services import parsing
from tests.answers.record import recording

MADE = """
incus network create lan --type=bridge --target node1
incus network create lan --type=bridge --target node2
incus network create lan --type=bridge ipv4.address=10.30.0.1/24 ipv4.nat=true ipv6.address=none
incus network forward create lan 10.30.0.9 target_address=10.30.0.10
incus network acl create web
incus network acl rule add web ingress action=allow protocol=tcp destination_port=80
incus network zone create lab.example.net
incus network zone record create lab.example.net www
incus network zone record entry add lab.example.net www A 203.0.113.50
incus project create shop -c features.networks=false -c limits.cpu=4
incus config trust add -q laptop
incus config trust add -q --restricted --projects shop phone
incus config set user.meshctl.smoke=x
"""
EVACUATE = ("incus", "cluster", "evacuate", "-q", "--force", "node2")


def main(release: str, record: Path) -> str:
    """Let two members answer; returns their version."""
    with record.open("w") as file:
        parsing.parser = recording(parsing.parser, file)
        # Whoever is imported now gets the parser that records.
        from meshctl.contract.existing import Existing  # noqa: PLC0415
        from meshctl.engine.abilities import offered  # noqa: PLC0415
        from meshctl.engine.discovery import discover  # noqa: PLC0415
        from meshctl.roles.incus import evacuation, maintenance, member_config, status, trust  # noqa: PLC0415
        from meshctl.roles.smoke import parse as smoke  # noqa: PLC0415
        from meshctl.services import incus as api  # noqa: PLC0415
        from meshctl.services.incus import member_operations  # noqa: PLC0415
        from meshctl.topology import load  # noqa: PLC0415
        from tests.clusters import cluster_of  # noqa: PLC0415
        from tests.lab import conftest, incuspair  # noqa: PLC0415

        async def ask(first: incuspair.Member, second: incuspair.Member) -> None:
            topology = load(conftest.ROOT / conftest.TRIANGLE).without("node3")
            cluster, node = cluster_of(topology, [first, second]), topology.nodes[1]
            assert (await status.condition(cluster)).state == "healthy"
            for role in discover():
                if role.startswith("incus") and (existing := offered(role, Existing)):
                    await existing.look(cluster)
            await trust.list_clients(cluster)
            await member_config.inherited_values(node, first)
            await api.pool_here(first, "local")
            await maintenance.database_error(first)
            for path, read in (
                (api.DEFAULT_PROFILE, api.devices),
                ("/1.0/instances?recursion=2&all-projects=true", smoke.addresses),
                ("/1.0/projects?recursion=1", smoke.projects),
                ("/1.0", smoke.record),
            ):
                await api.read(first, path, read)
            moving = asyncio.create_task(asyncio.to_thread(first.does, *EVACUATE))
            while not moving.done():
                await api.read(second, member_operations.OPERATIONS, member_operations.moves)
                await asyncio.sleep(0)
            await moving
            await evacuation.evacuate(node, first)
            await evacuation.restore(node, first)

        with incuspair.pair(release) as (first, second):
            for line in MADE.strip().splitlines():
                first.does(*line.split())
            asyncio.run(ask(first, second))
            return first.does("incus", "--version").stdout.strip()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as folder:
        answers = Path(folder, "record.jsonl")
        version = main(sys.argv[1], answers)
        from tests.answers.capture import write

        write(f"incus-{version}", answers)

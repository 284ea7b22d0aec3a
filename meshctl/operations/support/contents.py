"""Collect the files of a support archive, and remove what must not leave the owner's machine."""

import asyncio
import json
import platform
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime

from meshctl import __version__
from meshctl.condition.timeline.logs import HostLog, fetch_logs
from meshctl.condition.timeline.model import Timeline
from meshctl.condition.timeline.rules import PATTERNS
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import answer_or_error
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.host.holder import Holder
from meshctl.state import StateFolder
from meshctl.topology import Node, Topology, loader, positions
from meshctl.topology.named_files import named_files

from .aliases import Aliases, names_in_text, names_in_topology
from .archive import TIMELINE, Member, strings
from .redaction import Redactor, read_secrets, redact_topology

LINES = 5000
"""The maximum number of lines from each source on a host."""
RUNS = 3

# Ceph's audit log and the logs of sudo, sshd and instances are left out, because they contain commands and users' data.
_SOURCES = (
    *PATTERNS,
    *("incus", "ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "networking", "NetworkManager"),
    *("meshctl-timers", "meshctl-shutdown", "meshctl-exporter", "meshctl-examiner"),
    *("ovn/ovn-controller.log", "ovn/ovn-northd.log", "openvswitch/ovs-vswitchd.log"),
)
_VERSIONS = (
    "grep ^PRETTY_NAME= /etc/os-release; uname -srm; "
    "dpkg-query -W systemd chrony frr openvswitch-switch 'ovn-*' 'ceph-*' 'incus*' 'qemu-system-*' | awk 'NF > 1'"
)


@dataclass(frozen=True, slots=True)
class Contents:
    """The files that are ready to be written, notes on what is missing, and the alias of each replaced name."""

    members: list[Member]
    notes: list[str]
    aliases: dict[str, str]


async def host_files(cluster: Cluster, since: datetime) -> list[Member]:
    """Return the versions and the logs of the hosts."""
    logs, versions = await asyncio.gather(
        fetch_logs(cluster, since.timestamp(), dict.fromkeys(_SOURCES, ("",)), LINES), cluster.each(_versions)
    )
    own = f"meshctl {__version__}, Python {platform.python_version()}, {platform.system()}"
    return [
        Member("versions.txt", "versions of meshctl, kernels and packages", "\n\n".join([own, *versions.values()])),
        *(_log_file(name, log) for name, log in logs.items()),
    ]


async def _versions(node: Node, host: Host) -> str:
    result = await answer_or_error(host.query(["sh", "-c", _VERSIONS]))
    return f"{node.name}\n{result.message if isinstance(result, HostError) else result.stdout.strip()}"


def _log_file(host: str, log: HostLog) -> Member:
    lines = [f"# {gap}" for gap in log.gaps]
    lines += (f"{datetime.fromtimestamp(one.at, UTC).isoformat()} {one.source}: {one.message}" for one in log.records)
    description = "logs of the kernel and the daemons" if log.readable else "the reason why the logs are missing"
    return Member(f"logs/{host}.log", description, "\n".join(lines))


def _run_logs(state: StateFolder) -> Iterator[Member]:
    for number, path in enumerate(sorted(state.runs.glob("*.jsonl"))[-RUNS:], 1):
        lines = path.read_text(encoding="utf-8", errors="replace").splitlines()[-LINES:]
        name = f"runs/{number}-{path.stem.partition('-')[2]}.json"
        yield Member(name, "log of a recent run on this machine", [_run_event(line) for line in lines])


def _run_event(line: str) -> object:
    try:
        return json.loads(line)
    except ValueError:  # The last line of a killed run can be incomplete.
        return line


def assemble(
    topology: Topology, state: StateFolder, timeline: Timeline, collected: Sequence[Member], *, anonymize: bool
) -> Contents:
    """Add the local files and a list of contents to the collected files, and filter all of them."""
    secret_files = (one.path for one in named_files(topology) if one.secret or one.where[-1] == "cloud_init_file")
    secrets, notes = read_secrets([*secret_files, *state.path.glob("*.key"), *state.path.glob("*.pem")])
    notes += timeline.notes
    document = redact_topology(positions.parse(loader.read(topology.source)).data, secrets)
    members = [
        Member("topology.yaml", "the topology without comments and secrets", document),
        Member(TIMELINE, "the timeline, for `meshctl why --from`", timeline.model_dump(mode="json")),
        *collected,
        *_run_logs(state),
    ]
    members.insert(0, _index(members, notes, anonymize=anonymize))
    redactor = Redactor(secrets)
    members, notes = [one.filtered(redactor) for one in members], [redactor(note) for note in notes]
    if not anonymize:
        return Contents(members, notes, {})
    mentioned = (name for one in members for text in strings(one.content) for name in names_in_text(text))
    configured = names_in_topology(members[1].content)  # The topology follows the list of contents.
    aliases = Aliases([*_known_names(topology, timeline), *configured, *mentioned])
    paths = {f"logs/{node.name}.log": f"logs/{aliases(node.name)}.log" for node in topology.nodes}
    members = [replace(one.filtered(aliases), name=paths.get(one.name, one.name)) for one in members]
    return Contents(members, notes, aliases.names)


def _index(members: Sequence[Member], notes: Sequence[str], *, anonymize: bool) -> Member:
    heading = f"Secrets were removed. Names and addresses were {'' if anonymize else 'not '}replaced."
    lines = [heading, "", *(f"{one.name}: {one.description}" for one in members), "", *notes]
    return Member("CONTENTS.txt", "this list", "\n".join(lines))


def _known_names(topology: Topology, timeline: Timeline) -> Iterator[tuple[str, str]]:
    operator = Holder.here("")
    yield from (("host", node.name) for node in topology.nodes)
    yield from (("cluster", topology.cluster), ("user", operator.who), ("machine", operator.where))
    yield "file", str(topology.source)
    for instance in (*(timeline.instances or ()), *(name for one in timeline.incidents for name in one.instances)):
        project, _, name = instance.rpartition("/")
        yield from (("name", project), ("instance", name))

"""Report which instances need attention, which hosts can run VMs, and whether memory suffices if a host fails."""

import asyncio
import shlex
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from functools import partial

from meshctl.agent.instances import conflicts, marks, mobility, placement
from meshctl.agent.instances.inventory import Instance, Inventory
from meshctl.agent.sizes import format_size
from meshctl.contract.advice import bootstrap_first
from meshctl.contract.cluster import Cluster
from meshctl.contract.condition import Condition, Finding, KnownIssue, State, Status, answer_or_error, host_parts, split
from meshctl.errors import HostError
from meshctl.host.base import Host
from meshctl.services.apt.distributions import MACHINES
from meshctl.services.incus import oversized_mtu, virtualization
from meshctl.services.incus.database import read_inventory
from meshctl.services.systemd import agent
from meshctl.topology import Node, Topology

from . import crashed, presence, role, single_copies, stateful_stop
from .down_alert import with_down_alert
from .host_needs import unmet_needs
from .role import HostFacts

ENOUGH_MEMORY = "enough memory if a host fails"

SHORT = KnownIssue("memory-shortfall", "If a host fails, the other hosts do not have enough memory for its instances.")
NOT_STARTED = KnownIssue(
    "instance-not-started", "An instance that was running was not restarted after healing or maintenance."
)
WOULD_NOT_START = KnownIssue(
    "duplicate-address", "A running instance would not start again, because another instance has its fixed address."
)
NO_VMS = KnownIssue(
    "no-virtual-machines", "A host cannot run virtual machines, but it can run containers.", advisory=True
)
VENDORS = KnownIssue("mixed-cpu-vendors", "Virtual machines cannot migrate live between some hosts.", advisory=True)
THREADS = KnownIssue(
    "mixed-cpu-threads", "Before Incus 7.0.2, virtual machines cannot migrate live between some hosts.", advisory=True
)
WEAK_CPU = KnownIssue(
    "weak-cpu", "One host's CPU limits the CPU features of the virtual machines on all hosts.", advisory=True
)
RESTARTS = KnownIssue(
    "vm-restarts", "Maintenance restarts a virtual machine instead of migrating it live.", advisory=True
)
TOGETHER = KnownIssue(
    "not-kept-apart", "Instances run on the same host although incus.keep_apart forbids this.", advisory=True
)
AWAY = KnownIssue(
    "instances-away", "Instances have not returned to their host after healing or maintenance.", advisory=True
)


async def condition(cluster: Cluster) -> Condition | None:
    """Return the status of the instances, or None if Incus does not respond. The `incus` role reports that failure."""
    topology = cluster.topology
    found, needs = await asyncio.gather(
        _read_hosts_and_database(cluster),
        cluster.each(lambda node, host: answer_or_error(unmet_needs(topology, node, host))),
    )
    if found is None:
        return None
    hosts, inventory, failed = found
    unmet, _ = split(needs)
    checked = {name: replace(facts, unmet=tuple(unmet.get(name, ()))) for name, facts in hosts.items()}
    return build_condition(topology, checked, inventory, failed)


async def _read_hosts_and_database(
    cluster: Cluster,
) -> tuple[dict[str, HostFacts], Inventory, dict[int, presence.Failure]] | None:
    hosts, _ = split(
        await cluster.each(lambda node, host: answer_or_error(_read_host_facts(cluster.topology, node, host)))
    )
    if len(hosts) <= len(cluster.hosts) // 2:
        return None
    host = cluster.hosts[next(iter(hosts))]
    result = await answer_or_error(asyncio.gather(read_inventory(host), presence.boot_failures(host)))
    return None if isinstance(result, HostError) else (hosts, *result)


async def _read_host_facts(topology: Topology, node: Node, host: Host) -> HostFacts:
    facts, oversized = await asyncio.gather(role.read_host_facts(node, host), oversized_mtu.ports_on(topology, host))
    return replace(facts, oversized=oversized)


def build_condition(
    topology: Topology, hosts: Mapping[str, HostFacts], inventory: Inventory, failed: Mapping[int, presence.Failure]
) -> Condition:
    """Build the status of the instances from the state of each host and the contents of the Incus database."""
    guarded = any(one.guard.installed for one in hosts.values())
    nodes = [node for node in topology.nodes if node.name in hosts and guarded]
    problems = tuple(
        one
        for node in nodes
        for one in (*hosts[node.name].unmet, *role.problems(topology, node, hosts[node.name], inventory))
    )
    short = _shortfalls(inventory)
    findings = [
        *_memory_findings(topology, short),
        *_not_started_findings(topology, inventory),
        *crashed.findings(topology, inventory),
        *_conflict_findings(inventory),
        *_shared_host_findings(inventory),
        *_displaced_findings(topology, inventory),
    ]
    running = {name for one in hosts.values() for name in one.running}
    findings += presence.not_running_findings(inventory, running, hosts, failed)
    findings += (
        one for facts in hosts.values() for one in oversized_mtu.findings(topology, inventory, facts.oversized)
    )
    details = [presence.count_summary(inventory, running, hosts), _memory_detail(inventory, short)]
    if topology.incus.virtual_machines:
        used = {name: facts for name, facts in hosts.items() if topology.node(name).runs_instances}
        findings += _host_findings(topology, used)
        findings += _weak_cpu_findings(hosts)
        findings += stateful_stop.findings(inventory)
        findings += () if topology.is_single_host else _restart_findings(inventory)
        details.append(
            f"{sum(one.runs_vms for one in used.values())} of {len(topology.instance_hosts)} hosts can run VMs"
        )
    return Condition(
        State.DEGRADED if problems or any(not one.advisory for one in findings) else State.HEALTHY,
        ", ".join(details),
        host_parts(hosts, problems, {}),
        findings=tuple(findings),
        problems=problems,
        carries=single_copies.by_host(topology, inventory),
        lacks=partial(_shortfall_text, inventory),
        successors=partial(placement.successors, inventory),
        has_instances=any(not one.runs_an_osd for one in inventory.instances),
    )


def _shortfall_text(inventory: Inventory, lost: Collection[str]) -> str:
    short = placement.shortfall(inventory, lost)
    return str(short) if short.instances else ""


def _shortfalls(inventory: Inventory) -> dict[str, placement.Shortfall]:
    each = {
        name: placement.shortfall(inventory, [name])
        for name in inventory.members
        if placement.could_lose_a_host(inventory)
    }
    return {name: one for name, one in each.items() if one.instances}


def _memory_detail(inventory: Inventory, short: Mapping[str, placement.Shortfall]) -> str:
    if any(member.capacity is None for member in inventory.members.values()):
        return "host memory unknown until bootstrap records it"
    if short:
        missing = max(one.missing for one in short.values())
        return f"{format_size(missing)} more memory needed if {' or '.join(short)} fails"
    free = sum(
        max(0, placement.free_memory(inventory, name)) for name, member in inventory.members.items() if member.serves
    )
    return ENOUGH_MEMORY if placement.could_lose_a_host(inventory) else f"{format_size(free)} of memory free"


def _memory_findings(topology: Topology, short: Mapping[str, placement.Shortfall]) -> Iterator[Finding]:
    fix = (
        "Add memory to the hosts, or lower `limits.memory` of virtual machines. You can also exclude a non-critical "
        "instance from failover by running `incus config set NAME cluster.evacuate=stop`. To reserve less memory for "
        f"the operating system and Ceph, set `incus.reserved_memory` in {topology.source}."
    )
    for name, shortfall in short.items():
        yield Finding(
            SHORT.name, name, f"if this host fails, {shortfall}", fix, "incus list --all-projects -c ensL,limits.memory"
        )


def _not_started_findings(topology: Topology, inventory: Inventory) -> Iterator[Finding]:
    for instance in placement.stranded(inventory):
        if reason := placement.not_healed_because(instance, inventory):
            fix = (
                "The healing agent then starts the instance within a minute. "
                "If you do nothing, the instance starts when its host is back online."
            )
            forget = shlex.join(agent.command(topology, "forget-backups", instance.member))
            first = f"To give up the backups on {instance.member}, run `{forget}` on another host."
            fix = f"{first if instance.backup else 'Fix the cause.'} {fix}"
            evidence = f"{instance} is down: {reason}"
            finding = NOT_STARTED.on(instance.member, evidence, fix, "journalctl -u meshctl-healing")
            yield with_down_alert(finding, instance, NOT_STARTED.name)
    for instance in inventory.instances:
        if not instance.running and marks.START in instance.config and inventory.members[instance.member].serves:
            failed = instance.config[marks.START] == marks.FAILED
            fix = f"Run `{instance.command('start')}` to start the instance or see the error. "
            fix += f"To leave it stopped, run `{instance.command('config unset', marks.START)}`."
            evidence = f"{instance} {'did not start' if failed else 'was stopped for maintenance'}"
            finding = Finding(
                NOT_STARTED.name,
                instance.member,
                evidence,
                fix,
                "journalctl -u meshctl-healing" if failed else instance.command("info"),
                leftover=not failed,
            )
            # The second alert waits for five minutes, in which a start that is only pending may still happen.
            yield with_down_alert(finding, instance, NOT_STARTED.name if failed else presence.NOT_RUNNING.name)


def _conflict_findings(inventory: Inventory) -> Iterator[Finding]:
    for instance, conflict in conflicts.of_running(inventory):
        evidence = f"{instance} would not start again, because {conflict.reason}"
        fix = f"Run `{conflict.command}` to remove the duplicate."
        finding = WOULD_NOT_START.on(instance.member, evidence, fix, instance.command("config show", "-e"))
        yield finding.with_alert(WOULD_NOT_START.name, name=instance)


def _host_findings(topology: Topology, hosts: Mapping[str, HostFacts]) -> Iterator[Finding]:
    off = "To run only containers, set `incus: {virtual_machines: false}` in the topology."
    for name, facts in hosts.items():
        if reason := facts.support.without_kvm:
            yield NO_VMS.on(name, reason, f"Containers still work on this host. {off}", "ls -l /dev/kvm")
        elif not facts.support.firmware:
            fix = bootstrap_first(
                f"Run `meshctl bootstrap {topology.source}`. If `packages.install` is off, first run "
                f"`apt-get install {' '.join(MACHINES)}` on this host. {off}"
            )
            yield NO_VMS.on(name, "the UEFI firmware for virtual machines is not installed", fix, "dpkg-query -W ovmf")
    support = {name: facts.support for name, facts in hosts.items()}
    if evidence := virtualization.threads_differ(support):
        fix = "Maintenance live-migrates VMs to a host with as many CPU threads if possible, or else restarts them."
        yield THREADS.on(next(iter(hosts)), evidence, fix, "lscpu")
    if evidence := virtualization.vendors_differ(support):
        fix = "Maintenance live-migrates VMs to a host with the same CPU vendor if possible, or else restarts them."
        yield VENDORS.on(next(iter(hosts)), evidence, fix, "grep -m1 vendor_id /proc/cpuinfo")


def _weak_cpu_findings(hosts: Mapping[str, HostFacts]) -> Iterator[Finding]:
    support = {name: facts.support for name, facts in hosts.items()}
    fix = (
        "To give a virtual machine all features of its host, set `migration.stateful=false`. It then restarts to move."
    )
    for name in hosts:
        if lacking := virtualization.withheld_features(support, name):
            evidence = f"virtual machines that can migrate live lack {', '.join(lacking)}, because this host does"
            yield WEAK_CPU.on(name, evidence, fix, "lscpu")


def _restart_findings(inventory: Inventory) -> Iterator[Finding]:
    """Report each virtual machine that maintenance would restart instead of migrating live.

    Virtual machines with an explicit `cluster.evacuate` mode are skipped, because the user chose that behaviour.
    """
    for instance in inventory.instances:
        if instance.is_vm and instance.running and mobility.mode(instance) == "auto" and not instance.runs_an_osd:
            bound = mobility.bound_because(instance, inventory)
            if reason := bound or mobility.restarts_because(instance, inventory):
                fix = _how_to_move_live(instance, inventory, bound=bool(bound))
                yield RESTARTS.on(
                    instance.member,
                    f"maintenance restarts {instance}: {reason}",
                    fix,
                    instance.command("config show", "-e"),
                )


def _how_to_move_live(instance: Instance, inventory: Inventory, *, bound: bool) -> str:
    mode = "stop" if bound else "migrate"
    accept = f"To accept the restarts, run `{instance.command('config set', f'cluster.evacuate={mode}')}`."
    steps = []
    if not inventory.on_ceph(instance.root_pool):
        steps.append(
            instance.command(
                "move",
                "--storage",
                next((name for name in inventory.drivers if inventory.drivers[name] == "ceph"), "POOL"),
            )
        )
    if not instance.enabled(virtualization.STATEFUL):
        steps.append(instance.command("config set", f"{virtualization.STATEFUL}=true"))
    if bound:
        return f"The virtual machine can migrate once it no longer depends on its host. {accept}"
    commands = " && ".join([instance.command("stop"), *steps, instance.command("start")])
    return f"To enable live migration, which needs one restart, run `{commands}`. {accept}"


def _shared_host_findings(inventory: Inventory) -> Iterator[Finding]:
    for instance in inventory.instances:
        others = [other for other in inventory.neighbours_to_avoid(instance, instance.member) if other.id < instance.id]
        if instance.running and others:
            free = [
                name
                for name in placement.candidates(instance, inventory)
                if not inventory.neighbours_to_avoid(instance, name)
            ]
            yield TOGETHER.on(
                instance.member,
                f"{instance} shares this host with {others[0]}",
                _how_to_separate(instance, inventory, free),
                "incus list --all-projects -c enL",
            )


def _how_to_separate(instance: Instance, inventory: Inventory, members: list[str]) -> str:
    target = next((name for name in members if placement.fits(instance, inventory, name)), "")
    if not target:
        return "No other host can currently run the instance."
    move = instance.command("move", "--target", target)
    live = instance.is_vm and instance.enabled(virtualization.STATEFUL)
    return f"Run `{move}`." if live else f"Run `{instance.command('stop')} && {move} && {instance.command('start')}`."


def _displaced_findings(topology: Topology, inventory: Inventory) -> Iterator[Finding]:
    for name in (member.name for member in inventory.members.values() if member.serves):
        if away := [str(one) for one in inventory.instances if one.origin == name != one.member]:
            restore = f"meshctl restore {topology.source} {name}"
            fix = (
                f"Run `{restore}` to move the instances back, or wait for the next maintenance. "
                "Moving a container restarts it."
            )
            yield AWAY.on(
                name,
                f"instances from this host are still on other hosts: {', '.join(away)}",
                fix,
                "incus list --all-projects -c enL",
            )


STATUS = Status(
    condition=condition,
    known_issues=(
        SHORT,
        NOT_STARTED,
        presence.NOT_RUNNING,
        crashed.DOWN,
        crashed.CRASHED,
        WOULD_NOT_START,
        oversized_mtu.TOO_LARGE,
        NO_VMS,
        VENDORS,
        THREADS,
        WEAK_CPU,
        RESTARTS,
        stateful_stop.CANNOT_SAVE,
        TOGETHER,
        AWAY,
    ),
)

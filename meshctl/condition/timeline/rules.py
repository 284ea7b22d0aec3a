"""The log messages that `why` understands, and the events that they stand for."""

from collections.abc import Iterator
from dataclasses import dataclass

from meshctl.host.lockscripts import JOURNAL_TAG

CEPH = "ceph/ceph.log"


@dataclass(frozen=True, slots=True)
class Rule:
    """A pattern for messages from one source, which is a unit or a file in /var/log.

    The other fields are templates for an `Event`, and are filled with the pattern's groups. `host` defaults to the host
    of the group `osd`, or else to the host that logged the message. A rule without `text` is interpreted
    by the module that handles its kind.
    """

    source: str
    pattern: str
    kind: str
    text: str = ""
    state: str = ""
    depends: str = ""
    affects: str = ""


def _daemon_rules(unit: str, name: str, affects: str, depends: str = "", *, routing: bool = False) -> Iterator[Rule]:
    """Yield the rules for systemd's messages about one of the cluster's daemons."""
    unit, state = rf"(?P<unit>{unit})\.service", "{unit}:{host}"
    prefix, died = "routing" if routing else "daemon", f"host:{{host}} memory:{{host}} {depends}"
    exited = rf"^{unit}: Main process exited, code=(?:killed|dumped), status=\d+/"
    failed = f"{prefix}-failed"
    for pattern, kind, text in (
        (rf"{exited}(?P<signal>KILL|TERM)", failed if routing else "daemon-killed", "was killed by SIG{signal}"),
        (rf"{exited}(?P<signal>\w+)", failed, "crashed with SIG{signal}"),
        (rf"^{unit}: Failed with result '(?!signal|core-dump|oom)(?P<result>.+)'", failed, "failed ({result})"),
    ):
        yield Rule("systemd", pattern, kind, f"{name} on {{host}} {text}", state, died, affects)
    yield Rule("systemd", rf"^{unit}: Failed with result", "ignored")
    stopped = f"{name} on {{host}} was stopped"
    yield Rule("systemd", rf"^Stopping {unit}", f"{prefix}-stopped", stopped, state, "host:{host} run", affects)
    yield Rule("systemd", rf"^Started {unit}", "recovery", f"{name} on {{host}} was started", state)


def _health_rule(checks: str, kind: str, text: str, depends: str = "", affects: str = "") -> Rule:
    pattern = rf"Health check failed: (?=.*\((?P<check>{checks})\)$)(?P<summary>.*) \("
    return Rule(CEPH, pattern, kind, text, "{check}", depends, affects)


def _observer_rule(issues: str, kind: str, depends: str = "", affects: str = "", part: str = "") -> Rule:
    pattern = rf"^found (?P<issue>{issues}) \[(?P<part>{part}.*?)\]: (?P<evidence>.*)"
    return Rule(_OBSERVER, pattern, kind, "On {host}, {evidence}", "{issue}:{part}:{host}", depends, affects)


# Drivers word this differently: "eno1: NIC Link is Down", "eth0 NIC Link is Down", "ens1f0np0: Link down".
_KERNEL_LINK = r"(?P<nic>[\w.-]+):? (?:NIC )?(?:Copper |SerDes )?[Ll]ink (?:is )?"
_OSPF = r"AdjChg: Nbr (?P<peer>[\d.]+).* on (?:[\d.]+%)?(?P<nic>[\w.-]+):\S* "
_FABRIC = r"ADJCHANGE: Adjacency to (?P<peer>\S+) \((?P<nic>[\w.-]+)\).* changed from "
_BGP = r"ADJCHANGE: neighbor (?P<peer>[\w.:]+)\S* in vrf \S+ "
_OSD = r" (?P<osd>osd\.\d+) "
_LIFECYCLE = ", ".join(
    rf'"{key}": "(?:[^"\\\x00-\x1f]|\\["\\bfnrt]|\\u[0-9a-f]{{4}})*"'
    for key in ("action", "project", "name", "location", "user", "protocol", "timestamp")
)
_HEALING, _FAILOVER, _OBSERVER = "meshctl-healing", "meshctl-ceph-failover", "meshctl-observer"
_GATEWAY = "meshctl-gateway-watch"

# fmt: off
_LINKS = (
    Rule("kernel", rf"(?:^| ){_KERNEL_LINK}(?i:down)", "carrier-down"),
    Rule("kernel", rf"(?:^| ){_KERNEL_LINK}(?i:up)", "carrier-up"),
    Rule("kernel", r"\(slave (?P<nic>[\w.-]+)\): link status definitely down", "carrier-down"),
    Rule("kernel", r"\(slave (?P<nic>[\w.-]+)\): link status definitely up", "carrier-up"),
    Rule("systemd-networkd", r"^(?!veth|tap)(?P<nic>\S+): Link DOWN", "interface-disabled"),
    Rule("systemd-networkd", r"^(?!veth|tap)(?P<nic>\S+): Lost carrier", "carrier-down"),
    Rule("systemd-networkd", r"^(?!veth|tap)(?P<nic>\S+): Gained carrier", "carrier-up"),
    Rule("frr", _OSPF + r"Full -> \w+ \((?:KillNbr|LLDown)", "interface-down"),
    Rule("frr", _OSPF + "Full -> ", "adjacency-down"),
    Rule("frr", _OSPF + r"\w+ -> Full", "adjacency-up"),
    Rule("frr", _FABRIC + "Up to", "adjacency-down"),
    Rule("frr", _FABRIC + r"\w+ to Up", "adjacency-up"),
    Rule("frr", _BGP + "Down (?P<reason>.*)", "bgp-down", "{host} lost its BGP session with {peer} ({reason})",
         "bgp:{host}:{peer}", "links:{host} uplink:{host} incus:{host} run"),
    Rule("frr", _BGP + "Up", "recovery", "{host} restored its BGP session with {peer}", "bgp:{host}:{peer}"),
    Rule(_GATEWAY, "^the uplink has no carrier", "nic-down", "The uplink of {host} lost its carrier",
         "uplink:{host}", "links:{host} incus:{host} run", "uplink:{host}"),
    Rule(_GATEWAY, "^the uplink is back", "recovery", "The uplink of {host} came back", "uplink:{host}"),
    Rule(_GATEWAY, r"^(?P<host>\S+) does not answer, and is no gateway", "detail",
         "meshctl took the gateways of the OVN networks away from {host}", "gateway:{host}", "host:{host}"),
    Rule(_GATEWAY, "^this host can be the gateway again", "recovery", "{host} could be a gateway again",
         "gateway:{host}"),
    Rule(_GATEWAY, r"^the load balancer (?P<listen>\S+) sends new connections to (?P<backends>.*)", "detail",
         "The load balancer {listen} sent new connections to {backends}", depends="host:{host} *ovn run"),
)

_SYSTEM = (
    Rule(JOURNAL_TAG, r"^(?P<action>locked|unlocked) (?P<holder>\{.*)", "lock"),
    Rule("journal", "^first entry", "booted", "{host} booted", "power:{host}", "host:{host}"),
    Rule("journal", "^last entry", "boot-ended"),
    Rule("systemd-logind", "^System is (?:rebooting|powering down|halting)", "shutting-down"),
    Rule("systemd", r"^(?:Stopped target multi-user\.target|Shutting down\.)", "shutting-down"),
    Rule("systemd-logind", "^Power key pressed", "power-event", "The power button of {host} was pressed",
         affects="power:{host}"),
    Rule("nut-monitor", "Executing automatic power-fail shutdown", "power-event",
         "The UPS monitor on {host} requested a shutdown", affects="power:{host}"),
    Rule("kernel", r"^Out of memory: Killed process \d+ \((?P<name>.*?)\)", "out-of-memory",
         "{host} ran out of memory, and the kernel killed {name}", affects="memory:{host}"),
    Rule("kernel", r"^Memory cgroup out of memory: Killed process \d+ \((?P<name>.*?)\)", "out-of-memory",
         "The kernel of {host} killed {name} at the memory limit of its instance or unit",
         depends="shortage:{host}", affects="memory:{host}"),
    Rule("meshctl-instances", r"^container (?P<name>\S+) is using up the memory, and is limited to (?P<size>.*)",
         "memory-short", "{host} was short of memory, so meshctl limited the container {name} to {size}",
         "limit:{name}:{host}", affects="shortage:{host}"),
    Rule("meshctl-instances", r"^the guard's limit on the memory of container (?P<name>\S+) has ended", "recovery",
         "meshctl's limit on the memory of {name} ended", "limit:{name}:{host}"),
    Rule("kernel", r"(?:I/O|medium) error, dev (?P<disk>(?:sd|vd|nvme|mmcblk)\w+)", "disk-error",
         "The disk {disk} of {host} reported an I/O error", affects="disk:{host}"),
    Rule("chrony", r"^System clock was stepped by (?P<seconds>-?\d+\.\d)", "clock-stepped",
         "chrony stepped the clock of {host} by {seconds} s", depends="host:{host} run"),
    *_daemon_rules(r"ceph-osd@(?P<id>\d+)", "The daemon of osd.{id}", "osd.{id} *ceph", "disk:{host}"),
    *_daemon_rules(r"ceph-mon@[\w-]+", "The Ceph monitor", "monitor:{host} *ceph"),
    *_daemon_rules(r"ceph-(?P<type>mgr|mds|radosgw)@[\w.-]+", "The daemon ceph-{type}", "*ceph"),
    *_daemon_rules("incus", "Incus", "incus:{host}"),
    *_daemon_rules("ovn-ovsdb-server-[ns]b|ovn-northd|ovn-controller|ovs-vswitchd", "The daemon {unit}", "*ovn"),
    *_daemon_rules("frr", "FRR", "links:{host}", routing=True),
    Rule("frr", r"(?P<name>zebra|\w+d) state -> down : (?:read returned EOF|unexpected read error)", "routing-failed",
         "The routing daemon {name} on {host} exited", "", "host:{host} memory:{host} run", "links:{host}"),
    Rule("systemd", r"^(?P<unit>\S+): Failed with result '(?P<result>.+)'", "unit-failed",
         "On {host}, {unit} failed ({result})", depends="host:{host} memory:{host}"),
)

_CEPH = (
    Rule(CEPH, _OSD + r"(?:failed \(|marked itself down|marked down after)", "osd-down",
         "Ceph marked {osd} on {host} as down", "{osd}", "{osd} host:{host} disk:{host} run", "{osd} *ceph"),
    Rule(CEPH, _OSD + r"\[?v\d:\[?(?P<address>[\w.:]+?)\]?:\d+/\S+ boot", "recovery", "Ceph marked {osd} as up",
         "{osd}"),
    Rule(_FAILOVER, r"^marked (?P<osds>.+) of (?P<host>\S+) down: (?P<evidence>.*)", "detail",
         "meshctl marked {osds} on {host} as down, because {evidence}", depends="host:{host}"),
    Rule(_FAILOVER, r"^(?P<host>\S+) is lost, but its OSDs are left to Ceph, because (?P<reason>.*)", "detail",
         "meshctl did not mark the OSDs on {host} as down, because {reason}", depends="host:{host}"),
    Rule(_FAILOVER, r"^(?P<host>\S+) is cut off from the mesh, but answers in the LAN", "detail",
         "{host} still answered in the LAN, so meshctl gave it time to return", depends="host:{host}"),
    Rule(_FAILOVER, r"^(?P<host>\S+) is flapping", "detail",
         "meshctl kept the OSDs on {host} down, because the host was lost repeatedly", depends="host:{host}"),
    Rule(CEPH, rf"Marking{_OSD}out", "detail", "Ceph marked {osd} as out", depends="{osd}"),
    Rule(CEPH, r"is new leader, mons (?P<members>\S+) in quorum", "quorum"),
    # The rules above report these checks with the names of the daemons.
    _health_rule("OSD_DOWN|OSD_HOST_DOWN|MON_DOWN", "ignored", ""),
    _health_rule("OSD_FULL", "ceph-full", "Ceph ran out of space and blocked writes: {summary}", "", "space *ceph"),
    _health_rule("OSD_(?:NEAR|BACKFILL)FULL", "ceph-nearly-full", "Ceph was nearly full: {summary}", "space", "space"),
    _health_rule("POOL_FULL", "ceph-blocked", "Ceph blocked writes: {summary}", "space"),
    _health_rule("OSD_OUT_OF_ORDER_FULL", "detail", "Ceph reported: {summary}", "space"),
    _health_rule(r"\w+FULL", "ceph-warning", "Ceph reported: {summary}", "space"),
    _health_rule("OSD_FLAGS|OSDMAP_FLAGS", "ceph-flag", "OSD flags were set: {summary}", "flags run"),
    _health_rule("PG_AVAILABILITY", "ceph-blocked", "Ceph reported: {summary}", "*ceph run"),
    _health_rule(r"PG_DEGRADED|SLOW_OPS|OSD_SLOW_PING\w+|MGR_DOWN|MDS_\w+|FS_\w+|MON_CLOCK_SKEW|RECENT_CRASH",
                 "ceph-warning", "Ceph reported: {summary}", "*ceph run"),
    _health_rule(r"\w+", "ceph-warning", "Ceph reported: {summary}", "run"),
    Rule(CEPH, r"Health check cleared: (?P<check>\w+)", "recovery", "Ceph cleared {check}", "{check}"),
)

_INSTANCES = (
    *(Rule(f"ovn/ovsdb-server-{name[0]}b.log", r"\|raft\|INFO\|term \d+: elected leader", "detail",
           f"{{host}} became the leader of OVN's {name} database", depends="*ovn run")
      for name in ("northbound", "southbound")),
    Rule("meshctl-instances", rf'^lifecycle (?=.*?"name": "([^"]*))(?P<event>\{{{_LIFECYCLE}\}})$', "lifecycle"),
    Rule("meshctl-instances", r"^instance (?P<instances>\S+) crashed: (?P<cause>.*)", "crashed"),
    Rule("meshctl-instances", r"^instance (?P<instances>\S+) was restarted after its crash", "restarted"),
    Rule("meshctl-instances", r"^instance (?P<instances>\S+) (?P<outcome>(?:failed to restart|stays stopped).*)",
         "instance-failed", "Instance {instances} {outcome}", depends="crash:{instances}"),
    Rule("incus",
         r'"Failed to auto start instance" err="(?P<error>.*)" instance=(?P<instances>\S+) project=(?P<project>\S+)',
         "instance-failed", "Instance {instances} failed to start on {host}: {error}", depends="host:{host}"),
    Rule(_HEALING, r"^(?P<host>\S+) was lost, and is fenced; taking over (?P<instances>.*)", "fenced",
         "{host} was fenced, so that the other hosts could take over {instances}", "fence:{host}", "host:{host}",
         "host:{host}"),
    Rule(_HEALING, r"^instance (?P<instances>\S+) from (?P<host>\S+) is running again", "healed"),
    Rule(_HEALING, r"^instance (?P<instances>\S+) from (?P<host>\S+) failed to start .*?: (?P<error>.*)",
         "instance-failed", "Instance {instances} failed to start on another host: {error}", depends="host:{host}"),
    Rule(_HEALING, "^alone the host cannot reach", "detail",
         "{host} stopped its instances on Ceph, because it reached no other host", depends="host:{host}"),
    Rule(_HEALING, "^this host reaches no other host", "observed-effect",
         "{host} cut its instances on Ceph off from the network, because it reached no other host", "silence:{host}",
         "host:{host} links:{host}"),
    Rule(_HEALING, "^this host reaches Ceph again", "recovery", "The instances of {host} continued", "silence:{host}"),
    Rule(_HEALING, "^this host has closed all its disks", "recovery",
         "{host} killed what remained of its instances on Ceph, and lifted its fence", "silence:{host}",
         "host:{host}"),
    Rule(_HEALING, r"^instance (?P<instances>\S+) is cut off from its network, and moves to (?P<target>\S+)",
         "observed-effect", "Instance {instances} was cut off on {host}, so meshctl moved it to {target}",
         "cut-off:{instances}", "uplink:{host} links:{host} host:{host} *ovn", "move:{instances}"),
    Rule(_HEALING, r"^instance (?P<instances>\S+) has its network again on (?P<target>\S+)", "recovery",
         "Instance {instances} had its network again on {target}", "cut-off:{instances}"),
    Rule(_HEALING, r"^instance (?P<instances>\S+) (?P<outcome>failed to move .*)", "instance-failed",
         "Instance {instances} {outcome}", "cut-off:{instances}", "uplink:{host} host:{host} *ovn"),
    Rule(_HEALING, "^flapping (?P<reason>.*)", "detail", "{host} stayed out of service, because {reason}",
         depends="host:{host}"),
    Rule(_HEALING, r"^(?P<host>\S+) is restored", "recovery", "{host} returned to service", "fence:{host}"),
)

_OBSERVED = (
    _observer_rule(r"system-disk-\w+", "part-failed", "disk:{host}", "host:{host} *ceph *ovn"),
    _observer_rule(r"disk-\w+", "part-failed", "disk:{host}", "osd.{id} flags *ceph", r"osd\.(?P<id>\d+)"),
    _observer_rule("daemon-hung", "part-failed", "memory:{host} run", "host:{host} links:{host} *ceph *ovn"),
    _observer_rule("file-missing", "part-failed", "disk:{host}", "host:{host}"),
    _observer_rule("uplink-silent", "nic-down", "host:{host} run", "uplink:{host}"),
    _observer_rule(r"instance-[\w-]+", "observed-effect", "host:{host} *ceph *ovn run", part=r"(?P<instances>[^\]]+)"),
    _observer_rule("writes-stalled", "ceph-blocked", "host:{host} space flags *ceph run"),
    _observer_rule("router-silent|network-incomplete|address-conflict", "observed-effect", "host:{host} run"),
    Rule(_OBSERVER, r"^cleared (?P<issue>\S+) \[(?P<part>.*)\]", "recovery", "On {host}, {issue} ended for {part}",
         "{issue}:{part}:{host}"),
    Rule(_OBSERVER, r"^restarting (?P<name>\S+),", "detail", "meshctl restarted {name} on {host}",
         depends="host:{host}"),
    Rule(_OBSERVER, r"^(?P<name>osd\.\d+) may come up again, because (?P<reason>.*)", "detail",
         "meshctl let {name} come up again, because {reason}", depends="{name}"),
)
# fmt: on

RULES = (*_LINKS, *_SYSTEM, *_CEPH, *_INSTANCES, *_OBSERVED)
"""The first rule that matches a message applies."""

PATTERNS = {source: [one.pattern for one in RULES if one.source == source] for source in {one.source for one in RULES}}

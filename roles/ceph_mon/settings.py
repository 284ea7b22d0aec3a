"""The settings that meshctl writes to Ceph's configuration database as soon as the monitors have a quorum."""

from collections.abc import Iterable, Iterator, Mapping

from meshctl.agent.failover.election import LEASE
from meshctl.agent.fencing import FENCED_FOR
from meshctl.services import slow_hosts
from meshctl.services.ceph import Command, Setting, read_lease
from meshctl.topology import Topology
from meshctl.topology.shared_network import encrypts_ceph

# Unused manager modules. Each costs 0.1 s of CPU time whenever a manager starts, even if it is not enabled.
_UNUSED = (
    *("restful", "selftest", "test_orchestrator"),  # can't be imported on Debian 13; only for Ceph's own tests
    *("mirroring", "nfs", "snap_schedule", "stats"),  # only for CephFS
    *("influx", "telegraf", "zabbix", "insights", "localpool", "osd_perf_query", "osd_support"),
)

_PERMANENT = (
    Setting("mgr", "mgr_disabled_modules", ",".join(_UNUSED)),
    # A client that breaks an unresponsive host's lock on an image blocklists that host, for an hour by default. A host
    # that was cut off for longer could then write to images that other hosts use.
    Setting("mon", "mon_osd_blocklist_default_expire", str(FENCED_FOR)),
    # After a long outage of the network, the daemons would otherwise try to reach each other only every 15 s.
    Setting("global", "ms_max_backoff", "1.000000"),
)

FOUNDING = (
    # By default, OSDs report to the manager every 5 s, the manager processes the reports every 2 s, and the monitors
    # query it every 5 s. A healthy cluster could therefore take 12 s to report its health.
    Setting("global", "mgr_stats_period", "1"),
    Setting("mgr", "mgr_tick_period", "1"),
    Setting("mon", "mon_mgr_digest_period", "1"),
    # Each new OSD benchmarks its disk for QoS before it comes up. In a new cluster, all OSDs would do so at once on
    # busy hosts, so the benchmark is postponed to their next start.
    Setting("osd", "osd_mclock_skip_benchmark", "true"),
)
"""Temporary settings that speed up cluster creation. The `ceph_health` role removes them once Ceph is healthy."""

_LEASE = Setting("mon", "mon_lease", f"{LEASE:f}")

_LEASE_FACTORS = (
    Setting("mon", "mon_accept_timeout_factor", "3.400000"),
    Setting("mon", "mon_lease_ack_timeout_factor", "3.400000"),
    Setting("mon", "mon_lease_renew_interval_factor", "0.330000"),
)
"""The factors that keep Ceph's own margins with the short lease: 10 s for a reply, and 2 s for a renewal."""

_FORMER_TIMEOUT = Setting("mon", "mon_election_timeout", "2.000000")
"""A setting of release 0.3.0, with which a slow disk can prevent the quorum."""

_FAILOVER = (
    _LEASE,
    # Ceph would otherwise wait longer for an OSD each time that it was marked down and came back.
    Setting("mon", "mon_osd_adjust_heartbeat_grace", "false"),
    # A client asks for a new OSD map only when a request is this old.
    Setting("client", "objecter_timeout", "1.000000"),
)
"""The settings of `ceph.fast_failover`, as Ceph prints them. The database gives all monitors a new value together."""

_DEFAULT_SIZE = 3

_SINGLE = (
    # Without these settings, Ceph refuses and warns about the single copy that the topology configures.
    Setting("global", "mon_allow_pool_size_one", "true"),
    Setting("mon", "mon_warn_on_pool_no_redundancy", "false"),
)

_REPORTERS = Setting("mon", "mon_osd_min_down_reporters", "1")
"""The setting that lets a single host report an OSD as down.

By default, Ceph marks an OSD down after reports from two other hosts. A two-host cluster has only one other host, so
writes to a failed OSD would block for 15 minutes (`mon_osd_report_timeout`).
"""

MODES = ("ms_cluster_mode", "ms_service_mode", "ms_client_mode")
"""The Ceph options that select whether connections are encrypted.

The three options set the mode that OSDs use with each other, the modes that daemons accept, and the mode that clients
request. Monitors need no option here, because they prefer encryption by default.
"""

MANAGED = frozenset(
    {
        *(setting.name for setting in (*_PERMANENT, *FOUNDING, *_FAILOVER, *_SINGLE, _REPORTERS, read_lease.SHORT)),
        *(setting.name for setting in (*_LEASE_FACTORS, _FORMER_TIMEOUT)),
        *(*MODES, "osd_scrub_begin_hour", "osd_scrub_end_hour", "osd_pool_default_size", "osd_memory_target"),
    }
)
"""The names of all settings that meshctl manages."""

Present = Mapping[tuple[str, str], str]


def permanent_changes(topology: Topology, present: Present) -> list[Command]:
    """Return the commands that apply meshctl's permanent Ceph settings.

    If the operator has overridden one of meshctl's defaults, the operator's value is kept. Settings that are needed
    only in clusters with few OSD hosts are removed when the cluster grows.
    """
    missing = [setting for setting in _PERMANENT if (setting.who, setting.name) not in present]
    configured = [
        setting
        for setting in _configured_settings(topology)
        if present.get((setting.who, setting.name)) != setting.value
    ]
    changes = [setting.set for setting in (*missing, *configured)]
    return [*changes, *_copies(topology, present), *_reporters(topology, present), *_failover(topology, present)]


def reset_deleted_settings(topology: Topology, earlier: Iterable[Topology], present: Present) -> list[Command]:
    """Return the commands that remove settings deleted from the topology, unless the operator has changed them."""
    wanted = {one.name for one in _configured_settings(topology)}
    before = dict.fromkeys(one for old in earlier for one in _configured_settings(old) if one.name not in wanted)
    return [one.remove for one in before if present.get((one.who, one.name)) == one.value]


def _configured_settings(topology: Topology) -> Iterator[Setting]:
    """Yield the settings that the topology configures. A change of encryption takes effect when a daemon restarts."""
    ceph = topology.ceph
    if encrypts_ceph(topology):
        yield from (Setting("global", name, "secure") for name in MODES)
    elif ceph.encryption is not None:
        yield from (Setting("global", name, "crc secure") for name in MODES)
    if ceph.scrub:
        begin, end = ceph.scrub
        yield Setting("osd", "osd_scrub_begin_hour", str(begin))
        yield Setting("osd", "osd_scrub_end_hour", str(end))


def _copies(topology: Topology, present: Present) -> Iterator[Command]:
    """Yield the commands that set Ceph's default number of replicas to match the topology.

    The default applies to pools that are created without meshctl.
    """
    default = Setting("global", "osd_pool_default_size", str(topology.replicas))
    seen = present.get((default.who, default.name))
    fewer = seen is not None and seen.isdigit() and int(seen) < topology.replicas
    if topology.replicas != _DEFAULT_SIZE and (seen is None or fewer):
        yield default.set
    elif fewer:
        yield default.remove
    for setting in _SINGLE:
        is_set = (setting.who, setting.name) in present
        if topology.replicas == 1 and not is_set:
            yield setting.set
        elif topology.replicas > 1 and is_set and seen == "1":
            yield setting.remove


def _failover(topology: Topology, present: Present) -> Iterator[Command]:
    """Yield the commands that set or remove the short timers. A value of the owner, in any section, is left alone."""
    names = {name for _, name in present}
    leases = {value for (_, name), value in present.items() if name == _LEASE.name}
    timers = slow_hosts.timers(topology)
    short_lease = leases <= {_LEASE.value} and not timers.slow
    wanted = (*_FAILOVER, *_LEASE_FACTORS * short_lease) if topology.fails_over_fast else ()
    for setting in (*_FAILOVER, *_LEASE_FACTORS, _FORMER_TIMEOUT):
        if setting in wanted and setting.name not in names:
            yield setting.set
        elif setting not in wanted and present.get((setting.who, setting.name)) == setting.value:
            yield setting.remove


def _reporters(topology: Topology, present: Present) -> Iterator[Command]:
    few = sum(1 for node in topology.nodes if node.osd_disks) <= int(_REPORTERS.value) + 1
    seen = present.get((_REPORTERS.who, _REPORTERS.name))
    if few and seen is None:
        yield _REPORTERS.set
    elif not few and seen == _REPORTERS.value:
        yield _REPORTERS.remove

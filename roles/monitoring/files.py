"""Render the configuration files and systemd units of the monitoring services.

The services use their own units, ports and directories instead of those of the distribution's packages.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from meshctl.agent.exporter.messages import HEARTBEAT
from meshctl.host.base import File, Files, text
from meshctl.host.managed import HEADER
from meshctl.services.systemd import agent, resident
from meshctl.services.templates import environment
from meshctl.topology import Node, Topology, endpoint
from meshctl.topology.cabling import Port
from meshctl.topology.duties import watchers
from meshctl.topology.monitoring import ALERTMANAGER, EXPORTER, GOSSIP, NODE_EXPORTER, PROMETHEUS, Monitoring, Zabbix

from . import rules
from .api import request

FOLDER = "/usr/local/lib/meshctl/monitoring"
SECRETS = f"{FOLDER}/exporter/secrets.json"
PRESET = "/etc/systemd/system-preset/10-meshctl.preset"
SERVICES = ("exporter", "node", "alertmanager", "prometheus", "zabbix")
PSK = f"{FOLDER}/zabbix/psk"

_COLLECTORS = (
    "cpu",
    "diskstats",
    "filesystem",
    "loadavg",
    "meminfo",
    "netdev",
    "pressure",
    "stat",
    "edac",
    "hwmon",
    "mdadm",
)
VOLUME_TYPES = "ext[234]|xfs|btrfs|zfs"
"""The pattern for the file systems that hold a guest's data. A virtual machine also reports many virtual ones."""
_INCUS_METRICS = (
    f"incus_(cpu|memory_Mem|disk|network_.*_bytes).*|incus_filesystem_(size|avail)_bytes;(/;.*|.*;({VOLUME_TYPES}))"
)
"""The pattern for the `_KEPT_BY` labels of the instances' series that Prometheus keeps."""
_KEPT_BY = ("__name__", "mountpoint", "fstype")
_PRIVATE = {"secret", "url", "url_file"}
"""The channel settings that are stored in the secrets file. A URL may contain a secret topic or token."""
_ROUTERS = {"ospf": {4: "ospfd", 6: "ospf6d"}, "openfabric": {4: "fabricd", 6: "fabricd"}, "static": {}}


def unit(service: str) -> str:
    """Return the systemd unit name of a monitoring service."""
    return f"meshctl-{service}.service"


def data(service: str) -> str:
    """Return the data directory of a monitoring service."""
    return f"/var/lib/meshctl-{service}"


def names(topology: Topology, node: Node) -> tuple[str, ...]:
    """Return the names of the services that a node runs if monitoring is enabled."""
    zabbix = SERVICES[4:] if topology.monitoring and topology.monitoring.zabbix else ()
    return SERVICES[: 4 if node in watchers(topology) else 2] + zabbix


def services(topology: Topology, node: Node) -> dict[str, Files]:
    """Return the files of each monitoring service on a node, in the order in which the services start."""
    if (section := topology.monitoring) is None:
        return {}
    found = {"exporter": _exporter(topology, section, node), "node": _node_exporter(node)}
    if node in watchers(topology):
        found["alertmanager"] = _alertmanager(topology, section, node)
        found["prometheus"] = _prometheus(topology, section, node)
    if section.zabbix:
        found["zabbix"] = _zabbix(topology, section.zabbix, node)
    return found


def _unit(service: str, description: str, command: Sequence[str], *lines: str) -> Files:
    options = lines or ("User=prometheus", f"StateDirectory=meshctl-{service}", "Environment=GOMAXPROCS=1")
    content = (
        environment(__package__).get_template("unit.j2").render(description=description, command=command, lines=options)
    )
    return {resident.unit_file(unit(service)): text(content)}


def _yaml(content: Mapping[str, Any]) -> File:
    return text(f"# {HEADER}\n{yaml.safe_dump(content, sort_keys=False, default_flow_style=None, width=1000)}")


def _exporter(topology: Topology, section: Monitoring, node: Node) -> Files:
    routers = _ROUTERS[topology.routing.protocol] if node.ports else {}
    settings: dict[str, object] = {
        "host": node.name,
        "address": str(node.loopback),
        "port": EXPORTER,
        "alertmanager": ALERTMANAGER,
        "watches": node in watchers(topology),
        "ports": [_port(topology, port) for port in node.ports],
        "routers": sorted({daemon for family, daemon in routers.items() if family in topology.families}),
        "ups": topology.ups_address,
        "channels": {name: one.model_dump(mode="json", exclude=_PRIVATE) for name, one in section.channels.items()},
    }
    path = f"{FOLDER}/exporter/settings.json"
    command = [" ".join(agent.command(topology, "export", path, SECRETS))]
    lines = ("SyslogIdentifier=meshctl-exporter", resident.watchdog_settings(topology))
    return {
        **_unit("exporter", "Metrics of links, FRR, Ceph, Incus and the examinations", command, *lines),
        path: text(f"{json.dumps(settings, indent=1)}\n", mode=0o600),
    }


def _port(topology: Topology, port: Port) -> dict[str, object]:
    return {"cable": topology.cables[port.cable].label, "nic": port.nic, "reach": port.reach}


def _node_exporter(node: Node) -> Files:
    command = [
        f"/usr/bin/prometheus-node-exporter --web.listen-address={endpoint(node.loopback, NODE_EXPORTER)}",
        "--web.disable-exporter-metrics --collector.disable-defaults",
        " ".join(f"--collector.{name}" for name in _COLLECTORS),
        "--collector.netdev.device-exclude=^(veth|tap) --collector.diskstats.device-exclude=^(loop|rbd|z?ram)",
        "--collector.filesystem.mount-points-exclude=^/(dev|proc|run|sys|var/lib/incus/|mnt/meshctl/)",
    ]
    return _unit("node", "Metrics of the host", command)


def _routing(section: Monitoring, node: Node) -> dict[str, object]:
    """Return the configuration of Alertmanager, which hands each notification to the exporter of its host."""
    hooks = {name: {"url": f"http://{endpoint(node.loopback, EXPORTER)}/send/{name}"} for name in section.channels}
    heartbeat = hooks.pop(HEARTBEAT, None)
    times = {"group_wait": "2s", "group_interval": "15s", "repeat_interval": "12h"}
    # Prometheus repeats a resolution for 15 minutes. In one group, it would be reported with the next host's outage.
    routes: list[dict[str, object]] = [{"matchers": ['alertname="host-down"'], "group_by": ["alertname", "host"]}]
    receivers = [{"name": "owner", "webhook_configs": list(hooks.values())}]
    if heartbeat:
        receivers.append({"name": HEARTBEAT, "webhook_configs": [{**heartbeat, "send_resolved": False}]})
        routes += [
            # Alertmanager repeats a notification at the first multiple of `group_interval` after this time.
            {"matchers": [f'alertname="{HEARTBEAT}"'], "receiver": HEARTBEAT, "repeat_interval": "50s"},
            {"matchers": ['trial!=""'], "receiver": HEARTBEAT, "continue": True},
            {"receiver": "owner"},
        ]
    route = {"receiver": "owner", "group_by": ["alertname", "trial"], **times, "routes": routes}
    return {"route": route, "receivers": receivers}


def _alertmanager(topology: Topology, section: Monitoring, node: Node) -> Files:
    path, own = f"{FOLDER}/alertmanager/config.yaml", endpoint(node.loopback, GOSSIP)
    command = [
        f"/usr/bin/prometheus-alertmanager --web.listen-address={endpoint(node.loopback, ALERTMANAGER)}",
        f"--config.file={path} --storage.path={data('alertmanager')}",
        f"--cluster.listen-address={own} --cluster.advertise-address={own}",
        # Each peer waits this much longer than the previous one, which may need one `group_interval` to begin, 8 s to
        # send and 1 s to report that. The intervals of the peers are out of step after one of them has restarted.
        "--cluster.peer-timeout=25s --cluster.settle-timeout=5s",
        # The peers must have dropped a lost one before its alert fires, or two of them may wait equally long.
        "--cluster.gossip-interval=1s --cluster.probe-interval=2s",
        *(f"--cluster.peer={endpoint(one.loopback, GOSSIP)}" for one in watchers(topology) if one != node),
    ]
    return {**_unit("alertmanager", "Sends each alert once", command), path: _yaml(_routing(section, node))}


def _prometheus(topology: Topology, section: Monitoring, node: Node) -> Files:
    directory, labels = f"{FOLDER}/prometheus", {"cluster": topology.cluster, "replica": node.name}
    managers = [endpoint(one.loopback, ALERTMANAGER) for one in watchers(topology)]
    config = {
        "global": {"scrape_interval": "1m", "evaluation_interval": "10s", "external_labels": labels},
        "rule_files": ["rules.yaml"],
        "alerting": {
            "alert_relabel_configs": [{"action": "labeldrop", "regex": "replica"}],
            "alertmanagers": [{"timeout": "3s", "static_configs": [{"targets": managers}]}],
        },
        "scrape_configs": _jobs(topology),
        "remote_write": [{"url": section.prometheus}] if section.prometheus else [],
    }
    command = [
        f"/usr/bin/prometheus --web.listen-address={endpoint(node.loopback, PROMETHEUS)}",
        f"--config.file={directory}/config.yaml --storage.tsdb.path={data('prometheus')}",
        "--storage.tsdb.retention.time=15d --storage.tsdb.retention.size=1GB",
        f"--query.lookback-delta={rules.LOOKBACK}",
    ]
    return {
        **_unit("prometheus", "Judges the cluster's metrics", command),
        f"{directory}/config.yaml": _yaml(config),
        f"{directory}/rules.yaml": _yaml(rules.rules(rules.alerts(topology), node, heartbeat=bool(section.heartbeat))),
    }


def _zabbix(topology: Topology, section: Zabbix, node: Node) -> Files:
    path, server = (
        f"{FOLDER}/zabbix/agent.conf",
        f"[{section.server}]" if ":" in str(section.server) else section.server,
    )
    alerts = request(node, PROMETHEUS, "/api/v1/rules") if node in watchers(topology) else []
    template = environment(__package__).get_template("zabbix.conf.j2")
    config = template.render(node=node, cluster=topology.cluster, server=server, zabbix=section, alerts=alerts, psk=PSK)
    lines = ("User=zabbix", "RuntimeDirectory=meshctl-zabbix", "Environment=GOMAXPROCS=1")
    return {**_unit("zabbix", "Zabbix agent 2", [f"/usr/sbin/zabbix_agent2 -c {path}"], *lines), path: text(config)}


def _jobs(topology: Topology) -> list[dict[str, object]]:
    def job(name: str, nodes: Sequence[Node], port: int, keep: str = "", **more: object) -> dict[str, object]:
        targets = [{"targets": [endpoint(one.loopback, port)], "labels": {"host": one.name}} for one in nodes]
        kept = [{"source_labels": list(_KEPT_BY), "action": "keep", "regex": keep}] if keep else []
        return {"job_name": name, **more, "metric_relabel_configs": kept, "static_configs": targets}

    return [
        job("meshctl", topology.nodes, EXPORTER, scrape_interval="10s", scrape_timeout="5s", honor_labels=True),
        job("incus", topology.nodes, EXPORTER, _INCUS_METRICS, metrics_path="/incus"),
        job("node", topology.nodes, NODE_EXPORTER),
        job("prometheus", watchers(topology), PROMETHEUS, "process_.*"),
        job("alertmanager", watchers(topology), ALERTMANAGER, "process_.*"),
    ]

"""Prometheus' rules, from the alerts in `templates/alerts.yaml.j2`: one cause is one message, and a run is none."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from meshctl.services.templates import environment
from meshctl.topology import Node, Topology

WATCHERS = 3
"""Hosts with Prometheus and Alertmanager: the last of three can still tell."""

LASTS = "30s"
"""Longer than from one look of the exporter to the next."""

LOOKBACK = "75s"
"""After a boot, Prometheus takes what it saw last for true so long: 5m by default. More than between two scrapes, less
than its quiet first minute and LASTS."""

_LABEL = re.compile(r"<(\w+)>")
_INSTANCES = (
    """{{ range $i, $one := printf "max by (name) (max_over_time(meshctl_instance_running{host='%s'}[3m]))" """
    '$labels.host | query | sortByLabel "name" }}{{ if eq $i 0 }} It ran {{ else if le $i 10 }}, {{ end }}'
    "{{ if lt $i 10 }}{{ $one.Labels.name }}{{ else if eq $i 10 }}and more{{ end }}{{ end }}"
)
"""In Prometheus' template language: the first ten instances that the alert's host ran last."""
_RECORDED = {
    # No run takes six hours. A Prometheus that has just booted with its host may have no routes yet.
    "meshctl:quiet": "count(max_over_time(meshctl_locked[20s]) == 1 unless sum_over_time(meshctl_locked[7h]) > 6 * 360"
    ' or time() - meshctl_start_timestamp_seconds{host="HOST"} < 60)',
    "meshctl:in_maintenance": 'max by (host) (meshctl_incus_member{state="evacuated"})',
    "meshctl:host_away": 'count(min_over_time(up{job="meshctl"}[2m]) == 0'
    " or max_over_time(meshctl:in_maintenance[30s]))",
}


def watchers(topology: Topology) -> Sequence[Node]:
    """The hosts that judge and tell."""
    return topology.nodes[:WATCHERS]


def alerts(topology: Topology) -> dict[str, dict[str, Any]]:
    """By name. Commands say TOPOLOGY: the file's name differs between operators."""
    template, names = environment(__package__).get_template("alerts.yaml.j2"), [one.name for one in watchers(topology)]
    told = template.render(source="TOPOLOGY", hosts=len(topology.nodes), heals=topology.heals, watchers=names)
    address = "".join(
        f'{{{{ if eq $labels.host "{one.name}" }}}}{one.management}{{{{ end }}}}' for one in topology.nodes
    )
    found = dict(yaml.safe_load(told))
    for alert in found.values():
        alert["risk"] = alert["risk"].replace("<instances>", _INSTANCES)
        alert["fix"] = alert["fix"].replace("<address>", address)
        alert["fix"] += " TOPOLOGY is your topology file." if "TOPOLOGY" in alert["fix"] else ""
    return found


def rules(stated: Mapping[str, Mapping[str, Any]], node: Node) -> dict[str, Any]:
    """The whole file of a host."""
    checks = "|".join(check for one in stated.values() for check in one.get("checks", ()))
    recorded = [{"record": name, "expr": expr.replace("HOST", node.name)} for name, expr in _RECORDED.items()]
    return {"groups": [{"name": "meshctl", "rules": [*recorded, *(_rule(*one, checks) for one in stated.items())]}]}


def _rule(name: str, alert: Mapping[str, Any], checks: str) -> dict[str, Any]:
    """What has been told stays so until it is over, also through a run."""
    when = alert.get("when", "").replace("OTHER_CHECKS", checks)
    if "checks" in alert:
        when = f'meshctl_ceph_check{{check=~"{"|".join(alert["checks"])}"}} == 1 {when}'
    labels = ", ".join(_LABEL.findall(alert["summary"]))
    found, told = f"max by ({labels}) ({when})", f'ALERTS{{alertname="{name}", alertstate="firing"}}'
    hidden = "meshctl:quiet" if alert.get("cause") else "(meshctl:quiet or meshctl:host_away)"
    return {
        "alert": name,
        "expr": f"{found} unless on () {hidden} or {found} and on ({labels}) {told}",
        "for": alert.get("lasts", LASTS),
        "labels": {"severity": "critical" if alert.get("critical") else "warning"},
        "annotations": {key: _LABEL.sub(r"{{ $labels.\1 }}", alert[key]) for key in ("summary", "risk", "fix")},
    }
